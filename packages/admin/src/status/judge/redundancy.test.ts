import type { RunningBroker } from '@undermoon/broker-api/client';
import { describe, expect, it } from 'vitest';

import { createLayout, observeLayout } from '../../../test/reports.ts';
import { address } from '../../../test/snapshots.ts';
import type { Finding } from '../problem.ts';
import { findRedundancyWarnings } from './redundancy.ts';

type Zones = readonly [string | null, string | null];

/** Checks a cluster with one chunk for each pair of zones. */
function check(
  chunkZones: readonly Zones[],
  brokers: readonly RunningBroker[] | null = null,
  network = '10.0.0',
): Finding[] {
  const zones = chunkZones.flat();
  const snapshot = observeLayout(createLayout(zones.length, network));
  return findRedundancyWarnings(
    {
      ...snapshot,
      proxies: snapshot.proxies.map((proxy, index) => ({ ...proxy, zone: zones[index] ?? null })),
    },
    brokers,
  );
}

function brokersAt(...addresses: string[]): RunningBroker[] {
  return addresses.map((text, index) => ({ address: address(text), isLeader: index === 0 }));
}

describe('findRedundancyWarnings', () => {
  it.each([
    [brokersAt('a:7799'), ['BROKERS_ON_ONE_HOST']],
    [brokersAt('a:7799', 'a:7800'), ['BROKERS_ON_ONE_HOST']],
    [brokersAt('a:7799', 'a:7800', 'b:7799'), []],
    [null, []],
  ])('checks that the brokers %j survive the loss of a host', (brokers, codes) => {
    const warnings = check([['x', 'y']], brokers);
    expect(warnings.map(({ code }) => code)).toEqual(codes);
  });

  it('names the shards within one zone, and ignores proxies without a zone', () => {
    const [warning, ...others] = check([
      ['x', 'y'],
      ['x', 'x'],
      [null, null],
      ['x', null],
    ]);
    expect(others).toEqual([]);
    expect(warning?.code).toBe('SHARD_IN_ONE_ZONE');
    expect(warning?.message).toContain('shards 3 and 4 of cluster demo are in zone x');
  });

  it('reports many shards in the same zone in one short warning', () => {
    const [warning, ...others] = check(Array.from({ length: 20 }, () => ['x', 'x']));
    expect(others).toEqual([]);
    expect(warning?.message).toMatch(/shards 1, 2, 3 and 37 more of/);
  });

  it('reports nothing for a development cluster on loopback addresses', () => {
    expect(check([['x', 'x']], brokersAt('127.0.0.1:7799'), '127.0.0')).toEqual([]);
  });
});
