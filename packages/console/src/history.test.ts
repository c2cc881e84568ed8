import type { ClusterView } from '@undermoon/admin';
import { expect, it } from 'vitest';

import { addHeatRow, type HeatRow } from './heat.ts';
import { ClusterHistory } from './history.ts';

/** Each shard is given as its master, its replica and its traffic. */
function createCluster(...shards: readonly (readonly [string, string, number])[]): ClusterView {
  const toTraffic = (ops: number) => ({
    opsPerSecond: ops,
    errorsPerSecond: 0,
    p50Ms: 1,
    p99Ms: ops,
  });
  return {
    traffic: toTraffic(shards.reduce((sum, [, , ops]) => sum + ops, 0)),
    memoryBytes: null,
    shards: shards.map(([master, replica, ops], index) => ({
      id: index + 1,
      master: { address: master, memoryBytes: null },
      replicas: [{ address: replica }],
      traffic: toTraffic(ops),
    })),
  } as unknown as ClusterView;
}

it('keeps five minutes by the second, and an hour with averages and peaks', () => {
  const history = new ClusterHistory();
  for (let second = 0; second < 7200; second++) {
    history.record(1000 * second, createCluster(['a', 'b', second % 10 === 3 ? 1000 : 0]));
  }
  const recent = history.read('5m');
  expect([recent.times.length, recent.times[0], recent.times.at(-1)]).toEqual([
    300, 6_900_000, 7_199_000,
  ]);
  const { times, total } = history.read('1h');
  expect([times.length, times[0]]).toEqual([360, 3_600_000]);
  expect(new Set(total.opsPerSecond)).toEqual(new Set([100]));
  expect(new Set(total.p99Ms)).toEqual(new Set([1000]));
  expect(new Set(total.memoryBytes)).toEqual(new Set([null]));
});

it('follows a shard through a failover and a scale-out', () => {
  const history = new ClusterHistory();
  history.record(1000, createCluster(['a', 'b', 1], ['c', 'd', 2]));
  history.record(2000, createCluster(['b', 'spare', 3], ['c', 'd', 5], ['e', 'f', 4]));
  expect(history.read('5m').shards.map(({ opsPerSecond }) => opsPerSecond)).toEqual([
    [1, 3],
    [2, 5],
    [null, 4],
  ]);
});

it('returns the eight busiest shards, or the requested one', () => {
  const history = new ClusterHistory();
  const shards = Array.from({ length: 10 }, (_, n) => [`m${n}`, `r${n}`, n] as const);
  history.record(1000, createCluster(...shards));
  expect(history.read('5m').shards.map(({ shard }) => shard)).toEqual([3, 4, 5, 6, 7, 8, 9, 10]);
  expect(history.read('5m', 1).shards.map(({ shard }) => shard)).toEqual([1]);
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

it('continues the newest saved history after a failover, and ignores invalid ones', () => {
  const [before, after] = [new ClusterHistory(), new ClusterHistory()];
  const copies = ['', '{"total":"x"}'];
  for (let second = 0; second <= 400; second++) {
    before.record(1000 * second, createCluster(['a', 'b', second]));
    if (second % 200 === 0) copies.push(before.save());
  }
  for (const history of [before, after]) history.record(419_000, createCluster(['b', 'c', 1]));
  after.restore(copies);
  for (const history of [before, after]) history.record(420_000, createCluster(['b', 'c', 7]));
  for (const range of ['5m', '1h'] as const) expect(after.read(range)).toEqual(before.read(range));
});
