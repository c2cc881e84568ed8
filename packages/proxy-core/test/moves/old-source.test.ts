import { EventEmitter, once } from 'node:events';
import { type OldProxy, type OldProxyOptions, RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { valueOf } from './move-fixture.ts';
import { KEY_COUNT, MOVE, never, OldField } from './old-field.ts';

// Slots come from a stand-in for a proxy of undermoon 0.6.

const PLAIN = { plainAddress: '127.0.0.1:0' };

/** The source has handed the slots over. Without options its scan moves nothing. */
async function switched(options?: OldProxyOptions): Promise<{ field: OldField; source: OldProxy }> {
  const field = await OldField.start(PLAIN);
  const source = await field.fixture.restartOld(0, options ?? { beforePage: never });
  await field.rest();
  await field.move();
  await expect.poll(() => source.states(), { timeout: 20_000 }).toEqual(['SCANNING']);
  return { field, source };
}

function keyCounts(field: OldField): Promise<unknown[]> {
  return Promise.all([0, 1].map((index) => field.server(index, 'DBSIZE')));
}

test('slots move under writes, with two event loops', async () => {
  const field = await OldField.start({ ...PLAIN, threads: 2 });
  await field.fixture.restartOld(0, { scanCount: 1, scanIntervalUs: 1000 });
  await field.rest();
  await field.underLoad(1, async () => {
    await field.move();
    await field.untilFinished(0);
    await field.untilFinished(1);
    await field.untilSaid(1, /phase=given keys=[1-9]\d* old=source$/);
    await field.commit();
  });
  expect(await keyCounts(field)).toEqual([0, KEY_COUNT]);
});

test('commands of every kind find all of their keys, in their order', async () => {
  const { field } = await switched();
  await field.server(0, 'RPUSH', '{a}list', 'x');
  await field.server(0, 'SET', 'key:3', 'far');
  const client = await RawClient.connect(field.fixture.proxies[1]?.plainAddress ?? '');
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
  expect((await client.replies(steps.length)).map(valueOf)).toEqual(
    steps.map(([, reply]) => reply),
  );
  expect(await field.proxy(1, 'EVAL', "return redis.call('GET', '{a}8')", '0')).toMatch(
    /non local key/,
  );
  expect(await field.proxy(1, 'FLUSHALL')).toMatch(/^TRYAGAIN/);
});

test('a key that the scan has read stays deleted, also if the connection breaks while the command waits', async () => {
  const events = new EventEmitter();
  const [read, released] = [once(events, 'read'), once(events, 'released')];
  const beforeRestore = async (): Promise<void> => {
    events.emit('read');
    await released;
  };
  const { field } = await switched({ scanCount: 1000, beforeRestore });
  await read;
  const client = await field.fixture.connect(1);
  await client.command('STRLEN', '{a}none');
  await client.send('PING\r\nGETDEL {a}1\r\n');
  await client.reply();
  const [, id = ''] =
    /^id=(\d+) .*cmd=strlen/m.exec(String(await field.server(1, 'CLIENT', 'LIST'))) ?? [];
  expect(await field.server(1, 'CLIENT', 'KILL', 'ID', id)).toBe(1);
  events.emit('released');
  expect(valueOf(await client.reply())).toBe('1');
  await field.untilFinished(1);
  expect(await keyCounts(field)).toEqual([0, KEY_COUNT - 1]);
});

test('keys that are left when the time of the source is over are collected before anybody reports the move', async () => {
  const { field, source } = await switched();
  const key = Buffer.from('{a}\xff\r\n\0', 'latin1');
  await field.server(0, 'SET', key, 'x', 'EX', '1000');
  await field.server(1, 'CONFIG', 'SET', 'maxmemory', '1');
  source.expire();
  await field.untilSaid(1, /phase=collecting .*OOM/);
  expect(await field.fixture.finished(0)).toEqual([]);
  await field.server(1, 'CONFIG', 'SET', 'maxmemory', '0');
  await field.untilFinished(0);
  expect(await keyCounts(field)).toEqual([0, KEY_COUNT + 1]);
  expect(await field.server(1, 'TTL', key)).toBeGreaterThan(900);
});

test('the destination is started again, and then the source is replaced', async () => {
  const { field } = await switched();
  for (const index of [1, 0]) {
    await field.fixture.restart(index);
    await field.move([index]);
    expect(await field.proxy(1, 'GETDEL', `{a}1${index}`)).toBe(`1${index}`);
    expect(await field.proxy(0, 'GET', '{a}1')).toMatch(/^MOVED/);
  }
  await field.untilFinished(1);
  expect(await keyCounts(field)).toEqual([0, KEY_COUNT - 2]);
});

test('a source without its metadata is not believed, and does not get the slots back with it', async () => {
  const { field } = await switched();
  const client = await field.fixture.connect(1);
  await client.command('INCR', '{a}1');
  await field.fixture.restartOld(0);
  await client.send('DEL {a}2\r\nMULTI\r\nINCR {a}1\r\nDEL {a}3\r\nEXEC\r\nGET {a}1\r\n');
  const replies = (await client.replies(6)).map((reply) => String(valueOf(reply)).split(' ')[0]);
  expect(replies).toEqual(['TRYAGAIN', 'OK', 'QUEUED', 'QUEUED', 'EXECABORT', '2']);
  await field.untilSaid(1, /MIGRATION_TASK_NOT_FOUND/);
  await field.move([0]);
  await field.untilFinished(1);
  expect(await field.proxy(1, 'GET', '{a}1')).toBe('2');
  expect(await keyCounts(field)).toEqual([0, KEY_COUNT]);
});

test('a destination that replaces one of 0.6 goes on where that was', async () => {
  const field = await OldField.start();
  const source = await field.fixture.restartOld(0, { beforePage: never });
  await field.fixture.restartOld(1);
  await field.rest();
  await field.move();
  await expect.poll(() => source.states(), { timeout: 20_000 }).toEqual(['SCANNING']);
  await field.proxy(1, 'INCR', '{a}1');
  await field.fixture.restart(1);
  await field.move([1]);
  await field.untilSaid(1, /phase=arriving/);
  expect(await field.proxy(1, 'EXISTS', '{a}1', '{a}2')).toBe(2);
});

test('keys are deleted only if the record explains them, and a source that still serves cannot end the move', async () => {
  const field = await OldField.start();
  const source = await field.fixture.restartOld(0);
  await field.rest();
  await field.server(1, 'SET', '{a}1', 'stale');
  await field.move();
  await field.untilSaid(1, /may be the only ones/);
  source.expire();
  await field.untilSaid(1, /start its proxy again/);
  expect(await field.proxy(0, 'GET', '{a}1')).toBe('1');
  await field.record(1, 'SET', `given - - ${MOVE.range}`);
  await field.fixture.restartOld(0);
  await field.move([0]);
  await field.untilFinished(1);
  expect(await field.proxy(1, 'GET', '{a}1')).toBe('1');
});

test('a person says that such keys are the only ones', async () => {
  const field = await OldField.start();
  await field.fixture.restartOld(0);
  await field.rest();
  await field.server(1, 'SET', '{a}only', '1');
  await field.move();
  await field.untilSaid(1, /may be the only ones/);
  const task = ['test', 'MIGRATING', '1', MOVE.range, ...field.fixture.metaOf(MOVE)];
  expect(await field.proxy(1, 'UMCTL', 'PRESWITCH', 'mgr-0.2', ...task)).toBe('OK');
  await field.untilFinished(1);
  expect(await keyCounts(field)).toEqual([0, KEY_COUNT + 1]);
});

test('both ends of a running move of 0.6 are replaced at once, and no key that had moved is deleted', async () => {
  const field = await OldField.start();
  await field.server(0, 'DEL', '{a}1');
  await field.server(1, 'SET', '{a}1', 'moved');
  await field.rest();
  for (const index of [0, 1]) await field.fixture.restart(index);
  await field.move();
  await field.untilSaid(1, /may be the only ones/);
  await field.untilSaid(0, /phase=asking/);
  const task = ['test', 'MIGRATING', '1', MOVE.range, ...field.fixture.metaOf(MOVE)];
  expect(await field.proxy(1, 'UMCTL', 'PRESWITCH', 'mgr-0.2', ...task)).toBe('OK');
  await field.untilFinished(1);
  expect(await keyCounts(field)).toEqual([0, KEY_COUNT]);
  expect(await field.proxy(1, 'GET', '{a}1')).toBe('moved');
});
