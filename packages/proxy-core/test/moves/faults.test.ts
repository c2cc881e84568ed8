import assert from 'node:assert/strict';
import { keySlotOf } from '@undermoon/slots';
import { RawClient } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { MoveFixture, type PlannedMove, until, valueOf } from './move-fixture.ts';

// What either end knows is gone when its process is: the servers remember.

const MOVE: PlannedMove = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
const KEY = 'key:3';
const SLOT = keySlotOf(KEY);
assert(SLOT > 8191);

let fixture: MoveFixture;
beforeEach(async () => {
  fixture = await MoveFixture.start(2);
  await fixture.tell(['0-16383', null]);
  await fixture.ask(0, 'SET', KEY, 'old');
});
afterEach(() => fixture.stop());

async function get(proxy: number): Promise<unknown> {
  return valueOf(await fixture.ask(proxy, 'GET', KEY));
}

function movedTo(proxy: number): string {
  return `MOVED ${SLOT} ${fixture.proxies[proxy]?.address}`;
}

/** The destination has the slots, and a newer value; the broker does not know of it. */
async function moveAway(): Promise<void> {
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(async () => (await fixture.finished(1)).length > 0);
  expect(await get(0)).toBe(movedTo(1));
  await fixture.ask(1, 'SET', KEY, 'new');
}

test.each([
  ['the source', [0]],
  ['the destination', [1]],
  ['both proxies', [0, 1]],
  ['both proxies, the destination first,', [1, 0]],
])('%s, started again after the hand-over, know who owns the slots', async (_, restarted) => {
  await moveAway();
  for (const index of restarted) await fixture.restart(index);
  await fixture.tell(['0-8191', null], [MOVE], restarted);
  expect(await get(1)).toBe('new');
  expect(await get(0)).toBe(movedTo(1));
  await until(async () => (await fixture.finished(1)).length > 0);
});

test('both ends show the new owner before the broker knows of it', async () => {
  await moveAway();
  for (const index of [0, 1]) {
    const reply = await fixture.ask(index, 'CLUSTER', 'SLOTS');
    const ranges = reply.type === 'array' ? reply.items : [];
    const last = ranges.map((range) => (range.type === 'array' ? range.items : [])).at(-1) ?? [];
    const [start, end, owner] = last;
    const port = owner?.type === 'array' ? owner.items[1] : undefined;
    expect([start, end, port].map((value) => value && valueOf(value))).toEqual([
      8192,
      16383,
      Number(fixture.proxies[1]?.address.split(':')[1]),
    ]);
  }
});

test('a plan that was made anew after the hand-over changes nothing', async () => {
  await moveAway();
  await fixture.tell(['0-8191', null], [{ ...MOVE, epoch: 9 }]);
  expect(await get(1)).toBe('new');
  expect(await get(0)).toBe(movedTo(1));
  expect(await fixture.finished(1)).toEqual([expect.stringContaining(' 9 ')]);
});

test('a source that does not know lets clients wait until the destination has said it', async () => {
  await moveAway();
  await fixture.restart(0);
  await fixture.restart(1);
  await fixture.tell(['0-8191', null], [MOVE], [0]);
  const waiting = get(0);
  const isAnswered = await Promise.race([waiting.then(() => true), fixture.ask(0, 'PING')]);
  expect(isAnswered).not.toBe(true);
  await fixture.tell(['0-8191', null], [MOVE], [1]);
  expect(await waiting).toBe(movedTo(1));
});

test('a destination that lost its memory leaves the slots to the source', async () => {
  await moveAway();
  // As after a failover to a replica that had not heard of it.
  const server = await RawClient.connect(fixture.redis[1]?.address ?? '');
  await server.command('FLUSHALL');
  await fixture.restart(1);
  await fixture.tell(['0-8191', null], [{ ...MOVE, epoch: 9 }]);
  await until(async () => (await fixture.finished(1)).length > 0);
  expect(await get(1)).toBe('old');
  expect(await get(0)).toBe(movedTo(1));
});

test('a source that was started again in the middle begins anew', async () => {
  // Its server answers, but takes no writes.
  const server = await RawClient.connect(fixture.redis[1]?.address ?? '');
  await server.command('CONFIG', 'SET', 'maxmemory', '1');
  await fixture.tell(['0-8191', null], [MOVE]);
  expect(await get(0)).toBe('old');
  await fixture.restart(0);
  await fixture.tell(['0-8191', null], [MOVE], [0]);
  expect(await get(0)).toBe('old');
  expect(await fixture.finished(1)).toEqual([]);
  await server.command('CONFIG', 'SET', 'maxmemory', '0');
  await until(async () => (await fixture.finished(1)).length > 0);
  expect(await get(1)).toBe('old');
});

