// A frozen replica keeps every write unconfirmed, while the master keeps its lease. A read that waits for the replica
// never gets its reply.
import { COPY_PREFIX, type Durability } from '@undermoon/cluster-meta';
import type { Millis } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { RawClient } from '@undermoon/testkit';
import { describe, expect, test } from 'vitest';
import { PEER_USER } from '../src/auth/principal.ts';
import { COPYING_READ } from '../src/protocol/copying-read.ts';
import { SHORT_HOLD } from './fixture.ts';
import { begin, LAPSED, LEASE, type Shard, SOLO, startShard } from './permits.ts';
import { awaitRetry, formatReply, freeze, put, query, useReplicated } from './use-replicated.ts';

const replicated = useReplicated();
const MAYBE_EXECUTED = /may have been executed/;
const UNCONFIRMED = /^NOREPLICAS .* no replica has confirmed/;

/** Sends writes on a new connection, and waits until the master has executed them. */
async function writeUnconfirmed(
  shard: Shard,
  ...lines: string[]
): Promise<ReturnType<typeof begin>> {
  const countChanges = async (): Promise<string | undefined> =>
    /rdb_changes_since_last_save:(\d+)/.exec(await query(shard.direct, 'INFO persistence'))?.[1];
  const before = await countChanges();
  const write = begin(await shard.connect(), ...lines);
  await expect.poll(countChanges).not.toBe(before);
  return write;
}

/** The lines that prepare a client, those that read the key `a`, and the last reply once `a` is 1. */
const READS: readonly (readonly [readonly string[], readonly string[], string | RegExp])[] = [
  [[], ['GET a'], '1'],
  [[], ['GET other', 'GET a'], '1'],
  [[], ['MGET {a}other a'], '[null 1]'],
  [[], ['OBJECT ENCODING a'], 'int'],
  [[], ['MEMORY USAGE a'], /^\d+$/],
  [[], ['MULTI', 'GET a', 'EXEC'], '[1]'],
  [[], ["EVAL_RO return(redis.call('get',KEYS[1])) 1 a"], '1'],
  [[], ["EVAL_RO return(redis.call('get','a')) 1 {a}other"], '1'],
  [[], ['KEYS a'], '[a]'],
  [[], ['SCAN 0 MATCH a'], /\[a]/],
  [[], ['DBSIZE'], '2'],
  [[], ['CLUSTER COUNTKEYSINSLOT 15495'], '1'],
  [['HELLO 3'], ['GET a'], '1'],
  [['HELLO 3', 'CLIENT TRACKING ON'], ['GET a'], '1'],
  [['WATCH {a}other'], ['GET a'], '1'],
  [['WATCH a'], ['MULTI', 'EXEC'], 'null'],
];

test.each<[Durability, number]>([
  ['replicated', 1],
  ['replicated_strict', 3],
])('with %s and %i threads, only reads of unconfirmed data wait', async (durability, threads) => {
  const shard = await startShard(replicated, 'replicated', { threads });
  const prepare = async (lines: readonly string[]): Promise<RawClient> => {
    const client = await shard.connect();
    await begin(client, ...lines).done;
    return client;
  };
  const readers = await Promise.all(READS.map(([lines]) => prepare(lines)));
  const bystanders = await Promise.all(
    READS.map(([lines]) => prepare(lines.map((line) => line.replace(/ a$/, ' {a}other')))),
  );
  const admin = await shard.connect(shard.proxy.controlAddress!);
  await query(admin, 'AUTH undermoon any');
  const writer = await shard.connect();
  await query(readers[0]!, 'DBSIZE');
  const thaw = freeze(shard.replica);
  const write = begin(writer, 'INCR a');
  await expect.poll(() => query(shard.direct, 'GET a')).toBe('1');
  // Only now, because a strict write is not sent to a shard whose replica is frozen.
  shard.setDurability(durability);
  const reads = READS.map(([, lines], i) => begin(readers[i]!, ...lines));
  const keys = begin(admin, 'KEYS a');
  await awaitRetry(shard);
  // These share their connections to the server with the reads that wait.
  for (const client of bystanders) {
    expect(await query(client, 'GET {a}other')).toBe('null');
    expect(await query(client, "EVAL_RO return(redis.call('get',KEYS[1])) 1 {a}b")).toBe('null');
  }
  expect(await begin(bystanders[0]!, 'MULTI', 'GET first', 'EXEC').done).toBe('[1]');
  expect(READS.filter(([, lines], i) => reads[i]!.replies.length === lines.length)).toEqual([]);
  expect(keys.replies).toEqual([]);
  thaw();
  await Promise.all([write.done, keys.done]);
  for (const [i, [, lines, reply]] of READS.entries())
    expect(await reads[i]!.done, lines.join()).toMatch(reply);
});

