import assert from 'node:assert/strict';
import { encodeSetRepl, parseSetRepl } from '@undermoon/cluster-meta';
import { stringKeySlot } from '@undermoon/slots';
import { RawClient, startRedis } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import {
  MigrationFixture,
  type PlannedMigration,
  pollUntil,
  getReplyValue,
} from './migration-fixture.ts';

// A proxy loses its migration state when it restarts. The record on the servers survives.

const MOVE: PlannedMigration = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
const KEY = 'key:3';
const SLOT = stringKeySlot(KEY);
assert(SLOT > 8191);

let fixture: MigrationFixture;
beforeEach(async () => {
  fixture = await MigrationFixture.start(2);
  await fixture.sendMetadata(['0-16383', null]);
  await fixture.query(0, 'SET', KEY, 'old');
});
afterEach(() => fixture.stop());

async function get(proxy: number): Promise<unknown> {
  return getReplyValue(await fixture.query(proxy, 'GET', KEY));
}

function movedTo(proxy: number): string {
  return `MOVED ${SLOT} ${fixture.proxies[proxy]?.address}`;
}

/** Hands the slots over and writes a newer value on the destination, without committing on the broker. */
async function handOver(): Promise<void> {
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  expect(await get(0)).toBe(movedTo(1));
  await fixture.query(1, 'SET', KEY, 'new');
}

test.each([
  ['the source', [0]],
  ['the destination', [1]],
  ['both proxies', [0, 1]],
  ['both proxies, the destination first,', [1, 0]],
])('recovers the slot owner when %s restarted after the handover', async (_, restarted) => {
  await handOver();
  for (const index of restarted) await fixture.restart(index);
  await fixture.sendMetadata(['0-8191', null], [MOVE], restarted);
  expect(await get(1)).toBe('new');
  expect(await get(0)).toBe(movedTo(1));
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
});

test("lets the broker commit only after a sync of the destination's AOF", async () => {
  await using destination = await RawClient.connect(fixture.redis[1]!.address);
  await destination.command('CONFIG', 'SET', 'appendonly', 'yes', 'appendfsync', 'everysec');
  const startMs = performance.now();
  await handOver();
  expect(performance.now() - startMs).toBeGreaterThan(1000);
});

test('reports the new owner on both sides before the broker commits', async () => {
  await handOver();
  for (const index of [0, 1]) {
    const reply = await fixture.query(index, 'CLUSTER', 'SLOTS');
    const ranges = reply.type === 'array' ? reply.items : [];
    const last = ranges.map((range) => (range.type === 'array' ? range.items : [])).at(-1) ?? [];
    const [start, end, owner] = last;
    const port = owner?.type === 'array' ? owner.items[1] : undefined;
    expect([start, end, port].map((value) => value && getReplyValue(value))).toEqual([
      8192,
      16383,
      Number(fixture.proxies[1]?.address.split(':')[1]),
    ]);
  }
});

test('ignores a migration that is replanned after the handover', async () => {
  await handOver();
  await fixture.sendMetadata(['0-8191', null], [{ ...MOVE, epoch: 9 }]);
  expect(await get(1)).toBe('new');
  expect(await get(0)).toBe(movedTo(1));
  expect(await fixture.finished(1)).toEqual([expect.stringContaining(' 9 ')]);
});

test('blocks clients on a source with an unknown outcome until the destination reports it', async () => {
  await handOver();
  await fixture.restart(0);
  await fixture.restart(1);
  await fixture.sendMetadata(['0-8191', null], [MOVE], [0]);
  const waiting = get(0);
  const isAnswered = await Promise.race([waiting.then(() => true), fixture.query(0, 'PING')]);
  expect(isAnswered).not.toBe(true);
  await fixture.sendMetadata(['0-8191', null], [MOVE], [1]);
  expect(await waiting).toBe(movedTo(1));
});

