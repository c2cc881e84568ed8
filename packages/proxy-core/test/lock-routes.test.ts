// Every route on which a master runs a write, against a lock that is held.
import { IMPORT_TURN_KEY } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { stringKeySlot } from '@undermoon/slots';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Holds } from '../src/commands/atomic/holds.ts';
import { allocateKeyMarks, hashKeys, KeyMarks } from '../src/event-loop/key-marks.ts';
import type { ProxyServerOptions } from '../src/index.ts';
import {
  A,
  ask,
  B,
  C,
  D,
  type Line,
  listRecords,
  NEXT_TO_A,
  REPLICATED,
  useFourShards,
} from './four-shards.ts';
import { connectAsAdmin } from './program-proxy.ts';
import { freeze } from './use-replicated.ts';
import { keysIn, type Shards, TextClient, TWO_EACH } from './shards.ts';

const { servers, start, stick, expectNoRecords } = useFourShards();
const SIBLING = `{${A}}sibling`;
const LIBRARY = `#!lua name=routes
redis.register_function('append', function(keys, args) return redis.call('RPUSH', args[1], 'new') end)`;
const UNDECLARED = ['EVAL', "return redis.call('RPUSH', ARGV[1], 'new')", '1', SIBLING, A];
const PLUGINS: ProxyServerOptions = {
  controlPassword: 'control-secret',
  plugins: [
    {
      name: 'app',
      commands: { 'app.push': { arity: 1, run: (_, { call }) => call('RPUSH', A, 'new') } },
    },
  ],
};

/** Locks `A` as the coordinator of a transaction does, and returns the function that takes the next step. */
async function lock(
  shards: Shards,
  fields: object = {},
): Promise<(verb?: string) => Promise<unknown>> {
  const client = new TextClient(await connectAsAdmin(shards.proxies[0]!));
  onTestFinished(() => client.client.close());
  const slot = stringKeySlot(A);
  const name = { id: 'held', slot, cluster: 'test', epoch: 99 };
  const part = { ...name, keys: [A], slots: [slot], database: 0, patienceMs: 60_000, ...fields };
  const send = async (request: object): Promise<unknown> =>
    (
      await client.query(['UMCTL', 'COMMIT', '1', JSON.stringify({ ...name, ...request }), '', ''])
    )[0];
  await expect.poll(() => send({ verb: 'lock', part })).toContain('"done"');
  return (verb = 'release') => send({ verb, part });
}

/** Gives commands that were sent earlier the time to reach the first shard, through either proxy. */
async function overtake(shards: Shards): Promise<void> {
  for (const proxy of [0, 1, 0]) {
    const client = await shards.connect(proxy);
    for (let i = 0; i < 5; i++) await client.query(`SET {${B}}other 1`);
  }
}

const readList = async (): Promise<unknown> => (await ask(servers[0]!, `LRANGE ${A} 0 -1`))[0];

/** Returns whether the command has changed the list before the lock's release, and after it, and whether it has failed. */
async function observe(shards: Shards, release: () => unknown, replies: unknown): Promise<object> {
  await overtake(shards);
  const isEarly = (await readList()) !== '[old]';
  await release();
  const [error] = /(?:ERR|CLUSTERDOWN|TRYAGAIN).*/.exec(String(await replies)) ?? [];
  return { isEarly, error, hasRun: (await readList()) !== '[old]' };
}
const HELD = { isEarly: false, hasRun: true };

async function prepare(options: ProxyServerOptions): Promise<Shards> {
  const shards = await start(options);
  await (
    await shards.connect(0)
  ).query(`RPUSH ${A} old`, `RPUSH ${SIBLING} new`, ['FUNCTION', 'LOAD', 'REPLACE', LIBRARY]);
  return shards;
}