test("another proxy's questions, and the reads behind them, do not wait for writes", async () => {
  const shard = await startShard(replicated, 'replicated', { backendConnNum: 1 });
  const peer = await shard.connect(shard.proxy.controlAddress!);
  await query(peer, 'AUTH undermoon-peer any');
  const thaw = freeze(shard.replica);
  const write = await writeUnconfirmed(shard, 'INCR a');
  await peer.send('UMCTL WRITABLE b\r\nGET first\r\nUMCTL EXISTS b\r\n');
  expect((await peer.replies(3)).map(formatReply)).toEqual(['OK', '1', '0']);
  thaw();
  await write.done;
});

test('PUBLISH and a read across slots do not wait for the replica, and the read replicates nothing', async () => {
  const options = { controlPassword: 'wraps-every-script' };
  const shard = await startShard(replicated, 'replicated', options);
  await query(shard.client, 'SADD {a}set x y');
  const payload = await shard.direct.command('DUMP', '{a}set');
  // The script as another proxy sends it.
  const peer = await shard.connect(shard.proxy.controlAddress!);
  await query(peer, `AUTH ${PEER_USER} ${options.controlPassword}`);
  const keys = [`${COPY_PREFIX}{a}`, '{a}set'];
  const dump = payload.type === 'bulk' ? payload.value : '';
  const call = ['EVAL', COPYING_READ, '2', ...keys, '2', '1', dump, 'SINTERCARD', '2', ...keys];
  await using copy = await RawClient.connect(shard.replica.address);
  await query(copy, 'CONFIG RESETSTAT');
  const thaw = freeze(shard.replica);
  expect(formatReply(await peer.command(...call))).toBe('2');
  expect(await query(shard.client, 'PUBLISH news x')).toBe('0');
  thaw();
  await put(shard, 'last', '1');
  expect(await query(copy, 'INFO commandstats')).not.toMatch(/cmdstat_(?:restore|unlink)/);
  // A client can neither declare the temporary key nor do without it.
  expect(formatReply(await shard.client.command(...call))).toMatch(/^NOPERM/);
  const forged = ['EVAL', COPYING_READ, '1', '{a}set', '2', '0', 'DEL', '{a}set'];
  expect(await shard.direct.command(...forged)).toMatchObject({ type: 'error' });
});

test('a write marks the keys that it may change, and no others', async () => {
  const shard = await startShard(replicated, 'replicated', {
    controlPassword: 'wraps-every-script',
  });
  const digest = await query(shard.client, "SCRIPT LOAD return(redis.call('incr',KEYS[1]))");
  const [read, isWaiting] = [shard.client, await shard.connect()];
  for (const [lines, isOtherMarked] of [
    [['MSET {a}x 1 a 1'], false],
    [['MULTI', 'INCR a', 'EXEC'], false],
    [["EVAL return(redis.call('incr',KEYS[1])) 1 a"], false],
    [[`EVALSHA ${digest} 1 a`], false],
    [["EVAL return(redis.call('incr','a')) 1 {a}x"], true],
    [['FLUSHDB'], true],
  ] as const) {
    await query(read, 'DBSIZE');
    const thaw = freeze(shard.replica);
    const write = await writeUnconfirmed(shard, ...lines);
    const [marked, other] = [begin(isWaiting, 'GET a'), begin(read, 'GET {a}other')];
    if (!isOtherMarked) await other.done;
    await awaitRetry(shard);
    expect([marked.replies, other.replies], lines.join()).toEqual([
      [],
      isOtherMarked ? [] : ['null'],
    ]);
    thaw();
    await Promise.all([write.done, marked.done, other.done]);
  }
});

test('a read waits for a write that has overtaken it', async () => {
  const shard = await startShard(replicated, 'replicated');
  const [slow, reader] = [await shard.connect(), await shard.connect()];
  await query(shard.client, 'DEL a');
  freeze(shard.replica);
  // A read that the server postpones keeps the next one on its connection from running.
  await query(shard.direct, 'CLIENT PAUSE 60000 WRITE');
  const ahead = begin(slow, 'PFCOUNT first');
  await expect.poll(() => query(shard.direct, 'INFO clients')).toContain('blocked_clients:1');
  const read = begin(reader, 'GET a');
  await expect.poll(() => shard.proxy.stats().backends[0]?.pendingCount).toBe(2);
  const write = begin(shard.client, 'SET a 1');
  await expect.poll(() => query(shard.direct, 'INFO clients')).toContain('blocked_clients:2');
  await query(shard.direct, 'CLIENT UNPAUSE');
  await ahead.done;
  await awaitRetry(shard);
  expect(read.replies).toEqual([]);
  shard.setPermit(SOLO);
  await Promise.all([write.done, read.done]);
});

