import { startLegacyProxy } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { pollUntil } from './migration-fixture.ts';
import { KEY_COUNT, MOVE, never, LegacyMigration } from './legacy-migration.ts';

// Slot migration to a test double of an undermoon 0.6 proxy.

async function start(): Promise<LegacyMigration> {
  const migration = await LegacyMigration.start({ standaloneAddress: '127.0.0.1:0' });
  await migration.fixture.restartAsLegacy(1);
  await migration.rest();
  return migration;
}

async function handOver(): Promise<LegacyMigration> {
  const migration = await start();
  await migration.move();
  await migration.waitUntilFinished(0);
  expect(await migration.proxy(0, 'SET', '{a}1', 'new')).toBe('OK');
  return migration;
}

test('migrates slots under write load and clears the record', async () => {
  const migration = await start();
  await migration.underLoad(0, async () => {
    await migration.move();
    await migration.waitUntilFinished(0);
    await migration.waitForStatus(0, /phase=handed-over .* legacy=destination$/);
    await migration.commit([1, 0]);
    await pollUntil(async () => (await migration.record(1, 'GET')) === '');
  });
  expect(await migration.server(1, 'DBSIZE')).toBe(KEY_COUNT);
});

test('serves from the destination server until its proxy has seen the commit', async () => {
  const migration = await handOver();
  await migration.server(1, 'SET', '{b}theirs', '1');
  expect(await migration.proxy(0, 'DBSIZE')).toBe(KEY_COUNT);
  expect(await migration.proxy(0, 'FLUSHALL')).toMatch(/^TRYAGAIN/);
  await migration.commit([0]);
  expect(await migration.proxy(1, 'GET', '{a}1')).toMatch(/^MOVED/);
  expect(await migration.proxy(0, 'GET', '{a}1')).toBe('new');
  await migration.commit([1]);
  expect(await migration.proxy(1, 'GET', '{a}1')).toBe('new');
  await pollUntil(async () => String(await migration.proxy(0, 'GET', '{a}1')).startsWith('MOVED'));
});

test('completes when the source restarts and the destination is upgraded after the handover', async () => {
  const migration = await handOver();
  for (const index of [0, 1]) {
    await migration.fixture.restart(index);
    await migration.move([index]);
    expect(await migration.proxy(index, 'GET', '{a}1')).toBe('new');
    await migration.waitUntilFinished(index);
  }
});

test('transfers the slots again if the destination loses them after the handover', async () => {
  const migration = await handOver();
  await migration.server(1, 'FLUSHALL');
  await migration.waitForStatus(0, /phase=handed-over attempt=2/);
  expect(await migration.server(1, 'DBSIZE')).toBe(KEY_COUNT);
});

test('ignores a record entry from an earlier migration', async () => {
  const migration = await start();
  await migration.record(1, 'SET', `taken - - ${MOVE.range}`);
  await migration.move();
  await migration.waitUntilFinished(0);
  expect(await migration.server(1, 'DBSIZE')).toBe(KEY_COUNT);
});

test('waits when the source cannot tell which migration an entry belongs to', async () => {
  const migration = await start();
  await migration.record(1, 'SET', `taken - - ${MOVE.range}`);
  await migration.fixture.restart(0);
  await migration.move();
  await migration.waitForStatus(0, /phase=resolving .* from this migration or an earlier one/);
  expect(await migration.fixture.finished(0)).toEqual([]);
});

test('does not delete keys that the record does not account for', async () => {
  const migration = await start();
  await migration.server(1, 'SET', '{a}only', '1');
  await migration.move();
  await migration.waitForStatus(0, /may have the only copy of keys/);
  expect(await migration.server(1, 'DEL', '{a}only')).toBe(1);
  await migration.waitUntilFinished(0);
});

test('leaves nothing on the destination after a cancellation', async () => {
  const migration = await start();
  migration.fixture.config = ['migration_paused', 'true'];
  await migration.move();
  await pollUntil(async () => {
    await migration.proxy(0, 'SET', '{a}1', 'new');
    return (await migration.server(1, 'GET', '{a}1')) === 'new';
  });
  await migration.rest();
  await pollUntil(async () => (await migration.record(1, 'GET')) === '');
  expect(await migration.server(1, 'DBSIZE')).toBe(0);
});

test('transfers nothing while a 0.6 proxy would take over from the source', async () => {
  const migration = await start();
  const partner = await startLegacyProxy();
  onTestFinished(() => partner.destroy());
  await migration.move([0]);
  const roles = [
    'master',
    'test',
    migration.fixture.redis[0]?.address ?? '',
    '1',
    '127.0.0.1:1',
    partner.address,
  ];
  await migration.proxy(0, 'UMCTL', 'SETREPL', `${++migration.fixture.epoch}`, 'NOFLAG', ...roles);
  await migration.move([1]);
  await migration.waitForStatus(0, /must be upgraded first/);
  expect(await migration.server(1, 'DBSIZE')).toBe(0);
});

test("does not let two sources abort each other's transfers", async () => {
  const migration = await LegacyMigration.start({}, 3);
  const { fixture } = migration;
  await fixture.restartAsLegacy(1);
  await fixture.sendMetadata([MOVE.range, null, '0-8191']);
  const moves = [MOVE, { ...MOVE, range: '0-8191', from: 2 }];
  fixture.config = ['migration_paused', 'true'];
  await fixture.sendMetadata([], moves, [1, 0]);
  await pollUntil(async () => {
    await migration.proxy(0, 'SET', '{a}1', 'new');
    return (await migration.server(1, 'GET', '{a}1')) === 'new';
  });
  fixture.config = [];
  for (const index of [2, 0]) {
    await fixture.sendMetadata([], moves, [index]);
    await migration.waitUntilFinished(index);
  }
  expect(await migration.proxy(0, 'UMCTL', 'MIGRATIONS')).toContain('attempt=1 ');
});

test('completes a migration begun by two 0.6 proxies when both are upgraded, source first', async () => {
  const migration = await start();
  const source = await migration.fixture.restartAsLegacy(0, { beforePage: never });
  await migration.move();
  await expect.poll(() => source.states(), { timeout: 20_000 }).toEqual(['SCANNING']);
  expect(await migration.proxy(1, 'INCR', '{a}1')).toBe(2);
  await migration.fixture.restart(0);
  await migration.move([0]);
  expect(await migration.proxy(0, 'GET', '{a}1')).toMatch(/^MOVED/);
  await migration.waitForStatus(0, /upgrade \S+ to finish it/);
  expect(await migration.fixture.finished(0)).toEqual([]);
  await migration.fixture.restart(1);
  await migration.move([1]);
  await migration.waitUntilFinished(1);
  expect(await migration.proxy(1, 'GET', '{a}1')).toBe('2');
  expect(await migration.server(1, 'DBSIZE')).toBe(KEY_COUNT);
});