describe.each([1, 2])('with %i threads', (threads) => {
  test.each<[string, number | 'cluster', Line[]]>([
    ['a command', 0, [`RPUSH ${A} new`]],
    ["another proxy's command", 1, [`RPUSH ${A} new`]],
    ['a command for several slots', 0, [`DEL ${A} ${NEXT_TO_A}`]],
    ['a command across shards', 1, [`DEL ${A} ${D}`]],
    ['a transaction', 0, ['MULTI', `RPUSH ${A} new`, 'EXEC']],
    ['a transaction after WATCH', 0, [`WATCH ${SIBLING}`, 'MULTI', `RPUSH ${A} new`, 'EXEC']],
    ['a script', 0, [['EVAL', "return redis.call('RPUSH', KEYS[1], 'new')", '1', A]]],
    ['a script with an undeclared key', 0, [UNDECLARED]],
    ['that script from another proxy', 1, [UNDECLARED]],
    ['that script in a transaction', 0, ['MULTI', UNDECLARED, 'EXEC']],
    ['that script in a transaction across shards', 1, ['MULTI', UNDECLARED, `INCR ${D}`, 'EXEC']],
    ['that script with a borrowed key', 1, [UNDECLARED.with(2, '2').toSpliced(4, 0, D)]],
    ['a function', 0, [`FCALL append 1 ${SIBLING} ${A}`]],
    ['a blocking command', 0, [`BLMOVE ${SIBLING} ${A} LEFT RIGHT 0`]],
    ['FLUSHDB', 1, ['FLUSHDB']],
    ['FLUSHALL on the cluster port', 'cluster', ['FLUSHALL']],
  ])('%s waits for a lock', async (_, proxy, lines) => {
    const shards = await prepare({ threads });
    const client = await (proxy === 'cluster' ? shards.connectToCluster(0) : shards.connect(proxy));
    const release = await lock(shards);
    expect(await observe(shards, release, client.query(...lines))).toEqual(HELD);
  });

  test.each<[string, number, Line[]]>([
    ['a client', 0, []],
    ["another proxy's client", 1, []],
    ['a tracking client', 0, ['CLIENT TRACKING ON']],
  ])('the blocked move of %s does not wake into a locked key', async (_, proxy, setUp) => {
    const shards = await prepare({ threads });
    const [worker, producer] = [await shards.connect(proxy), await shards.connect(0)];
    await worker.query(`DEL ${SIBLING}`, ...setUp);
    const moved = worker.query(`BLMOVE ${SIBLING} ${A} LEFT RIGHT 0`);
    await expect.poll(() => ask(servers[0]!, 'CLIENT LIST').then(String)).toMatch(/flags=\w*b/);
    const release = await lock(shards);
    expect(await producer.query(`RPUSH ${SIBLING} new`)).toEqual(['1']);
    expect(await observe(shards, release, moved)).toEqual(HELD);
  });
});

test("a plugin's command waits for a lock", async () => {
  const shards = await prepare(PLUGINS);
  const release = await lock(shards);
  expect(await observe(shards, release, (await shards.connect(0)).query('APP.PUSH'))).toEqual(HELD);
});

test('a function is not deleted under a lock, whose part may call it', async () => {
  const shards = await prepare({});
  const release = await lock(shards);
  const deleted = (await shards.connect(0)).query('FUNCTION DELETE routes');
  await overtake(shards);
  expect(String(await ask(servers[0]!, `FCALL append 0 ${SIBLING}`))).toBe('2');
  await release();
  expect(await deleted).toEqual(['OK']);
});

test('a lock of the whole shard keeps out every key, in every database', async () => {
  const shards = await prepare({});
  const release = await lock(shards, { keys: [], isWholeShard: true });
  expect(await observe(shards, release, (await shards.connect(1)).query(`RPUSH ${A} new`))).toEqual(
    HELD,
  );
});

test('workers that are blocked on a locked key keep their places in line', async () => {
  const shards = await start();
  const pops: Promise<string[]>[] = [];
  const countBlocked = async () =>
    String(await ask(servers[0]!, 'CLIENT LIST')).match(/flags=b/g)?.length;
  for (let i = 1; i <= 3; i++) {
    pops.push((await shards.connect(0)).query(`BLPOP ${A} 0`));
    await expect.poll(countBlocked).toBe(i);
  }
  await ask(servers[0]!, 'CONFIG RESETSTAT');
  const producer = await shards.connect(1);
  for (const job of [1, 2, 3])
    await producer.query('MULTI', `RPUSH ${A} ${job}`, `INCR ${D}`, 'EXEC');
  expect((await Promise.all(pops)).flat()).toEqual([1, 2, 3].map((job) => `[${A} ${job}]`));
  expect(String(await ask(servers[0]!, 'INFO commandstats'))).not.toContain('unblock');
});

test('a command that is held for a new master waits for its prepared transactions', async () => {
  const first = await start();
  await (await first.connect(0)).query(`RPUSH ${A} old`);
  const { thaw } = await stick(await first.connect(0), 'MULTI', `LLEN ${A}`, `INCR ${D}`, 'EXEC');
  for (const proxy of first.proxies) proxy.destroy();
  // The write reaches its connection before the proxy knows of any lock.
  const resume = freeze(servers[0]!);
  onTestFinished(resume);
  const shards = await start();
  const pushed = (await shards.connect(0)).query(`RPUSH ${A} new`);
  await overtake(shards);
  resume();
  expect(await observe(shards, thaw, pushed)).toEqual(HELD);
});