test('a blocked worker delays only the reads of its keys', async () => {
  const shard = await startShard(replicated, 'replicated');
  const { client, direct, connect } = shard;
  // They have blocked since before the durability was raised.
  shard.setDurability('async');
  const worker = begin(await connect(), 'BLMOVE {q}jobs {q}active LEFT LEFT 0');
  const follower = begin(await connect(), 'XREAD BLOCK 0 STREAMS {q}log 0');
  await expect.poll(() => query(direct, 'INFO clients')).toContain('blocked_clients:2');
  shard.setDurability('replicated');
  await query(client, 'DBSIZE');
  const thaw = freeze(shard.replica);
  await writeUnconfirmed(shard, 'MULTI', 'RPUSH {q}jobs a', 'XADD {q}log 1 b c', 'EXEC');
  const read = begin(await connect(), 'LLEN {q}active');
  await awaitRetry(shard);
  expect(await query(client, 'GET {q}other')).toBe('null');
  expect([worker.replies, follower.replies, read.replies]).toEqual([[], [], []]);
  thaw();
  expect([await worker.done, await read.done]).toEqual(['a', '1']);
  expect(await follower.done).toContain('[b c]');
});

test('large replies keep their order when others pass them', async () => {
  const shard = await startShard(replicated, 'replicated');
  const [large, other] = ['x'.repeat(3_000_000), 'y'.repeat(1_000_000)];
  await begin(shard.client, `SET a ${large}`, `SET b ${other}`).done;
  const thaw = freeze(shard.replica);
  await writeUnconfirmed(shard, 'APPEND a !');
  const read = begin(await shard.connect(), 'GET b', 'GET a', 'LLEN a', 'GET first', 'GET b');
  await awaitRetry(shard);
  expect((await query(shard.client, 'GET b')) === other).toBe(true);
  thaw();
  await read.done;
  expect(read.replies.map((reply) => `${reply.slice(-5)} ${reply.length}`)).toEqual([
    'yyyyy 1000000',
    'xxxx! 3000001',
    'value 65',
    '1 1',
    'yyyyy 1000000',
  ]);
});

describe('after a failure', () => {
  test('the keys of a write whose outcome is unknown stay marked until the replica has it', async () => {
    const shard = await startShard(replicated, 'replicated', SHORT_HOLD);
    await query(shard.client, 'DBSIZE');
    const thaw = freeze(shard.replica);
    expect(await query(shard.client, 'SET a 1')).toMatch(MAYBE_EXECUTED);
    const read = begin(await shard.connect(), 'GET a');
    // A bystander is not affected by the timeout either.
    while (read.replies.length === 0) expect(await query(shard.client, 'GET first')).toBe('1');
    expect(await read.done).toMatch(UNCONFIRMED);
    thaw();
    await expect.poll(() => query(shard.client, 'GET a')).toBe('1');
    await query(shard.client, 'DBSIZE');
    freeze(shard.replica);
    expect(await query(shard.client, 'GET a')).toBe('1');
  });

  test('only the marked reads of a pipeline fail, and at once when strict writes do', async () => {
    const shard = await startShard(replicated, 'replicated', SHORT_HOLD);
    const reader = await shard.connect();
    await put(shard, '{a}large', 'x'.repeat(10_000_000));
    freeze(shard.replica);
    const write = await writeUnconfirmed(shard, 'MULTI', 'SET a 1', 'APPEND {a}large !', 'EXEC');
    shard.setDurability('replicated_strict');
    const lines = ['GET first', 'GET a', 'GET first', 'GET {a}large', 'GET first'];
    const error = expect.stringMatching(UNCONFIRMED) as string;
    const early = begin(reader, ...lines);
    await Promise.all([early.done, write.done]);
    expect(early.replies).toEqual(['1', error, '1', error, '1']);
    await expect.poll(() => query(shard.client, 'SET b 1')).toMatch(/^NOREPLICAS /);
    const late = begin(reader, ...lines);
    await late.done;
    expect(late.replies).toEqual(early.replies);
  });

  test('reads that were waiting are repeated, and none that has been answered', async () => {
    const shard = await startShard(replicated, 'replicated');
    const thaw = freeze(shard.replica);
    await writeUnconfirmed(shard, 'SET a 1');
    const [first, second] = [await shard.connect(), await shard.connect()];
    const reads = [begin(first, 'GET a', 'EXISTS b')];
    await awaitRetry(shard);
    expect(await query(shard.client, 'GET b')).toBe('null');
    reads.push(begin(second, 'STRLEN a'));
    await expect.poll(() => query(shard.direct, 'INFO commandstats')).toContain('cmdstat_strlen');
    await query(shard.direct, 'SET a again');
    await query(shard.direct, 'CLIENT KILL TYPE normal');
    await awaitRetry(shard);
    thaw();
    for (const { done } of reads) await done;
    expect(reads.map(({ replies }) => replies)).toEqual([['again', '0'], ['5']]);
    expect(await query(shard.client, 'GET first')).toBe('1');
  });

  test('a read is not released without either the replica or the lease', async () => {
    const shard = await startShard(replicated, 'replicated');
    freeze(shard.replica);
    await writeUnconfirmed(shard, 'SET a 1');
    const read = begin(shard.client, 'GET a');
    await awaitRetry(shard);
    await query(shard.direct, 'SET a 2');
    shard.setPermit({ ...LAPSED, isSolo: true });
    await expect.poll(() => query(shard.direct, 'CLIENT LIST')).not.toContain('cmd=get');
    shard.setPermit(SOLO);
    expect(await read.done).toBe('2');
  });

  test('a master that has been promoted serves no read until its replica has caught up', async () => {
    const shard = await startShard(replicated, 'replicated');
    const thaw = freeze(shard.replica);
    // As if its former master had sent this write to only one of two replicas.
    await query(shard.direct, 'SET a 1');
    shard.setPermit({ ...LEASE, isReplica: true });
    shard.setPermit(LEASE);
    const read = begin(shard.client, 'GET a');
    await awaitRetry(shard);
    expect(read.replies).toEqual([]);
    thaw();
    expect(await read.done).toBe('1');
  });
});

