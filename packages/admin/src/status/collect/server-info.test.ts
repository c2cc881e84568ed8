import { type ServerState, type ShardSync, UNTRACKED } from '@undermoon/cluster-meta';
import { describe, expect, it } from 'vitest';

import { createLayout, NO_FAILURES } from '../../../test/reports.ts';
import type { NodeProbe } from '../../node-probe.ts';
import { buildSnapshot } from './build-snapshot.ts';
import { NO_REPLY, observeServer } from './observe.ts';
import { isMemoryFull, isOutOfSync, parseReplication } from './server-info.ts';

const backend = (state: Partial<ServerState>): ServerState => state as ServerState;

it.each([
  ['10.0.0.1', '10.0.0.1:7001'],
  ['::1', '[::1]:7001'],
])('reports the master %s in the notation of the metadata', (host, address) => {
  const info = new Map(Object.entries({ role: 'slave', master_host: host, master_port: '7001' }));
  expect(parseReplication(info)?.masterAddress).toBe(address);
});

describe('isOutOfSync', () => {
  const address = createLayout(2).proxies[0]!.nodes[1]!.address;
  const inSync: ShardSync = {
    ...UNTRACKED,
    isTracked: true,
    requestId: 'request',
    inSync: [{ node: address, runId: 'r1' }],
  };
  const replica = backend({ mode: 'replica', runId: 'r1', hasSynced: true });
  const master = backend({ mode: 'lease' });

  it.each([
    ['an in-sync replica', inSync, replica, master, false],
    ['an in-sync replica of an unreachable master', inSync, replica, undefined, false],
    ['an out-of-sync replica', { ...inSync, inSync: [] }, replica, master, true],
    ['a restarted replica', inSync, backend({ mode: 'replica', runId: 'r2' }), master, true],
    ['a new shard', undefined, replica, master, true],
    ['a synced replica of a 0.6 master', undefined, replica, null, false],
    [
      'a syncing replica without leases',
      undefined,
      backend({ mode: 'unmanaged', hasSynced: false }),
      master,
      true,
    ],
  ] as const)('judges %s', (_, sync, own, peer, expected) => {
    expect(isOutOfSync({ address, sync }, own, peer)).toBe(expected);
  });
});

it.each([
  ['at its limit', { usedBytes: 1001 }, true],
  ['just below it, where large values are rejected', { usedBytes: 990 }, true],
  ['with headroom', { usedBytes: 900 }, false],
  ['that evicts', { usedBytes: 1001, evictionPolicy: 'allkeys-lru' }, false],
  ['without a limit', { usedBytes: 1001, maxBytes: 0 }, false],
])('isMemoryFull judges a server %s', (_, usage, isFull) => {
  expect(isMemoryFull({ maxBytes: 1000, evictionPolicy: 'noeviction', ...usage })).toBe(isFull);
});

it('finds a full memory and a full disk without the help of the proxy', async () => {
  const info = {
    role: 'master',
    used_memory: '9',
    maxmemory: '9',
    maxmemory_policy: 'noeviction',
    aof_last_write_status: 'err',
  };
  const probe: Partial<NodeProbe> = { queryFields: async () => new Map(Object.entries(info)) };
  const layout = createLayout(2);
  const server = layout.proxies[0]!.nodes[0]!.address;
  const servers = new Map([[server, await observeServer(probe as NodeProbe)]]);
  const proxies = new Map([[layout.proxies[0]!.address, { ...NO_REPLY, queriedServers: servers }]]);
  const sources = { time: 0, layout, failures: NO_FAILURES, proxies };
  expect(buildSnapshot(sources).proxies[0]?.nodes[0]).toMatchObject({
    isFull: true,
    hasSaveError: true,
  });
});
