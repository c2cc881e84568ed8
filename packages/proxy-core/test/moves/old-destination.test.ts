import { startOldProxy } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { until } from './move-fixture.ts';
import { KEY_COUNT, MOVE, never, OldField } from './old-field.ts';

// Slots go to a stand-in for a proxy of undermoon 0.6.

async function start(): Promise<OldField> {
  const field = await OldField.start({ plainAddress: '127.0.0.1:0' });
  await field.fixture.restartOld(1);
  await field.rest();
  return field;
}

async function handOver(): Promise<OldField> {
  const field = await start();
  await field.move();
  await field.untilFinished(0);
  expect(await field.proxy(0, 'SET', '{a}1', 'new')).toBe('OK');
  return field;
}

test('slots move under writes, and nothing is left in the record', async () => {
  const field = await start();
  await field.underLoad(0, async () => {
    await field.move();
    await field.untilFinished(0);
    await field.untilSaid(0, /phase=given .* old=destination$/);
    await field.commit([1, 0]);
    await until(async () => (await field.record(1, 'GET')) === '');
  });
  expect(await field.server(1, 'DBSIZE')).toBe(KEY_COUNT);
});

test('the source serves from the other server until that proxy has heard of the commit', async () => {
  const field = await handOver();
  await field.server(1, 'SET', '{b}theirs', '1');
  expect(await field.proxy(0, 'DBSIZE')).toBe(KEY_COUNT);
  expect(await field.proxy(0, 'FLUSHALL')).toMatch(/^TRYAGAIN/);
  await field.commit([0]);
  expect(await field.proxy(1, 'GET', '{a}1')).toMatch(/^MOVED/);
  expect(await field.proxy(0, 'GET', '{a}1')).toBe('new');
  await field.commit([1]);
  expect(await field.proxy(1, 'GET', '{a}1')).toBe('new');
  await until(async () => String(await field.proxy(0, 'GET', '{a}1')).startsWith('MOVED'));
});

test('after the hand-over the source is started again, and then the destination is replaced', async () => {
  const field = await handOver();
  for (const index of [0, 1]) {
    await field.fixture.restart(index);
    await field.move([index]);
    expect(await field.proxy(index, 'GET', '{a}1')).toBe('new');
    await field.untilFinished(index);
  }
});

test('a server that loses the slots after the hand-over gets them again', async () => {
  const field = await handOver();
  await field.server(1, 'FLUSHALL');
  await field.untilSaid(0, /phase=given attempt=2/);
  expect(await field.server(1, 'DBSIZE')).toBe(KEY_COUNT);
});

test('an entry of an earlier move does not count', async () => {
  const field = await start();
  await field.record(1, 'SET', `taken - - ${MOVE.range}`);
  await field.move();
  await field.untilFinished(0);
  expect(await field.server(1, 'DBSIZE')).toBe(KEY_COUNT);
});

test('a source that cannot tell of which move an entry is waits', async () => {
  const field = await start();
  await field.record(1, 'SET', `taken - - ${MOVE.range}`);
  await field.fixture.restart(0);
  await field.move();
  await field.untilSaid(0, /phase=asking .* from an earlier move/);
  expect(await field.fixture.finished(0)).toEqual([]);
});

test('keys that nothing explains are not deleted', async () => {
  const field = await start();
  await field.server(1, 'SET', '{a}only', '1');
  await field.move();
  await field.untilSaid(0, /may be the only ones/);
  expect(await field.server(1, 'DEL', '{a}only')).toBe(1);
  await field.untilFinished(0);
});

test('a move that is cancelled leaves nothing there', async () => {
  const field = await start();
  field.fixture.config = ['migration_paused', 'true'];
  await field.move();
  await until(async () => {
    await field.proxy(0, 'SET', '{a}1', 'new');
    return (await field.server(1, 'GET', '{a}1')) === 'new';
  });
  await field.rest();
  await until(async () => (await field.record(1, 'GET')) === '');
  expect(await field.server(1, 'DBSIZE')).toBe(0);
});

test('nothing is copied while a proxy of 0.6 would take over from the source', async () => {
  const field = await start();
  const partner = await startOldProxy();
  onTestFinished(() => partner.destroy());
  await field.move([0]);
  const roles = [
    'master',
    'test',
    field.fixture.redis[0]?.address ?? '',
    '1',
    '127.0.0.1:1',
    partner.address,
  ];
  await field.proxy(0, 'UMCTL', 'SETREPL', `${++field.fixture.epoch}`, 'NOFLAG', ...roles);
  await field.move([1]);
  await field.untilSaid(0, /has to be replaced first/);
  expect(await field.server(1, 'DBSIZE')).toBe(0);
});

test('two sources do not end the copies of each other', async () => {
  const field = await OldField.start({}, 3);
  const { fixture } = field;
  await fixture.restartOld(1);
  await fixture.tell([MOVE.range, null, '0-8191']);
  const moves = [MOVE, { ...MOVE, range: '0-8191', from: 2 }];
  fixture.config = ['migration_paused', 'true'];
  await fixture.tell([], moves, [1, 0]);
  await until(async () => {
    await field.proxy(0, 'SET', '{a}1', 'new');
    return (await field.server(1, 'GET', '{a}1')) === 'new';
  });
  fixture.config = [];
  for (const index of [2, 0]) {
    await fixture.tell([], moves, [index]);
    await field.untilFinished(index);
  }
  expect(await field.proxy(0, 'UMCTL', 'MOVES')).toContain('attempt=1 ');
});

test('a move that two proxies of 0.6 began ends when both are replaced, the source first', async () => {
  const field = await start();
  const source = await field.fixture.restartOld(0, { beforePage: never });
  await field.move();
  await expect.poll(() => source.states(), { timeout: 20_000 }).toEqual(['SCANNING']);
  expect(await field.proxy(1, 'INCR', '{a}1')).toBe(2);
  await field.fixture.restart(0);
  await field.move([0]);
  expect(await field.proxy(0, 'GET', '{a}1')).toMatch(/^MOVED/);
  await field.untilSaid(0, /is replaced, too/);
  expect(await field.fixture.finished(0)).toEqual([]);
  await field.fixture.restart(1);
  await field.move([1]);
  await field.untilFinished(1);
  expect(await field.proxy(1, 'GET', '{a}1')).toBe('2');
  expect(await field.server(1, 'DBSIZE')).toBe(KEY_COUNT);
});