test('a destination without a permit does not report on the slots', async () => {
  await fixture.sendMetadata(['0-8191', null], [MOVE], [1]);
  const task = ['test', 'MIGRATING', '1', MOVE.range, ...fixture.buildMigrationArgs(MOVE)];
  const claim = async (): Promise<unknown> =>
    getReplyValue(await fixture.query(1, 'UMCTL', 'PRECHECK', 'mgr-1.0', ...task, 'attempt'));
  await expect.poll(claim).toBe('FREE');
  // Nothing listens at the discard port, so the master gets no lease.
  const roles = parseSetRepl(
    `9 NOFLAG master test ${fixture.redis[1]?.address} 1 127.0.0.1:9 127.0.0.1:9`.split(' '),
  );
  assert(roles.ok);
  await fixture.query(1, 'UMCTL', 'SETREPL', ...encodeSetRepl({ ...roles.value, leaseMs: 1000 }));
  expect(await claim()).toBe('PENDING');
});

test("finishes only when the destination's own replica has the keys", async () => {
  const { address, port } = fixture.redis[1]!;
  await using own = await startRedis({ replicaOf: { port } });
  await using _other = await startRedis({ replicaOf: { port } });
  await using server = await RawClient.connect(address);
  const waitForReplicas = async (count: number): Promise<void> => {
    await server.command('SWAPDB', '0', '0');
    await server.command('WAIT', `${count}`, '0');
  };
  const countChecks = async (): Promise<number> => {
    const stats = String(getReplyValue(await server.command('INFO', 'commandstats')));
    return Number(/cmdstat_role:calls=(\d+)/.exec(stats)?.[1]);
  };
  await waitForReplicas(2);
  await own.kill('SIGSTOP');
  await fixture.sendMetadata(['0-8191', null], [MOVE], [1]);
  const roles = `9 NOFLAG master test ${address} 1 ${own.address} 127.0.0.1:9`;
  await fixture.query(1, 'UMCTL', 'SETREPL', ...roles.split(' '));
  await fixture.sendMetadata(['0-8191', null], [MOVE], [0]);
  await pollUntil(async () => (await get(1)) === 'old');
  await waitForReplicas(1);
  const checks = await countChecks();
  const isFinished = async (): Promise<boolean> => (await fixture.finished(1)).length > 0;
  await pollUntil(async () => (await isFinished()) || (await countChecks()) > checks + 3);
  expect(await isFinished()).toBe(false);
  await own.kill('SIGCONT');
  await pollUntil(isFinished);
});

test('leaves the slots with the source when the destination has lost its record', async () => {
  await handOver();
  // Simulates a failover to a replica that had not received the record.
  const server = await RawClient.connect(fixture.redis[1]?.address ?? '');
  await server.command('FLUSHALL');
  await fixture.restart(1);
  await fixture.sendMetadata(['0-8191', null], [{ ...MOVE, epoch: 9 }]);
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  expect(await get(1)).toBe('old');
  expect(await get(0)).toBe(movedTo(1));
});

test('starts over when the source restarts during the transfer', async () => {
  // The destination server replies but does not accept writes.
  const server = await RawClient.connect(fixture.redis[1]?.address ?? '');
  await server.command('CONFIG', 'SET', 'maxmemory', '1');
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  expect(await get(0)).toBe('old');
  await fixture.restart(0);
  await fixture.sendMetadata(['0-8191', null], [MOVE], [0]);
  expect(await get(0)).toBe('old');
  expect(await fixture.finished(1)).toEqual([]);
  await server.command('CONFIG', 'SET', 'maxmemory', '0');
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  expect(await get(1)).toBe('old');
});

