import type { ErrorRate } from '@undermoon/admin';
import { expect, it } from 'vitest';

import { addHeatRow, type HeatRow } from './heat.ts';
import { ClusterHistory } from './history.ts';
import { createSample, toClusterSample } from '../test/samples.ts';
import { RANGES, type Sample } from './track.ts';

const HOUR_MS = 3_600_000;

/** Records the shards 1, 2, …, each given as its sample or its throughput. The first is also the total. */
function record(history: ClusterHistory, time: number, ...shards: (Sample | number)[]): void {
  const samples = shards.map((each) => (typeof each === 'number' ? createSample(each) : each));
  history.record(time, toClusterSample(samples), []);
}

function recordError(history: ClusterHistory, time: number, error?: Partial<ErrorRate>): void {
  const defaults = { type: 'OOM', perSecond: 5, sampleCommand: 'set', users: [], shards: [1] };
  history.record(
    time,
    toClusterSample([createSample(1)]),
    error ? [{ ...defaults, ...error }] : [],
  );
}

it('keeps five minutes by the second, and an hour with averages and peaks', () => {
  const history = new ClusterHistory();
  for (let second = 0; second < 4000; second++)
    record(history, 1000 * second, second % 10 === 3 ? 1000 : 0);
  const recent = history.read('5m').times;
  expect([recent.length, recent[0], recent.at(-1)]).toEqual([300, 3_700_000, 3_999_000]);
  const { times, total } = history.read('1h');
  expect([times.length, times[0]]).toEqual([360, 400_000]);
  expect(new Set(total.opsPerSecond)).toEqual(new Set([100]));
  expect(new Set(total.p99Ms)).toEqual(new Set([1000]));
  expect(new Set(total.lagMs)).toEqual(new Set([null]));
});

it('shows a spike and an outage of one sample a day later, and then forgets them', () => {
  const history = new ClusterHistory();
  const normal = { ...createSample(100), errors: 0, evictions: 0, lag: 0, hits: 3, misses: 1 };
  const unusual = new Map([
    [HOUR_MS + 60_000, { ...createSample(9600), errors: 70, evictions: 80, lag: 2500 }],
    [HOUR_MS + 90_000, { ...createSample(null), opsLow: 0 }],
  ]);
  let time = 0;
  const runUntil = (end: number) => {
    for (; time < end; time += 15_000) record(history, time, unusual.get(time) ?? normal);
    return history.read('24h');
  };
  const { times, shards } = runUntil(24.5 * HOUR_MS);
  expect([times.length, times[0]]).toEqual([288, HOUR_MS / 2]);
  const point = Object.entries(shards[0]!).flatMap(([name, values]) =>
    Array.isArray(values) ? [[name, values[times.indexOf(HOUR_MS)]]] : [],
  );
  expect(Object.fromEntries(point)).toMatchObject({
    opsPerSecond: 600,
    lowestOpsPerSecond: 0,
    highestOpsPerSecond: 9600,
    errorsPerSecond: 70,
    p99Ms: 9600,
    hitRate: 0.75,
    evictionsPerSecond: 80,
    lagMs: 2500,
  });
  expect(new Set(runUntil(26 * HOUR_MS).total.highestOpsPerSecond)).toEqual(new Set([100]));
});

it('leaves a gap for a time without samples', () => {
  const history = new ClusterHistory();
  for (const time of [0, 15_000, 200_000]) record(history, time, 5);
  expect(history.read('5m').total.opsPerSecond).toEqual([5, 5, null, 5]);
});

it('follows shards that are added, and keeps those that leave while they have data', () => {
  const history = new ClusterHistory();
  record(history, 1000, 1);
  record(history, 2000, 3, 4);
  record(history, 3000, 5);
  expect(history.read('5m').shards.map(({ opsPerSecond }) => opsPerSecond)).toEqual([
    [1, 3, 5],
    [null, 4, null],
  ]);
  record(history, 400_000, 5);
  expect(RANGES.map((range) => history.read(range).shardCount)).toEqual([1, 2, 2]);
});

it('returns the shards that had errors and then the busiest, or the requested one', () => {
  const history = new ClusterHistory();
  const shards = [2, 3, 4, 5, 6, 7, 8, 9, 10];
  record(history, 1000, { ...createSample(0), errors: 1 }, ...shards);
  record(history, 2000, 0, ...shards);
  expect(history.read('5m').shards.map(({ shard }) => shard)).toEqual([1, 4, 5, 6, 7, 8, 9, 10]);
  expect(history.read('5m', 2).shards.map(({ shard }) => shard)).toEqual([2]);
});