test("a script's BUSY error waits for the replica, and so does a read of its key", async () => {
  const shard = await startShard(replicated, 'replicated');
  const script = `redis.call('SET', KEYS[1], 'new') return redis.error_reply('BUSY Redis is busy running')`;
  const [writer, reader] = [await shard.connect(), await shard.connect()];
  await writer.command('EVAL', script, '1', '{a}warm');
  const thaw = freeze(shard.replica);
  const replies: string[] = [];
  const write = writer
    .command('EVAL', script, '1', 'a')
    .then((reply) => replies.push(formatReply(reply)));
  await expect.poll(() => query(shard.direct, 'GET a')).toBe('new');
  const read = begin(reader, 'GET a');
  await awaitRetry(shard);
  expect([...replies, ...read.replies]).toEqual([]);
  thaw();
  await write;
  expect([...replies, await read.done]).toEqual(['BUSY Redis is busy running', 'new']);
});

test('reads use the connection of the writes while the server is at maxclients', async () => {
  const { client, direct } = await startShard(replicated, 'replicated');
  await query(client, 'SET a 1');
  await query(direct, 'CONFIG SET maxclients 1');
  try {
    const list = await query(direct, 'CLIENT LIST');
    const ids = [...list.matchAll(/^id=(\d+) .* cmd=get /gm)].map(([, id]) => id);
    expect(ids).not.toEqual([]);
    for (const id of ids) await query(direct, `CLIENT KILL ID ${id}`);
    for (const value of ['2', '3']) {
      await query(client, `SET a ${value}`);
      const reads = begin(client, 'GET a', 'GET first', 'GET a');
      await reads.done;
      expect(reads.replies).toEqual([value, '1', value]);
    }
  } finally {
    await query(direct, 'CONFIG SET maxclients 10000');
  }
});

test("while the replica's clock is behind, a key is seen to expire only once the replica has deleted it", async () => {
  let aheadMs = 5000;
  const clock = { ...systemClock, now: () => (systemClock.now() + aheadMs) as Millis };
  const shard = await startShard(replicated, 'replicated', { clock });
  const { client, direct } = shard;
  /** Writes nothing, so every receipt is that of a read. */
  const isReadConfirmed = async (): Promise<boolean> => {
    await query(direct, 'CONFIG RESETSTAT');
    await query(client, 'GET first');
    return (await query(direct, 'INFO commandstats')).includes('cmdstat_spublish');
  };
  await expect.poll(isReadConfirmed).toBe(true);
  await query(client, 'SET lock 1');
  const thaw = freeze(shard.replica);
  await query(direct, 'PEXPIRE lock 1');
  await expect.poll(() => query(direct, 'EXISTS lock')).toBe('0');
  const read = begin(client, 'GET lock');
  await awaitRetry(shard);
  expect(read.replies).toEqual([]);
  thaw();
  expect(await read.done).toBe('null');
  aheadMs = 0;
  await expect.poll(isReadConfirmed).toBe(false);
});
