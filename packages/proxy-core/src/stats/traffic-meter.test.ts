import { LATENCY_BOUNDS_MS, type LatencyHistogram } from '@undermoon/cluster-meta';
import { COMMAND_ID } from '@undermoon/commands';
import { expect, test } from 'vitest';
import { readBackend, readRequests } from './traffic-counters.ts';
import { BackendMeter, ClientMeter, TrafficMeter } from './traffic-meter.ts';

const { GET, HGET, BLPOP } = COMMAND_ID;

function setUp() {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, advance: (ms: number) => (nowMs += ms) };
  const loop = new TrafficMeter(clock);
  const client = new ClientMeter(loop, { isInternal: false, principal: { user: 'shop' } });
  let pending = 0;
  return {
    clock,
    loop,
    client,
    send: (ids: readonly number[], isParked = false): void => {
      client.beginBatch(pending);
      for (const id of ids) client.count(id);
      pending += ids.length;
      client.endBatch(pending, isParked);
    },
    reply: (count: number): void => {
      pending -= count;
      client.onReplies(count);
    },
    read: (name: string) => readRequests([loop]).families.find(({ family }) => family === name)!,
  };
}

/** Maps the upper bound of each bucket that is not empty to its count. */
function toBuckets({ counts }: LatencyHistogram): object {
  const entries = counts.map((count, i) => [LATENCY_BOUNDS_MS[i] ?? Infinity, count] as const);
  return Object.fromEntries(entries.filter(([, count]) => count > 0));
}

test('times overlapping pipelines, each until its last reply', () => {
  const { clock, send, reply, read } = setUp();
  send([GET, GET, HGET]);
  clock.advance(1);
  send([GET]);
  reply(2);
  clock.advance(4);
  reply(1);
  clock.advance(6000);
  reply(1);
  expect(toBuckets(read('string').latency)).toEqual({ 5: 2, Infinity: 1 });
  expect(read('string').latency.sumMs).toBe(6014);
  expect(toBuckets(read('hash').latency)).toEqual({ 5: 1 });
});

test('includes the time for which a client was parked or waited in vain, but not blocking commands', () => {
  const { clock, client, send, reply, read } = setUp();
  send([GET, BLPOP]);
  clock.advance(1000);
  reply(2);
  send([], true);
  clock.advance(40);
  send([GET]);
  reply(1);
  send([GET]);
  clock.advance(200);
  client.close();
  expect(toBuckets(read('string').latency)).toEqual({ 50: 1, 250: 1 });
  expect(toBuckets(read('blocking').latency)).toEqual({});
});

test('attributes an error to a family only if no other was in flight', () => {
  const { client, send, reply, read } = setUp();
  const error = Buffer.from('-OOM command not allowed\r\n');
  for (const ids of [[GET, HGET], [HGET]]) {
    send(ids);
    client.countError(error, 0, error.length);
    reply(ids.length);
  }
  expect(['string', 'hash', 'mixed'].map((name) => read(name).errorsTotal)).toEqual([0, 1, 1]);
});

test('counts the commands that queue behind a stalled one as slow too', () => {
  const { clock, loop } = setUp();
  const backend = new BackendMeter(loop, 'server', true);
  backend.onRequest(1, 1);
  backend.onRequest(9, 10);
  clock.advance(500);
  backend.onReplied(10, 2);
  const { latency, ...counts } = readBackend([loop], 'server');
  expect(counts).toEqual({ requestsTotal: 10, errorsTotal: 2 });
  expect(toBuckets(latency)).toEqual({ 500: 10 });
});

test('times fewer batches under load, and all of them again afterwards', () => {
  const { loop } = setUp();
  const sample = (count: number): number[] =>
    Array.from({ length: count }, () => loop.sampleBackend()).filter((weight) => weight > 0);
  // The generator has a fixed seed, so these numbers are the same in every run.
  const weights = Array.from({ length: 200 }, () => {
    loop.tick();
    return sample(1000);
  }).flat();
  expect(weights.length).toBeLessThan(200 * 32);
  expect(weights.reduce((sum, weight) => sum + weight) / 200_000).toBeCloseTo(1, 1);
  for (let i = 0; i < 32; i++) loop.tick();
  expect(sample(3)).toEqual([1, 1, 1]);
});

test.each([
  ['GET', 1, 0],
  ['GET', 2, 1],
  ['BLPOP', 5, 0],
  ['XREAD', 5, 0],
  ['WAIT', 5, 0],
] as const)('counts %s after %i ticks as %i slow commands', (name, ticks, count) => {
  const { loop, send, reply } = setUp();
  send([COMMAND_ID[name]]);
  for (let i = 0; i < ticks; i++) loop.tick();
  reply(1);
  expect(loop.window.list().filter(({ type }) => type === 'slow')).toHaveLength(count);
  expect(readRequests([loop]).commands).toEqual({ [name.toLowerCase()]: 1 });
  loop.window.forget(false);
  expect(loop.window.list()).toEqual([]);
});

test('limits the rows for any number of error texts and users, and lets them expire', () => {
  const { loop } = setUp();
  for (let i = 0; i < 1000; i++) {
    const error = Buffer.from(`-E${i} failed\r\n`);
    new ClientMeter(loop, { isInternal: false, principal: { user: `u${i}` } }).countError(
      error,
      0,
      error.length,
    );
  }
  expect(readRequests([loop]).errorTypes['OTHER']).toBe(1000);
  expect(loop.window.list()).toHaveLength(65);
  for (let i = 0; i < 90; i++) loop.tick();
  expect(loop.window.list()).toEqual([]);
});