it('keeps only 16 of 1,000 shards that have left', () => {
  const history = new ClusterHistory();
  record(history, 1000, ...Array.from({ length: 1001 }, () => 1));
  record(history, 2000, 1);
  expect(history.read('24h').shardCount).toBe(17);
});

it('saves no more than a proxy accepts, even if nothing can be compressed', () => {
  const history = new ClusterHistory();
  const users = Array.from({ length: 20 }, (_, n) => `${n}`.padEnd(200, 'u'));
  const errors = users.concat(users).map((_, n) => {
    return { type: `E${n}`, perSecond: Math.PI, sampleCommand: 'get', users, shards: [1] };
  });
  let [time, seed] = [0, 1];
  const random = () => Math.exp(((seed = (seed * 48_271) % 2_147_483_647) % 30_000) / 1000);
  const createRandom = () =>
    Object.fromEntries(Object.keys(createSample(0)).map((name) => [name, random()])) as Sample;
  for (const stepMs of [300_000, 10_000, 1000]) {
    for (let count = 0; count < 300; count++) {
      const sample = toClusterSample(Array.from({ length: 34 }, createRandom));
      history.record((time += stepMs), sample, count % 5 === 0 ? errors : []);
    }
  }
  const saved = history.save();
  expect(saved.length).toBeGreaterThan(950_000);
  expect(saved.length).toBeLessThanOrEqual(1_000_000);
  const restored = new ClusterHistory();
  restored.restore([saved]);
  expect(restored.read('24h').total).toEqual(history.read('24h').total);
});

it('counts the errors of each period, with their users and a sample command', () => {
  const history = new ClusterHistory();
  for (let time = 0; time <= 3 * HOUR_MS; time += 10_000) {
    if (time === HOUR_MS) recordError(history, time, { users: ['old'] });
    else if (time === 2.5 * HOUR_MS) recordError(history, time, { users: ['new'] });
    else if (time < 3 * HOUR_MS) recordError(history, time);
    else recordError(history, time, { type: 'WRONGTYPE', perSecond: 1, sampleCommand: 'lpush' });
  }
  const wrongType = { type: 'WRONGTYPE', count: 10, sample: 'lpush' };
  expect(RANGES.map((range) => history.read(range).errors)).toMatchObject([
    [wrongType],
    [{ type: 'OOM', count: 50, users: ['new'] }, wrongType],
    [{ type: 'OOM', count: 100, users: ['new', 'old'], lastAt: 2.5 * HOUR_MS }, wrongType],
  ]);

  const follower = new ClusterHistory();
  recordError(follower, 3 * HOUR_MS);
  for (let copy = 0; copy < 2; copy++) follower.restore([history.save()]);
  expect(follower.read('24h').errors).toEqual(history.read('24h').errors);
});

it('covers an hour of slot heat with 120 rows', () => {
  let rows: readonly HeatRow[] = [];
  for (let time = 0; time <= 7_200_000; time += 5000) rows = addHeatRow(rows, time, [[255, 8]]);
  const gaps = rows.slice(1).map(({ time }, index) => time - rows[index]!.time);
  expect(rows.length).toBeLessThanOrEqual(120);
  expect(rows[0]!.time).toBeGreaterThan(3_600_000);
  expect(rows[0]!.time).toBeLessThan(3_700_000);
  expect(Math.max(...gaps)).toBeLessThanOrEqual(90_000);
  expect(new Set(rows.map(({ rates }) => rates.at(-1)))).toEqual(new Set([8]));
});

it('continues the newest saved history after a restart, and ignores invalid ones', () => {
  const [before, after] = [new ClusterHistory(), new ClusterHistory()];
  const copies = ['', '{"total":"x"}'];
  for (let time = 0; time <= 20 * HOUR_MS; time += 30_000) {
    record(before, time, time / 1000, ...(time < HOUR_MS ? [7] : []));
    if (time % (10 * HOUR_MS) === 0) copies.push(before.save());
  }
  for (const history of [before, after]) record(history, 20.1 * HOUR_MS, 1);
  after.restore(copies);
  for (const history of [before, after]) record(history, 20.1 * HOUR_MS + 1000, 7);
  for (const range of RANGES) expect(after.read(range)).toEqual(before.read(range));
  expect(after.read('24h').shardCount).toBe(2);
});

it('keeps a peak from just before a restart, but no points from the future', () => {
  const [before, after] = [new ClusterHistory(), new ClusterHistory()];
  record(before, 1000, 900);
  record(before, HOUR_MS, 5);
  record(after, 20_000, 1);
  after.restore([before.save()]);
  record(after, 21_000, 1);
  expect(after.read('24h').total.highestOpsPerSecond).toEqual([900]);
});
