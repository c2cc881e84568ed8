// Transactions and reads that share a message, or a call to a server, but not their fate.
import { once } from 'node:events';
import { connect } from 'node:net';
import { getAddressPort } from '@undermoon/cluster-meta';
import { formatTransactionKey } from '@undermoon/migration/internal';
import { stringKeySlot } from '@undermoon/slots';
import { encodeCommand, getReplyText } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import {
  decodeMessages,
  encodeMessages,
  type Part,
  type Request,
  splitBulks,
} from '../src/commands/atomic/messages.ts';
import { A, ask, B, C, D, listRecords, useFourShards } from './four-shards.ts';
import { connectAsAdmin } from './program-proxy.ts';
import type { Shards } from './shards.ts';
import { freeze } from './use-replicated.ts';

const { servers, start, stick, expectNoRecords } = useFourShards();
const SLOT = stringKeySlot(A);
const IDS = ['a', 'b', 'c'];
const KEYS = IDS.map((id) => `{${A}}${id}`);
const getRecord = (id: string): string => formatTransactionKey({ id, slot: SLOT });

async function countCalls(command: string): Promise<number> {
  const [stats = ''] = await ask(servers[0]!, 'INFO commandstats');
  return Number(new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(stats)?.[1] ?? 0);
}

/** Returns a function that sends one step of three transactions in one message, as their coordinator. */
async function coordinate(
  shards: Shards,
  commands: readonly string[] = ['INCR', 'INCR', 'INCR'],
): Promise<(verb: Request['verb']) => Promise<string[]>> {
  await (await shards.connect(0)).query(`MSET ${A} 1 ${B} 1`);
  await expectNoRecords();
  const admin = await connectAsAdmin(shards.proxies[0]!);
  onTestFinished(() => admin.close());
  return async (verb) => {
    const requests = IDS.map((id, i): Request => {
      const key = KEYS[i]!;
      const name = { verb, id, slot: SLOT, cluster: 'test', epoch: 99 };
      // oxfmt-ignore
      const part: Part = {
        id, slot: SLOT, shards: [SLOT], home: null, keys: [key], slots: [SLOT], database: 0, protocol: 2,
        user: null, count: 1, isRead: false, isTransaction: false, needsMemory: true, lent: [], lentBytesMax: 0,
        borrowed: [], readsKeys: true, patienceMs: 60_000,
      };
      return verb === 'prepare'
        ? { ...name, part, body: encodeCommand([commands[i]!, key]) }
        : name;
    });
    const reply = await admin.command(
      ...splitBulks(encodeMessages(['UMCTL', 'COMMIT', '1'], requests)),
    );
    const elements = reply.type === 'array' ? reply.items : [];
    const bulks = elements.map((each) => (each.type === 'bulk' ? each.value : Buffer.alloc(0)));
    return decodeMessages('response', bulks).map(({ status, body }) =>
      `${status} ${String(body ?? '').slice(0, 7)}`.trim(),
    );
  };
}

test('three transactions take one call per step, and keep their own records', async () => {
  const send = await coordinate(await start());
  const before = await countCalls('eval');
  expect(await send('prepare')).toEqual(['prepared', 'prepared', 'prepared']);
  expect(await countCalls('eval')).toBe(before + 1);
  expect((await listRecords(servers[0]!)).match(/undermoon:txn:/g)).toHaveLength(3);
  const [evalCount, execCount] = [await countCalls('eval'), await countCalls('exec')];
  expect(await send('commit')).toEqual(['committed :1', 'committed :1', 'committed :1']);
  expect(await send('forget')).toEqual(['done', 'done', 'done']);
  expect([await countCalls('eval'), await countCalls('exec')]).toEqual([
    evalCount + 2,
    execCount + 1,
  ]);
  await expectNoRecords();
});

test('a refusal turns away only its own prepare', async () => {
  const send = await coordinate(await start());
  await ask(servers[0]!, 'SELECT 15', `HSET ${getRecord('b')} refused refused`);
  expect(await send('prepare')).toEqual(['prepared', 'later', 'prepared']);
});

test('a prepare that fails after it has stored its record leaves none', async () => {
  const send = await coordinate(await start());
  await ask(
    servers[0]!,
    'CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lfu',
    'ACL SETUSER default -restore',
  );
  onTestFinished(async () => void (await ask(servers[0]!, 'ACL SETUSER default +restore')));
  const prepareOrAbort = async (): Promise<string[]> => {
    const statuses = await send('prepare');
    // The proxy learns of the policy within a second.
    if (statuses.includes('prepared')) await send('abort');
    return statuses;
  };
  await expect.poll(prepareOrAbort).toEqual(['rejected', 'rejected', 'rejected']);
  expect(await listRecords(servers[0]!)).toBe('[]');
});

test('a part that has run does not run again with the others', async () => {
  const send = await coordinate(await start());
  await send('prepare');
  await ask(servers[0]!, `INCR ${KEYS[1]}`, 'SELECT 15', `HDEL ${getRecord('b')} part`);
  expect(await send('commit')).toEqual(['committed :1', 'committed', 'committed :1']);
  expect(await ask(servers[0]!, ['MGET', ...KEYS])).toEqual(['[1 1 1]']);
});