test('leaves nothing on the destination after a cancellation', async () => {
  const server = await RawClient.connect(fixture.redis[1]?.address ?? '');
  await server.command('CONFIG', 'SET', 'maxmemory', '1');
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  const ends = fixture.buildMigrationArgs(MOVE);
  const cancel = ['UMCTL', 'CANCELMGR', 'test', 'MIGRATING', '1', MOVE.range, ...ends];
  // The source confirms only after checking that the destination does not own the slots yet.
  let reply = getReplyValue(await fixture.query(0, ...cancel));
  while (reply === 'TRY_AGAIN') reply = getReplyValue(await fixture.query(0, ...cancel));
  expect(reply).toBe('CANCELLED');
  await server.command('CONFIG', 'SET', 'maxmemory', '0');
  await fixture.sendMetadata(['0-16383', null]);
  expect(await get(0)).toBe('old');
  expect(await get(1)).toBe(movedTo(0));
  await pollUntil(async () => Number(getReplyValue(await server.command('DBSIZE'))) === 0);
});

test('stops a running cleanup before its slots migrate back', async () => {
  // A stalled server could otherwise execute the last deletions after the transfer has begun.
  const late = await RawClient.connect(fixture.redis[1]?.address ?? '');
  await late.command('CLIENT', 'SETNAME', 'um-copy-leftovers');
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  await expect(late.command('UNLINK', KEY)).rejects.toThrow();
  expect(await get(1)).toBe('old');
});

test('redirects a client that is blocked on a list to the new owner', async () => {
  const waiting = await fixture.connect(0);
  const reply = waiting.command('BLPOP', `{${KEY}}list`, '0');
  await pollUntil(async () =>
    /blocked_clients:1/.test(String(getReplyValue(await fixture.query(0, 'INFO')))),
  );
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  expect(getReplyValue(await reply)).toBe(movedTo(1));
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
});

test('restarts the transfer when the destination is flushed', async () => {
  const [from, to] = await Promise.all(
    fixture.redis.map(({ address }) => RawClient.connect(address)),
  );
  assert(from !== undefined && to !== undefined);
  const fill = `for i = 1, 30000 do redis.call('SET', '{${KEY}}' .. i, i) end`;
  await from.command('EVAL', fill, '0');
  const countAt = async (server: RawClient): Promise<number> =>
    Number(getReplyValue(await server.command('DBSIZE')));
  fixture.config = ['migration_bytes_per_second', '100000'];
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () => (await countAt(to)) > 1000);
  expect(await fixture.finished(1)).toEqual([]);
  // Keys in transit are not visible.
  expect(await fixture.query(1, 'KEYS', '*')).toEqual({ type: 'array', items: [] });
  expect(await fixture.query(1, 'RANDOMKEY')).toEqual({ type: 'null' });
  const page = await fixture.query(1, 'SCAN', '0');
  expect(page.type === 'array' && page.items[1]).toEqual({ type: 'array', items: [] });
  await to.command('FLUSHDB');
  fixture.config = [];
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  expect(await countAt(to)).toBe(30_001);
  // Neither are keys that await cleanup.
  expect(await countAt(from)).toBe(30_001);
  expect(await fixture.query(0, 'KEYS', '*')).toEqual({ type: 'array', items: [] });
});

test('continues a transfer from a server while an earlier migration is being cleaned up', async () => {
  await handOver();
  fixture.config = ['migration_paused', 'true'];
  const next = { range: '4096-8191', from: 0, to: 1, epoch: fixture.epoch + 1 };
  await fixture.sendMetadata(['0-4095', MOVE.range], [next]);
  await using source = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await pollUntil(async () => getReplyValue(await source.command('EXISTS', KEY)) === 0);
  expect(await fixture.progress(0)).toMatchObject({ state: 'paused', attempt: 1 });
});

test('stops forwarding writes when a migration is resumed right after its handover', async () => {
  await using source = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () => (await get(0)) === movedTo(1));
  for (const isPaused of ['true', 'false']) {
    fixture.config = ['migration_paused', isPaused];
    await fixture.sendMetadata(['0-8191', null], [MOVE], [0]);
  }
  // Simulates the expiry of the source's stale key.
  await source.command('DEL', KEY);
  await pollUntil(async () =>
    /connected_slaves:0/.test(String(getReplyValue(await source.command('INFO')))),
  );
  expect(await get(1)).toBe('old');
});
