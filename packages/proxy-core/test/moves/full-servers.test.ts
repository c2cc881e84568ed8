import { RawClient } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { MoveFixture, type PlannedMove, until, valueOf } from './move-fixture.ts';

// Clusters are scaled when their memory runs out.

const MOVE: PlannedMove = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
const KEY = 'key:3';
const KEYS = 20_000;

let fixture: MoveFixture;
beforeEach(async () => {
  fixture = await MoveFixture.start(2);
  await fixture.tell(['0-16383', null]);
  const fill = `for i = 1, ${KEYS} do redis.call('SET', 'key:' .. i, ARGV[1]) end`;
  await atServer(0, 'EVAL', fill, '0', 'v'.repeat(1000));
});
afterEach(() => fixture.stop());

async function atServer(index: number, ...words: string[]): Promise<unknown> {
  await using server = await RawClient.connect(fixture.redis[index]?.address ?? '');
  return valueOf(await server.command(...words));
}

async function servedBy(proxy: number): Promise<number> {
  const keys = await fixture.ask(proxy, 'KEYS', '*');
  return keys.type === 'array' ? keys.items.length : Number.NaN;
}

const limit = (index: number, policy: string, bytes: string): Promise<unknown> =>
  atServer(index, 'CONFIG', 'SET', 'maxmemory-policy', policy, 'maxmemory', bytes);
const isFinished = async (): Promise<boolean> => (await fixture.finished(1)).length > 0;
const moves = async (): Promise<string> => String(valueOf(await fixture.ask(0, 'UMCTL', 'MOVES')));

test('slots leave a server that refuses writes, which then has room again', async () => {
  await limit(0, 'noeviction', '18mb');
  expect(valueOf(await fixture.ask(0, 'SET', 'b', 'more'))).toMatch(/^OOM/);
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(isFinished);
  await fixture.tell(['0-8191', '8192-16383']);
  const moved = Number(await atServer(1, 'DBSIZE'));
  await expect.poll(() => atServer(0, 'DBSIZE')).toBe(KEYS - moved);
  expect(valueOf(await fixture.ask(1, 'STRLEN', KEY))).toBe(1000);
  await expect.poll(async () => valueOf(await fixture.ask(0, 'SET', 'b', 'more'))).toBe('OK');
});

test('a source that is started again serves its slots while the destination is full', async () => {
  fixture.config = ['migration_paused', 'true'];
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(async () => /total=[1-9]/.test(await moves()));
  await limit(1, 'noeviction', '1');
  await fixture.restart(0);
  await fixture.tell(['0-8191', null], [MOVE], [0]);
  expect(valueOf(await fixture.ask(0, 'STRLEN', KEY))).toBe(1000);
});

test('a copy that has filled the destination is deleted, and the next one waits for more room', async () => {
  await limit(1, 'noeviction', '8mb');
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(async () => /problem=.*OOM/.test(await moves()));
  await expect.poll(() => atServer(1, 'DBSIZE')).toBe(0);
  expect(await moves()).toMatch(/phase=preparing attempt=2 .*problem=.*OOM/);
  await limit(1, 'noeviction', '30mb');
  await until(isFinished);
  expect(await moves()).toContain('attempt=2 ');
});

test.each(['allkeys-lru', 'allkeys-random'])(
  'slots move between caches that evict the records of the move (%s)',
  async (policy) => {
    await limit(0, policy, '18mb');
    await limit(1, policy, '6mb');
    await fixture.tell(['0-8191', null], [MOVE]);
    await until(isFinished);
    expect(await moves()).toContain('attempt=1 ');
    expect(await atServer(1, 'INFO', 'stats')).toMatch(/evicted_keys:[1-9]/);
    // Whether the source has evicted its own by now is left to chance.
    await atServer(0, 'EVAL', "redis.call('SELECT', 1) redis.call('DEL', 'undermoon:moves')", '0');
    await fixture.tell(['0-8191', '8192-16383']);
    const served = await servedBy(0);
    expect(served).toBeLessThan(0.6 * KEYS);
    await expect.poll(() => atServer(0, 'DBSIZE')).toBeLessThanOrEqual(served);
  },
);

test('a cache that is emptied during the copy does not take the slots with that', async () => {
  await limit(0, 'allkeys-lru', '1gb');
  await limit(1, 'allkeys-lru', '4mb');
  fixture.config = ['migration_bytes_per_second', '5000000'];
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(async () => /evicted_keys:[1-9]/.test(String(await atServer(1, 'INFO', 'stats'))));
  await limit(1, 'allkeys-lru', '1gb');
  await atServer(1, 'FLUSHDB');
  fixture.config = [];
  await fixture.tell(['0-8191', null], [MOVE]);
  await until(isFinished);
  expect((await servedBy(0)) + (await servedBy(1))).toBe(KEYS);
});