test('a command that its server denies fails alone', async () => {
  const send = await coordinate(await start(), ['INCR', 'DECR', 'INCR']);
  await send('prepare');
  await ask(servers[0]!, 'ACL SETUSER default -decr');
  onTestFinished(async () => void (await ask(servers[0]!, 'ACL SETUSER default +decr')));
  expect(await send('commit')).toEqual(['committed :1', 'committed -NOPERM', 'committed :1']);
});

test.each([1, 2])(
  'a frozen shard delays only those of a turn that need it, with %i threads',
  async (threads) => {
    const shards = await start({ threads });
    const clients = await Promise.all(Array.from({ length: 4 }, () => shards.connect(0)));
    const lines = [
      `MSET {${C}}1 x {${D}}1 x`,
      `MSET {${C}}2 x {${A}}2 x`,
      `MGET {${C}}3 {${D}}3`,
      `MGET {${C}}4 {${A}}4`,
    ];
    await clients[0]!.query(`DEL ${A} ${B} ${C} ${D}`);
    const thaw = freeze(servers[3]!);
    onTestFinished(thaw);
    const replies = clients.map((client, i) => client.query(lines[i]!));
    expect(await Promise.all([replies[1], replies[3]])).toEqual([['OK'], ['[(nil) (nil)]']]);
    thaw();
    expect(await Promise.all([replies[0], replies[2]])).toEqual([['OK'], ['[(nil) (nil)]']]);
  },
);

test('a read of a locked key waits alone, and then sees the whole transaction', async () => {
  const shards = await start();
  const [writer, waiting, other] = await Promise.all(
    [0, 1, 1].map((proxy) => shards.connect(proxy)),
  );
  const { thaw, replies } = await stick(writer!, `MSET ${A} new ${D} new`);
  const read = waiting!.query(`MGET ${A} ${C}`, `MGET ${A} ${D}`);
  expect(await other!.query(`MGET {${A}}free ${C}`)).toEqual(['[(nil) (nil)]']);
  thaw();
  expect([await replies, await read]).toEqual([['OK'], ['[new (nil)]', '[new new]']]);
});

test("each part's writes follow the change of its own record, by which a restore tells them apart", async () => {
  const send = await coordinate(await start());
  await send('prepare');
  await using monitor = await RawClient.connect(servers[0]!.address);
  await monitor.command('MONITOR');
  await send('commit');
  const writes: string[] = [];
  while (writes.length < 6) {
    const line = getReplyText(await monitor.reply()) ?? '';
    const [, record, key] = /"HDEL" "undermoon:txn:(\w)|"INCR" ".*(\w)"/.exec(line) ?? [];
    if (record ?? key) writes.push(record ? `record ${record}` : `key ${key}`);
  }
  expect(writes).toEqual(IDS.flatMap((id) => [`record ${id}`, `key ${id}`]));
});

test('each part has its own limit on replies', async () => {
  const shards = await start({ outputBytesMax: 100_000, outputSharedBytesMax: 0 });
  await ask(servers[0]!, ...KEYS.map((key) => ['SET', key, 'x'.repeat(60_000)]));
  const clients = await Promise.all([B, C, D].map(() => shards.connect(0)));
  await clients[0]!.query(`DEL ${A} ${B} ${C} ${D}`);
  const replies = await Promise.all(
    [B, C, D].map((other, i) =>
      clients[i]!.query('MULTI', `GET ${KEYS[i]}`, `INCR ${other}`, 'EXEC'),
    ),
  );
  expect(replies.map((each) => each.at(-1)?.replace(/x+/, 'x'))).toEqual(Array(3).fill('[x 1]'));
});

test.each([0, 1])(
  'a lock that waits for an unread reply delays no other, through proxy %i',
  async (proxy) => {
    const shards = await start({ outputBytesMax: 200_000, outputSharedBytesMax: 0 });
    await ask(servers[0]!, `SETRANGE ${A} 30000000 x`);
    const [waiting, other] = [await shards.connect(proxy), await shards.connect(proxy)];
    await other.query(`DEL {${A}}free ${C} ${D}`);
    const reader = connect(getAddressPort(shards.proxies[0]!.standaloneAddress!), '127.0.0.1');
    onTestFinished(() => void reader.destroy());
    reader.write(encodeCommand(['GET', A]));
    await once(reader, 'readable');
    const waited = waiting.query(`MSET ${A} 1 ${C} 1`);
    const free = other.query(`MSET {${A}}free 1 ${D} 1`);
    expect(await Promise.race([waited.then(() => 'overtaken'), free])).toEqual(['OK']);
    expect(await ask(servers[0]!, `STRLEN ${A}`)).toEqual(['30000001']);
    reader.resume();
    expect(await waited).toEqual(['OK']);
  },
);

test.each([
  [[`INCR ${C}`, 'PUBLISH channel message'], '0'],
  [['MULTI', `EVALSHA ${'a'.repeat(40)} 2 ${A} ${C}`, 'EXEC'], 'NOSCRIPT'],
  [['MULTI', `XREAD COUNT 1 BLOCK 0 STREAMS ${A} $`, `EXISTS ${C}`, 'EXEC'], ' 0]'],
  [['MULTI', `XREAD BLOCK -1 STREAMS ${A} $`, `EXISTS ${C}`, 'EXEC'], 'timeout is negative'],
])('%j waits for nothing', async (lines, expected) => {
  const client = await (await start()).connect(0);
  expect((await client.query(...lines)).at(-1)).toContain(expected);
});