test('a command that waits for a lock does not reach a master that has lost its shard', async () => {
  const shards = await prepare({});
  await lock(shards);
  const client = await shards.connect(0);
  await client.query(`WATCH ${SIBLING}`);
  const replies = [client.query('MULTI', `RPUSH ${A} new`, 'EXEC')];
  replies.push((await shards.connect(0)).query(`RPUSH ${A} new`));
  await overtake(shards);
  const moved = TWO_EACH.map(([range, proxy, server]) => [range, proxy, server || 1] as const);
  await shards.sendMetadata(moved, REPLICATED);
  await Promise.all(replies);
  expect(await readList()).toBe('[old]');
  expect(await ask(servers[1]!, `LRANGE ${A} 0 -1`)).toEqual(['[new]']);
});

describe("an import's turn", () => {
  const inRecords = async (line: string): Promise<unknown> =>
    (await ask(servers[0]!, 'SELECT 15', line.replace('KEY', IMPORT_TURN_KEY)))[1];

  test.each<[string, Line[]]>([
    ['watches', [`WATCH ${A}`, 'MULTI', `RPUSH ${A} new`, `INCR ${D}`, 'EXEC']],
    ['lends', [`RENAME ${A} ${D}`]],
    ['sorts', [`SORT ${SIBLING} BY weight_* STORE ${A}`]],
  ])('is asked to end by a transaction that %s a key', async (_, lines) => {
    const shards = await prepare({});
    await inRecords(`HSET KEY turn first until ${Date.now() + 600_000}`);
    const replies = (await shards.connect(1)).query(...lines);
    await expect.poll(() => inRecords('HEXISTS KEY wanted')).toBe('1');
    expect(await observe(shards, () => inRecords('HDEL KEY until'), replies)).toEqual(HELD);
  });

  test('ends by itself if the import has died', async () => {
    const shards = await prepare({});
    await inRecords(`HSET KEY turn first until ${Date.now() + 50}`);
    expect(await (await shards.connect(1)).query(`RENAME ${A} ${D}`)).toEqual(['OK']);
    expect(await inRecords('HKEYS KEY')).not.toContain('until');
  });

  test.each([
    ['first', 'prepared'],
    ['second', 'later'],
  ])('%s leaves a part %s whose watch was checked after the first', async (turn, status) => {
    const shards = await prepare({});
    await inRecords('HSET KEY turn first');
    const fields = { watched: [A], isConditional: true, lent: [], home: null, shards: [] };
    const send = await lock(shards, fields);
    await inRecords(`HSET KEY turn ${turn}`);
    expect(await send('prepare')).toContain(`"status":"${status}"`);
    // The import learns how long a pause it would have needed.
    expect(await inRecords('HEXISTS KEY needed')).toBe(status === 'later' ? '1' : '0');
  });
});

describe('while a key is stuck', () => {
  test('a key with the same hash, or in another database, is free', async () => {
    const shards = await start();
    const marks = new KeyMarks(allocateKeyMarks(), servers[0]!.address);
    const [wanted] = hashKeys(marks, [A]);
    let twin = 0;
    while (hashKeys(marks, [`{${A}}${twin}`])[0] !== wanted) twin++;
    await lock(shards);
    const client = await shards.connect(0);
    expect(await client.query(`INCR {${A}}${twin}`, `MGET {${A}}${twin} ${B}`)).toEqual([
      '1',
      '[1 (nil)]',
    ]);
    for (let database = 1; database < 15; database++) {
      const replies = await client.query(`SELECT ${database}`, UNDECLARED.with(3, A));
      expect(replies).toEqual(['OK', '1']);
    }
  });

  test('a worker that waits for other keys on several shards is served', async () => {
    const shards = await start();
    const stuck = (await shards.connect(0)).query(`BLPOP ${A} ${B} 0`);
    const served = (await shards.connect(0)).query(`BLPOP ${NEXT_TO_A} ${C} 0`);
    const release = await lock(shards);
    await overtake(shards);
    const producer = await shards.connect(1);
    await producer.query(`RPUSH ${NEXT_TO_A} 1`);
    expect(await served).toEqual([`[${NEXT_TO_A} 1]`]);
    await release();
    await producer.query(`RPUSH ${A} 2`);
    expect(await stuck).toEqual([`[${A} 2]`]);
  });

  test('those who only share a batch or a key with its waiters are served', async () => {
    const shards = await start();
    const connect = () => Promise.all(Array.from({ length: 8 }, () => shards.connect(1)));
    const [waiters, strangers] = [await connect(), await connect()];
    const keys = keysIn(TWO_EACH[0]![0], 10).slice(2);
    // With all connections open, the first round is read in one turn, and its batch finds the lock before it is stale.
    for (const client of [...waiters, ...strangers]) await client.query(`MSET ${A} 0 ${C} 0`);
    await expectNoRecords();
    using locking = vi.spyOn(Holds.prototype, 'lock');
    const release = await lock(shards);
    const waiting = waiters.map((client) => client.query(`MSET ${A} 1 ${C} 1`));
    for (let round = 0; round < 3; round++) {
      const served = strangers.map((client, i) => client.query(`MSET ${keys[i]} 1 ${C} 2`));
      expect((await Promise.all(served)).flat()).toEqual(keys.map(() => 'OK'));
    }
    // A batch that waited for the stale lock would be served too, but only once that wait has timed out.
    const patient = locking.mock.calls
      .filter(([, , { mayWait, skipsStuck }]) => mayWait === true && skipsStuck !== true)
      .map(([, part]) => part.keys);
    expect(patient.filter((own) => own.includes(A) && own.length > 1)).toEqual([]);
    await release();
    expect((await Promise.all(waiting)).flat()).toEqual(waiters.map(() => 'OK'));
  });

  test.each([0, 1])(
    'a transaction whose watch has failed does not wait, on proxy %i',
    async (proxy) => {
      const shards = await start();
      const client = await shards.connect(proxy);
      await client.query(`WATCH ${C}`);
      await lock(shards);
      await (await shards.connect(0)).query(`SET ${C} changed`);
      expect((await client.query('MULTI', `INCR ${A}`, 'EXEC')).at(-1)).toBe('(nil)');
    },
  );
});

