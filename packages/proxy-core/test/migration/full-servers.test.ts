import { RawClient } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import {
  MigrationFixture,
  type PlannedMigration,
  pollUntil,
  getReplyValue,
} from './migration-fixture.ts';

// Migration must work on full servers, since that is when clusters are scaled out.

const MOVE: PlannedMigration = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
const KEY = 'key:3';
const KEYS = 20_000;

let fixture: MigrationFixture;
beforeEach(async () => {
  fixture = await MigrationFixture.start(2);
  await fixture.sendMetadata(['0-16383', null]);
  const fill = `for i = 1, ${KEYS} do redis.call('SET', 'key:' .. i, ARGV[1]) end`;
  await atServer(0, 'EVAL', fill, '0', 'v'.repeat(1000));
});
afterEach(() => fixture.stop());

async function atServer(index: number, ...args: string[]): Promise<unknown> {
  await using server = await RawClient.connect(fixture.redis[index]?.address ?? '');
  return getReplyValue(await server.command(...args));
}

async function servedBy(proxy: number): Promise<number> {
  const keys = await fixture.query(proxy, 'KEYS', '*');
  return keys.type === 'array' ? keys.items.length : Number.NaN;
}

const limit = (index: number, policy: string, bytes: string): Promise<unknown> =>
  atServer(index, 'CONFIG', 'SET', 'maxmemory-policy', policy, 'maxmemory', bytes);
const isFinished = async (): Promise<boolean> => (await fixture.finished(1)).length > 0;
const fetchProblem = async (): Promise<string> => (await fixture.progress(0)).problem;

test('migrates slots off a server that is out of memory and frees its memory', async () => {
  await limit(0, 'noeviction', '18mb');
  expect(getReplyValue(await fixture.query(0, 'SET', 'b', 'more'))).toMatch(/^OOM/);
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(isFinished);
  await fixture.sendMetadata(['0-8191', '8192-16383']);
  const moved = Number(await atServer(1, 'DBSIZE'));
  await expect.poll(() => atServer(0, 'DBSIZE')).toBe(KEYS - moved);
  expect(getReplyValue(await fixture.query(1, 'STRLEN', KEY))).toBe(1000);
  await expect
    .poll(async () => getReplyValue(await fixture.query(0, 'SET', 'b', 'more')))
    .toBe('OK');
});

test('serves the slots from a restarted source while the destination is full', async () => {
  fixture.config = ['migration_paused', 'true'];
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () => (await fixture.progress(0)).sourceKeys > 0);
  await limit(1, 'noeviction', '1');
  await fixture.restart(0);
  await fixture.sendMetadata(['0-8191', null], [MOVE], [0]);
  expect(getReplyValue(await fixture.query(0, 'STRLEN', KEY))).toBe(1000);
});

test('reports a destination that is full before the transfer starts, until it has memory', async () => {
  // The pause keeps the migration from finishing.
  fixture.config = ['migration_paused', 'true'];
  await limit(1, 'noeviction', '1');
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () => (await fetchProblem()).includes('OOM'));
  expect(await fixture.progress(0)).toMatchObject({ sourceKeys: 0 });
  await limit(1, 'noeviction', '0');
  await pollUntil(async () => (await fetchProblem()) === '');
  fixture.config = [];
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(isFinished);
});

test('deletes a transfer that filled the destination and waits for more memory before retrying', async () => {
  await limit(1, 'noeviction', '8mb');
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () => (await fetchProblem()).includes('OOM'));
  await expect.poll(() => atServer(1, 'DBSIZE')).toBe(0);
  expect(await fixture.progress(0)).toMatchObject({ state: 'preparing', attempt: 2 });
  expect(await fetchProblem()).toContain('OOM');
  await limit(1, 'noeviction', '30mb');
  await pollUntil(isFinished);
  expect(await fixture.progress(0)).toMatchObject({ attempt: 2 });
});

test.each(['allkeys-lru', 'allkeys-random'])(
  'migrates slots between caches that evict the migration records (%s)',
  async (policy) => {
    await limit(0, policy, '18mb');
    await limit(1, policy, '6mb');
    await fixture.sendMetadata(['0-8191', null], [MOVE]);
    await pollUntil(isFinished);
    expect(await fixture.progress(0)).toMatchObject({ attempt: 1 });
    expect(await atServer(1, 'INFO', 'stats')).toMatch(/evicted_keys:[1-9]/);
    // Delete the source's record explicitly, since eviction is random.
    await atServer(
      0,
      'EVAL',
      "redis.call('SELECT', 15) redis.call('DEL', 'undermoon:migrations')",
      '0',
    );
    await fixture.sendMetadata(['0-8191', '8192-16383']);
    const served = await servedBy(0);
    expect(served).toBeLessThan(0.6 * KEYS);
    await expect.poll(() => atServer(0, 'DBSIZE')).toBeLessThanOrEqual(served);
  },
);

test('does not hand over slots to a cache that was flushed during the transfer', async () => {
  await limit(0, 'allkeys-lru', '1gb');
  await limit(1, 'allkeys-lru', '4mb');
  fixture.config = ['migration_bytes_per_second', '5000000'];
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(async () =>
    /evicted_keys:[1-9]/.test(String(await atServer(1, 'INFO', 'stats'))),
  );
  await limit(1, 'allkeys-lru', '1gb');
  await atServer(1, 'FLUSHDB');
  fixture.config = [];
  await fixture.sendMetadata(['0-8191', null], [MOVE]);
  await pollUntil(isFinished);
  expect((await servedBy(0)) + (await servedBy(1))).toBe(KEYS);
});
