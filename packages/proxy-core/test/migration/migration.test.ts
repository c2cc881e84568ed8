import { format } from 'node:util';
import type { RespValue } from '@undermoon/resp';
import { stringKeySlot } from '@undermoon/slots';
import { RawClient } from '@undermoon/testkit';
import { afterEach, expect, test } from 'vitest';
import { MigrationFixture, pollUntil, getReplyValue } from './migration-fixture.ts';

let fixture: MigrationFixture;
afterEach(() => fixture.stop());

const keys = Array.from({ length: 200 }, (_, i) => `key:${i}`);
const moved = keys.filter((key) => stringKeySlot(key) > 8191);

const getItems = (value?: RespValue): readonly RespValue[] =>
  value?.type === 'array' ? value.items : [];

test.each([1, 3])('migrates slots to another proxy with %i event loops', async (threads) => {
  fixture = await MigrationFixture.start(2, { threads });
  await fixture.sendMetadata(['0-16383', null]);
  const client = await fixture.connect(0);
  for (const key of keys) await client.command('SET', key, `value of ${key}`);
  const move = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
  await fixture.sendMetadata(['0-8191', null], [move]);
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  const [key = ''] = moved;
  expect(await client.command('GET', key)).toMatchObject({
    type: 'error',
    value: `MOVED ${stringKeySlot(key)} ${fixture.proxies[1]?.address}`,
  });
  const other = await fixture.connect(1);
  for (const each of moved) {
    expect(getReplyValue(await other.command('GET', each))).toBe(`value of ${each}`);
  }
  await fixture.sendMetadata(['0-8191', '8192-16383']);
  expect(await fixture.finished(1)).toEqual([]);
  // The migrated keys are deleted from the source.
  const source = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await pollUntil(
    async () =>
      Number(getReplyValue(await source.command('DBSIZE'))) === keys.length - moved.length,
  );
});

test('ends the watch of an idle coordinator once a migration can be committed', async () => {
  fixture = await MigrationFixture.start(2);
  await fixture.sendMetadata(['0-16383', null]);
  const move = { range: '8192-16383', from: 0, to: 1, epoch: 2 };
  await fixture.sendMetadata(['0-8191', null], [move], [1]);
  const fetchHeartbeat = async (): Promise<string> =>
    String(getReplyValue(await fixture.query(1, 'UMCTL', 'HEARTBEAT')));
  let heartbeat = await fetchHeartbeat();
  expect(heartbeat).toContain('running');
  await fixture.sendMetadata(['0-8191', null], [move], [0]);
  for (; !heartbeat.includes('finished'); heartbeat = await fetchHeartbeat()) {
    expect(await fixture.query(1, 'UMCTL', 'WATCH', heartbeat)).toMatchObject({ value: 1 });
  }
});

test('lists a new proxy in CLUSTER SLOTS of every other, before the broker has committed', async () => {
  fixture = await MigrationFixture.start(4);
  await fixture.sendMetadata(['0-8191', '8192-16383', null, null]);
  const listOwners = async (index: number): Promise<string[]> => {
    const reply = await fixture.query(index, 'CLUSTER', 'SLOTS');
    return getItems(reply).map((range) => {
      const [start, end, node] = getItems(range);
      const [host, port] = getItems(node);
      return format(
        '%s-%s %s:%s',
        ...[start, end, host, port].map((each) => String(getReplyValue(each!))),
      );
    });
  };
  const [a, b, c, d] = fixture.proxies.map(({ address }) => address);
  const moves = [
    { range: '4096-8191', from: 0, to: 2, epoch: 2 },
    { range: '12288-16383', from: 1, to: 3, epoch: 2 },
  ];
  // The last proxy does not know of its migration yet, so that one cannot begin.
  await fixture.sendMetadata(['0-4095', '8192-12287', null, null], moves, [0, 1, 2]);
  await pollUntil(async () => (await fixture.finished(2)).length > 0);
  expect(await listOwners(1)).toEqual([`0-4095 ${a}`, `4096-8191 ${c}`, `8192-16383 ${b}`]);

  await fixture.sendMetadata(['0-4095', '8192-12287', null, null], moves);
  await pollUntil(async () => (await fixture.finished(3)).length > 0);
  const all = [`0-4095 ${a}`, `4096-8191 ${c}`, `8192-12287 ${b}`, `12288-16383 ${d}`];
  for (const index of [0, 1, 2, 3]) expect(await listOwners(index)).toEqual(all);
});

test('moves a database with its slot, there and back, and deletes the old copy', async () => {
  fixture = await MigrationFixture.start(2);
  await fixture.sendMetadata(['0-16383', null]);
  await using first = await RawClient.connect(fixture.redis[0]!.address);
  await using second = await RawClient.connect(fixture.redis[1]!.address);
  const run = async (server: RawClient, database: number, ...args: string[]): Promise<unknown> => {
    await server.command('SELECT', `${database}`);
    return getReplyValue(await server.command(...args));
  };
  // The slot of database 1 is in the upper half. Those of database 2 and of the key are in the lower one.
  for (const database of [1, 2]) await run(first, database, 'SET', 'b', 'job');
  await run(second, 1, 'SET', 'stale', 'leftover');
  await fixture.sendMetadata(['0-8191', null], [{ range: '8192-16383', from: 0, to: 1, epoch: 2 }]);
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  expect(
    [await run(second, 1, 'GET', 'b'), await run(second, 1, 'EXISTS', 'stale')].map(String),
  ).toEqual(['job', '0']);
  await fixture.sendMetadata(['0-8191', '8192-16383']);
  await pollUntil(async () => Number(await run(first, 1, 'DBSIZE')) === 0);
  expect([await run(first, 2, 'DBSIZE'), await run(second, 2, 'DBSIZE')].map(Number)).toEqual([
    1, 0,
  ]);
  await fixture.sendMetadata(['0-8191', null], [{ range: '8192-16383', from: 1, to: 0, epoch: 4 }]);
  await pollUntil(async () => (await fixture.finished(0)).length > 0);
  expect(await run(first, 1, 'GET', 'b')).toBe('job');
});