test('a move that was cancelled leaves nothing at the destination', async () => {
  const server = await RawClient.connect(fixture.redis[1]?.address ?? '');
  await server.command('CONFIG', 'SET', 'maxmemory', '1');
  await fixture.tell(['0-8191', null], [MOVE]);
  const ends = fixture.metaOf(MOVE);
  const cancel = ['UMCTL', 'CANCELMGR', 'test', 'MIGRATING', '1', MOVE.range, ...ends];
  // The source tells it once it has asked the destination whether the slots are there already.
  let answer = valueOf(await fixture.ask(0, ...cancel));
  while (answer === 'TRY_AGAIN') answer = valueOf(await fixture.ask(0, ...cancel));
  expect(answer).toBe('CANCELLED');
  await server.command('CONFIG', 'SET', 'maxmemory', '0');
  await fixture.tell(['0-16383', null]);
  expect(await get(0)).toBe('old');
  expect(await get(1)).toBe(movedTo(0));
  await until(async () => Number(valueOf(await server.command('DBSIZE'))) === 0);
});

test('whoever still deletes what is left of slots is stopped before they come back', async () => {
  // A server that hangs may execute the last deletions when the copy has begun.
  const late = await RawClient.connect(fixture.redis[1]?.address ?? '');
  await late.command('CLIENT', 'SETNAME', 'um-copy-leftovers');
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(async () => (await fixture.finished(1)).length > 0);
  await expect(late.command('UNLINK', KEY)).rejects.toThrow();
  expect(await get(1)).toBe('old');
});

test('a client that waits for a list is sent to its new place', async () => {
  const waiting = await fixture.connect(0);
  const reply = waiting.command('BLPOP', `{${KEY}}list`, '0');
  await until(async () => /blocked_clients:1/.test(String(valueOf(await fixture.ask(0, 'INFO')))));
  await fixture.tell(['0-8191', null], [MOVE]);
  expect(valueOf(await reply)).toBe(movedTo(1));
  await until(async () => (await fixture.finished(1)).length > 0);
});

test('a destination that is emptied during the copy gets everything once more', async () => {
  const [from, to] = await Promise.all(
    fixture.redis.map(({ address }) => RawClient.connect(address)),
  );
  assert(from !== undefined && to !== undefined);
  const fill = `for i = 1, 30000 do redis.call('SET', '{${KEY}}' .. i, i) end`;
  await from.command('EVAL', fill, '0');
  const countAt = async (server: RawClient): Promise<number> =>
    Number(valueOf(await server.command('DBSIZE')));
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(async () => (await countAt(to)) > 1000);
  expect(await fixture.finished(1)).toEqual([]);
  // Nobody sees what is only on its way.
  expect(await fixture.ask(1, 'KEYS', '*')).toEqual({ type: 'array', items: [] });
  expect(await fixture.ask(1, 'RANDOMKEY')).toEqual({ type: 'null' });
  const page = await fixture.ask(1, 'SCAN', '0');
  expect(page.type === 'array' && page.items[1]).toEqual({ type: 'array', items: [] });
  await to.command('FLUSHDB');
  await until(async () => (await fixture.finished(1)).length > 0);
  expect(await countAt(to)).toBe(30_001);
  // Nor what is left behind.
  expect(await countAt(from)).toBe(30_001);
  expect(await fixture.ask(0, 'KEYS', '*')).toEqual({ type: 'array', items: [] });
});

test('a copy out of a server goes on while what an earlier move has left there is deleted', async () => {
  await moveAway();
  fixture.config = ['migration_paused', 'true'];
  const next = { range: '4096-8191', from: 0, to: 1, epoch: fixture.epoch + 1 };
  await fixture.tell(['0-4095', MOVE.range], [next]);
  await using source = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await until(async () => valueOf(await source.command('EXISTS', KEY)) === 0);
  expect(valueOf(await fixture.ask(0, 'UMCTL', 'MOVES'))).toContain('phase=paused attempt=1 ');
});

test('a move that is resumed right after its hand-over passes nothing on any more', async () => {
  await using source = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(async () => (await get(0)) === movedTo(1));
  for (const isPaused of ['true', 'false']) {
    fixture.config = ['migration_paused', isPaused];
    await fixture.tell(['0-8191', null], [MOVE], [0]);
  }
  // As when the old key expires.
  await source.command('DEL', KEY);
  await until(async () => /connected_slaves:0/.test(String(valueOf(await source.command('INFO')))));
  expect(await get(1)).toBe('old');
});