test('scripts with undeclared keys get their turn among overlapping transactions', async () => {
  const shards = await start();
  let isDone = false;
  const repeat = async (client: TextClient, key: string): Promise<void> => {
    // oxlint-disable-next-line no-unmodified-loop-condition -- it changes while this awaits
    while (!isDone) await client.query('MULTI', `INCR ${key}`, `INCR {${D}}${key}`, 'EXEC');
  };
  const keys = keysIn(TWO_EACH[0]![0], 9).slice(1);
  const load = Promise.all(keys.map(async (key, i) => repeat(await shards.connect(i % 2), key)));
  const client = await shards.connect(0);
  for (let i = 1; i <= 30; i++) expect(await client.query(UNDECLARED)).toEqual([`${i}`]);
  isDone = true;
  await load;
});

test('a pipeline locks no healthy key for a shard that is known to be silent', async () => {
  const shards = await start();
  const [first, second, reader] = await Promise.all([0, 0, 0].map((i) => shards.connect(i)));
  const { thaw, replies } = await stick(first!, `MSET ${A} 1 ${D} 1`);
  await expect
    .poll(() => shards.proxies[0]!.stats().transactions.stuck[0]?.waitedMs, { timeout: 10_000 })
    .toBeGreaterThan(400);
  const pipeline = second!.query(`INCR ${C}`, `INCR ${B}`, `INCR {${D}}other`, `INCR {${B}}last`);
  await reader!.query(`MGET {${B}}none {${C}}none`);
  expect(await listRecords(servers[1]!)).toBe('[]');
  expect(await reader!.query(`EXISTS ${B} {${B}}last`)).toEqual(['0']);
  thaw();
  expect([await replies, await pipeline]).toEqual([['OK'], ['1', '1', '1', '1']]);
});

test('MSET writes nothing if one server denies it', async () => {
  const client = await (await start()).connect(0);
  await ask(servers[1]!, 'ACL SETUSER default -mset');
  onTestFinished(async () => void (await ask(servers[1]!, 'ACL SETUSER default +mset')));
  expect(await client.query(`MSET ${A} 1 ${B} 1`)).toEqual([expect.stringContaining('NOPERM')]);
  expect(await client.query(`EXISTS ${A} ${B}`)).toEqual(['0']);
});

test('a part is recovered although a shard of the same proxy keeps asking about it', async () => {
  const shards = await start();
  const admin = new TextClient(await connectAsAdmin(shards.proxies[0]!));
  onTestFinished(() => admin.client.close());
  const slots = [A, B].map((key) => stringKeySlot(key));
  const send = async (verb: string, key: string, patienceMs: number): Promise<unknown> => {
    const slot = stringKeySlot(key);
    const name = { id: 'orphan', slot, cluster: 'test', epoch: 99 };
    const own = { keys: [key], slots: [slot], shards: slots, home: null, lent: [], user: null };
    const part = { ...name, ...own, database: 0, protocol: 2, patienceMs };
    const [fields, body] = verb === 'prepare' ? [{ part }, encodeCommand(['INCR', key])] : [{}, ''];
    const header = JSON.stringify({ ...name, verb, ...fields });
    return (await admin.query(['UMCTL', 'COMMIT', '1', header, body, '']))[0];
  };
  await expect.poll(() => send('prepare', A, 2000)).toContain('"prepared"');
  await expect.poll(() => send('prepare', B, 2500)).toContain('"prepared"');
  expect(await send('commit', A, 0)).toContain('"committed"');
  await expect.poll(() => ask(servers[1]!, `GET ${B}`), { timeout: 10_000 }).toEqual(['1']);
});
