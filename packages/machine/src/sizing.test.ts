import { expect, it } from 'vitest';

import { countServers, countThreads, findLargestShape, planGrowth } from './sizing.ts';
import { sizeEarlyMachine, sizeFirstMachine, type ClusterUsage } from './sizing.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const machine = (cores: number, gib: number) => ({ cores, memoryBytes: gib * GIB });
const MACHINES = [1, 2, 4, 6, 8, 32, 192].flatMap((cores) =>
  [1.5, 1.9, 3.8, 16, 61, 512, 2048].map((gib) => machine(cores, gib)),
);

it.each([
  [0, 0.66],
  [1, 0.33],
  [2, 0.22],
])('fills three equal machines that have %i replicas to %f of their memory', (replicas, target) => {
  for (const each of MACHINES) {
    const size = sizeFirstMachine(each, replicas);
    // Equal machines do not report exactly the same memory.
    const later = [0.98, 1.02].map((factor) => {
      const resources = { ...each, memoryBytes: factor * each.memoryBytes };
      return countServers(resources, { ...size, ...each }, size.maxMemoryBytes);
    });
    const shape = findLargestShape([size.servers, ...later], replicas);
    expect(shape.replicas).toBe(replicas);
    expect(shape.shards).toBeGreaterThanOrEqual(3);
    expect((shape.shards * size.maxMemoryBytes) / (3 * each.memoryBytes)).toBeGreaterThan(target);
    const headroom = each.memoryBytes - size.servers * size.maxMemoryBytes;
    expect(headroom).toBeGreaterThanOrEqual(Math.max(size.maxMemoryBytes, 512 * MIB));
  }
});

it.each([
  [2, 4, 2, 1],
  [4, 16, 2, 1],
  [8, 32, 4, 4],
  [32, 128, 16, 16],
  [32, 2, 4, 1],
  [4, 128, 10, 1],
  [192, 768, 64, 96],
])('gives %i cores and %i GiB %i servers and %i threads', (cores, gib, servers, threads) => {
  const resources = machine(cores, gib);
  expect([sizeFirstMachine(resources, 1).servers, countThreads(resources)]).toEqual([
    servers,
    threads,
  ]);
});

it('derives what the operator has not chosen from the rest', () => {
  const resources = machine(32, 12);
  expect(sizeFirstMachine(resources, 1, { servers: 4 }).maxMemoryBytes).toBe(2 * GIB);
  expect(sizeFirstMachine(resources, 1, { maxMemoryBytes: GIB }).servers).toBe(8);
  const size = sizeFirstMachine(resources, 1, { servers: 2, maxMemoryBytes: 64 * MIB });
  const count = (gib: number, maxMemoryBytes = size.maxMemoryBytes): number =>
    countServers(machine(32, gib), { ...size, ...resources }, maxMemoryBytes);
  expect([count(1), count(12), count(24), count(12, 5 * GIB)]).toEqual([2, 2, 4, 2]);
});

const reference = { ...machine(2, 6), servers: 2, maxMemoryBytes: 2 * GIB };
const cluster = (machines: number[], ...usedGib: number[]): ClusterUsage => ({
  ...findLargestShape(machines, 1),
  maxMemoryBytes: 2 * GIB,
  usedBytes: usedGib.map((gib) => gib * GIB),
  machines,
});

it.each([
  ['a larger second machine', 12, cluster([2], 1, 1), 4, 2],
  ['a smaller one, with a lower maxmemory', 3, cluster([2], 0.5, 0.5), 2, 1],
  ['a smaller one, with fewer shards if one is too full', 3, cluster([2], 1.2, 0.1), 1, 2],
  ['a small third machine, without shrinking the cluster', 3, cluster([2, 2], 0, 0), 1, 2],
  ['a slightly smaller third machine, for a third shard', 4.5, cluster([2, 2], 1, 1), 2, 1.5],
])('sizes %s', (_, gib, usage, servers, maxGib) => {
  expect(sizeEarlyMachine(machine(2, gib), reference, usage, 1)).toEqual({
    servers,
    maxMemoryBytes: maxGib * GIB,
  });
});

it('has no size for a machine that cannot hold the data, or would shrink a redundant cluster', () => {
  expect(sizeEarlyMachine(machine(2, 3), reference, cluster([2], 1.2, 1.2), 1)).toBeNull();
  expect(sizeEarlyMachine(machine(2, 1.5), reference, cluster([2, 2], 0, 0), 1)).toBeNull();
});

it('puts no two copies on one machine, and shrinks only for a replica', () => {
  expect(findLargestShape([16, 2, 2], 1)).toEqual({ shards: 4, replicas: 1 });
  expect(findLargestShape([3, 3], 2)).toEqual({ shards: 3, replicas: 1 });
  const degraded = { ...cluster([2, 2, 2], 0), machines: [2, 2] };
  expect(planGrowth(degraded, 1)).toEqual({ shards: 3, replicas: 1 });
});
