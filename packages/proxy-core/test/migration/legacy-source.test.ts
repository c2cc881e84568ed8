import { EventEmitter, once } from 'node:events';
import { type LegacyProxy, type LegacyProxyOptions, RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { getReplyValue } from './migration-fixture.ts';
import { KEY_COUNT, MOVE, never, LegacyMigration } from './legacy-migration.ts';

// Slot migration from a test double of an undermoon 0.6 proxy.

const STANDALONE = { standaloneAddress: '127.0.0.1:0' };

/** Starts a migration in which the source has switched ownership. By default its scan transfers no keys. */
async function startSwitched(
  options?: LegacyProxyOptions,
): Promise<{ migration: LegacyMigration; source: LegacyProxy }> {
  const migration = await LegacyMigration.start(STANDALONE);
  const source = await migration.fixture.restartAsLegacy(0, options ?? { beforePage: never });
  await migration.rest();
  await migration.move();
  await expect.poll(() => source.states(), { timeout: 20_000 }).toEqual(['SCANNING']);
  return { migration, source };
}

function keyCounts(migration: LegacyMigration): Promise<unknown[]> {
  return Promise.all([0, 1].map((index) => migration.server(index, 'DBSIZE')));
}

test('migrates slots under write load with two event loops', async () => {
  const migration = await LegacyMigration.start({ ...STANDALONE, threads: 2 });
  await migration.fixture.restartAsLegacy(0, { scanCount: 1, scanIntervalUs: 1000 });
  await migration.rest();
  await migration.underLoad(1, async () => {
    await migration.move();
    await migration.waitUntilFinished(0);
    await migration.waitUntilFinished(1);
    await migration.waitForStatus(1, /phase=handed-over keys=[1-9]\d* legacy=source$/);
    await migration.commit();
  });
  expect(await keyCounts(migration)).toEqual([0, KEY_COUNT]);
});

test('finds all keys of every kind of command and preserves command order', async () => {
  const { migration } = await startSwitched();
  await migration.server(0, 'RPUSH', '{a}list', 'x');
  await migration.server(0, 'SET', 'key:3', 'far');
  const client = await RawClient.connect(migration.fixture.proxies[1]?.standaloneAddress ?? '');
  const steps: [string, unknown][] = [
    ['UNLINK {a}1 {a}2', 2],
    ['SETNX {a}1 new', 1],
    ['RENAMENX {a}3 {a}4', 0],
    ['EXISTS {a}5 key:3 {b}1', 2],
    ['BLMOVE {a}list {a}other LEFT LEFT 0', 'x'],
    [`EVAL "return redis.call('GET', KEYS[2])" 2 {a}6 {a}7`, '7'],
    [`EVAL "return redis.call('GET', '{a}8')" 1 {a}6`, expect.stringMatching(/^TRYAGAIN/)],
    ['WATCH {a}9', 'OK'],
    ['MULTI', 'OK'],
    ['INCR {a}9', 'QUEUED'],
    ['INCR {a}10', 'QUEUED'],
    ['EXEC', null],
    ['GET {a}10', '11'],
  ];
  await client.send(steps.map(([line]) => `${line}\r\n`).join(''));
  expect((await client.replies(steps.length)).map(getReplyValue)).toEqual(
    steps.map(([, reply]) => reply),
  );
  expect(await migration.proxy(1, 'EVAL', "return redis.call('GET', '{a}8')", '0')).toMatch(
    /non local key/,
  );
  expect(await migration.proxy(1, 'FLUSHALL')).toMatch(/^TRYAGAIN/);
});

test('keeps a key deleted after the scan has read it, even if the connection breaks meanwhile', async () => {
  const events = new EventEmitter();
  const [read, released] = [once(events, 'read'), once(events, 'released')];
  const beforeRestore = async (): Promise<void> => {
    events.emit('read');
    await released;
  };
  const { migration } = await startSwitched({ scanCount: 1000, beforeRestore });
  await read;
  const client = await migration.fixture.connect(1);
  await client.command('STRLEN', '{a}none');
  await client.send('PING\r\nGETDEL {a}1\r\n');
  await client.reply();
  const [, id = ''] =
    /^id=(\d+) .*cmd=strlen/m.exec(String(await migration.server(1, 'CLIENT', 'LIST'))) ?? [];
  expect(await migration.server(1, 'CLIENT', 'KILL', 'ID', id)).toBe(1);
  events.emit('released');
  expect(getReplyValue(await client.reply())).toBe('1');
  await migration.waitUntilFinished(1);
  expect(await keyCounts(migration)).toEqual([0, KEY_COUNT - 1]);
});

test('pulls the keys that remain after the source times out before reporting completion', async () => {
  const { migration, source } = await startSwitched();
  const key = Buffer.from('{a}\xff\r\n\0', 'latin1');
  await migration.server(0, 'SET', key, 'x', 'EX', '1000');
  await migration.server(1, 'CONFIG', 'SET', 'maxmemory', '1');
  source.expire();
  await migration.waitForStatus(1, /phase=collecting .*OOM/);
  expect(await migration.fixture.finished(0)).toEqual([]);
  await migration.server(1, 'CONFIG', 'SET', 'maxmemory', '0');
  await migration.waitUntilFinished(0);
  expect(await keyCounts(migration)).toEqual([0, KEY_COUNT + 1]);
  expect(await migration.server(1, 'TTL', key)).toBeGreaterThan(900);
});

test('completes when the destination restarts and the source is then upgraded', async () => {
  const { migration } = await startSwitched();
  for (const index of [1, 0]) {
    await migration.fixture.restart(index);
    await migration.move([index]);
    expect(await migration.proxy(1, 'GETDEL', `{a}1${index}`)).toBe(`1${index}`);
    expect(await migration.proxy(0, 'GET', '{a}1')).toMatch(/^MOVED/);
  }
  await migration.waitUntilFinished(1);
  expect(await keyCounts(migration)).toEqual([0, KEY_COUNT - 2]);
});

test('does not trust a source that lost its metadata or return the slots to it', async () => {
  const { migration } = await startSwitched();
  const client = await migration.fixture.connect(1);
  await client.command('INCR', '{a}1');
  await migration.fixture.restartAsLegacy(0);
  await client.send('DEL {a}2\r\nMULTI\r\nINCR {a}1\r\nDEL {a}3\r\nEXEC\r\nGET {a}1\r\n');
  const replies = (await client.replies(6)).map(
    (reply) => String(getReplyValue(reply)).split(' ')[0],
  );
  expect(replies).toEqual(['TRYAGAIN', 'OK', 'QUEUED', 'QUEUED', 'EXECABORT', '2']);
  await migration.waitForStatus(1, /MIGRATION_TASK_NOT_FOUND/);
  await migration.move([0]);
  await migration.waitUntilFinished(1);
  expect(await migration.proxy(1, 'GET', '{a}1')).toBe('2');
  expect(await keyCounts(migration)).toEqual([0, KEY_COUNT]);
});

test('resumes the migration on a destination that replaces a 0.6 proxy', async () => {
  const migration = await LegacyMigration.start();
  const source = await migration.fixture.restartAsLegacy(0, { beforePage: never });
  await migration.fixture.restartAsLegacy(1);
  await migration.rest();
  await migration.move();
  await expect.poll(() => source.states(), { timeout: 20_000 }).toEqual(['SCANNING']);
  await migration.proxy(1, 'INCR', '{a}1');
  await migration.fixture.restart(1);
  await migration.move([1]);
  await migration.waitForStatus(1, /phase=arriving/);
  expect(await migration.proxy(1, 'EXISTS', '{a}1', '{a}2')).toBe(2);
});

test('deletes only keys that the record accounts for, and does not finish while the source still serves', async () => {
  const migration = await LegacyMigration.start();
  const source = await migration.fixture.restartAsLegacy(0);
  await migration.rest();
  await migration.server(1, 'SET', '{a}1', 'stale');
  await migration.move();
  await migration.waitForStatus(1, /may have the only copy of keys/);
  source.expire();
  await migration.waitForStatus(1, /restart its proxy/);
  expect(await migration.proxy(0, 'GET', '{a}1')).toBe('1');
  await migration.record(1, 'SET', `handed-over - - ${MOVE.range}`);
  await migration.fixture.restartAsLegacy(0);
  await migration.move([0]);
  await migration.waitUntilFinished(1);
  expect(await migration.proxy(1, 'GET', '{a}1')).toBe('1');
});

test('keeps unaccounted keys and finishes when an administrator sends PRESWITCH', async () => {
  const migration = await LegacyMigration.start();
  await migration.fixture.restartAsLegacy(0);
  await migration.rest();
  await migration.server(1, 'SET', '{a}only', '1');
  await migration.move();
  await migration.waitForStatus(1, /may have the only copy of keys/);
  const task = [
    'test',
    'MIGRATING',
    '1',
    MOVE.range,
    ...migration.fixture.buildMigrationArgs(MOVE),
  ];
  expect(await migration.proxy(1, 'UMCTL', 'PRESWITCH', 'mgr-0.2', ...task)).toBe('OK');
  await migration.waitUntilFinished(1);
  expect(await keyCounts(migration)).toEqual([0, KEY_COUNT + 1]);
});

test('deletes no migrated key when both sides of a running 0.6 migration are upgraded at once', async () => {
  const migration = await LegacyMigration.start();
  await migration.server(0, 'DEL', '{a}1');
  await migration.server(1, 'SET', '{a}1', 'moved');
  await migration.rest();
  for (const index of [0, 1]) await migration.fixture.restart(index);
  await migration.move();
  await migration.waitForStatus(1, /may have the only copy of keys/);
  await migration.waitForStatus(0, /phase=resolving/);
  const task = [
    'test',
    'MIGRATING',
    '1',
    MOVE.range,
    ...migration.fixture.buildMigrationArgs(MOVE),
  ];
  expect(await migration.proxy(1, 'UMCTL', 'PRESWITCH', 'mgr-0.2', ...task)).toBe('OK');
  await migration.waitUntilFinished(1);
  expect(await keyCounts(migration)).toEqual([0, KEY_COUNT]);
  expect(await migration.proxy(1, 'GET', '{a}1')).toBe('moved');
});
