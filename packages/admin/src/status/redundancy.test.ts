import type { MetaStore, RunningBroker, StoredProxy } from '@undermoon/broker-api/client';
import { describe, expect, it } from 'vitest';

import { address, DEMO } from '../../test/snapshots.ts';
import { findRedundancyWarnings } from './redundancy.ts';

type Zones = readonly [string | null, string | null];

/** Builds the metadata of a cluster with one chunk for each pair of zones. */
function storeWith(chunkZones: readonly Zones[], network = '10.0.0'): MetaStore {
  const proxies = chunkZones.flat().map((zone, index) => {
    return { proxyAddress: address(`${network}.${index + 1}:6001`), zone } as StoredProxy;
  });
  const chunks = chunkZones.map((_, index) => ({
    proxyAddresses: proxies.slice(2 * index, 2 * index + 2).map((proxy) => proxy.proxyAddress),
  }));
  return {
    proxies: new Map(proxies.map((proxy) => [proxy.proxyAddress, proxy])),
    clusters: new Map([[DEMO, { name: DEMO, chunks }]]),
  } as unknown as MetaStore;
}

function brokersAt(...addresses: string[]): RunningBroker[] {
  return addresses.map((text, index) => ({ address: address(text), isLeader: index === 0 }));
}

describe('findRedundancyWarnings', () => {
  it.each([
    [brokersAt('a:7799'), ['SINGLE_BROKER']],
    [brokersAt('a:7799', 'a:7800'), ['BROKERS_SHARE_HOST']],
    [brokersAt('a:7799', 'a:7800', 'b:7799'), []],
    [null, []],
  ])('checks that the brokers %j survive the loss of a host', (brokers, codes) => {
    const warnings = findRedundancyWarnings(storeWith([['x', 'y']]), brokers);
    expect(warnings.map(({ code }) => code)).toEqual(codes);
  });

  it('names the chunks within one zone, and ignores proxies without a zone', () => {
    const store = storeWith([
      ['x', 'y'],
      ['x', 'x'],
      [null, null],
      ['x', null],
    ]);
    const [warning, ...others] = findRedundancyWarnings(store, null);
    expect(others).toEqual([]);
    expect(warning?.code).toBe('CHUNK_IN_ONE_ZONE');
    expect(warning?.message).toContain('in zone x (10.0.0.3:6001 and 10.0.0.4:6001)');
  });

  it('reports many chunks in the same zone in one short warning', () => {
    const store = storeWith(Array.from({ length: 20 }, () => ['x', 'x']));
    const [warning, ...others] = findRedundancyWarnings(store, null);
    expect(others).toEqual([]);
    expect(warning?.message).toMatch(/has 20 chunks .*:6001, 17 more\)/);
  });

  it('reports nothing for a development cluster on loopback addresses', () => {
    const store = storeWith([['x', 'x']], '127.0.0');
    expect(findRedundancyWarnings(store, brokersAt('127.0.0.1:7799'))).toEqual([]);
  });
});
