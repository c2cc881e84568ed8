import type { ClusterView, ProxyStatus } from '@undermoon/admin';
import { expect, it } from 'vitest';

import { ShardMeter } from './shard-meter.ts';

function measure(meter: ShardMeter, seconds: number, total: number, runId = 'a') {
  const usage = {
    uptimeSeconds: seconds,
    hitsTotal: 3 * total,
    cpuSeconds: seconds / 4,
    missesTotal: total,
    evictedKeysTotal: 2 * total,
  };
  const servers = ['master', 'replica'].map((address) => ({ address, runId, usage }));
  const master = { address: 'master', proxy: 'p', memoryBytes: 5, lagMs: 7, replication: {} };
  const shard = {
    id: 4,
    master,
    replicas: [{ address: 'replica', lagMs: 7 }],
    traffic: { opsPerSecond: 1 },
  };
  const cluster = { traffic: null, memoryBytes: 5, shards: [shard] } as unknown as ClusterView;
  const proxy = {
    address: 'p',
    clientCount: 9,
    report: { servers, busyShare: 0.5 },
  } as unknown as ProxyStatus;
  return meter.measure(cluster, [proxy]).shards.get(4);
}

it('derives rates from the counters, and none across a restart or a reset', () => {
  const meter = new ShardMeter();
  const unknown = { hits: null, evictions: null };
  expect(measure(meter, 10, 100)).toMatchObject({ ...unknown, connections: 9, lag: 7 });
  const rates = { hits: 60, misses: 20, evictions: 20, serverCpu: 0.25, proxyCpu: 0.5 };
  expect(measure(meter, 12, 120)).toMatchObject(rates);
  expect(measure(meter, 12, 120), 'the same report').toMatchObject(rates);
  expect(measure(meter, 13, 0)).toMatchObject(unknown);
  expect(measure(meter, 20, 500, 'b')).toMatchObject(unknown);
});

it('lowers the minimum throughput of a shard that is down, and leaves the rest unknown', () => {
  const shard = { id: 1, master: { replication: null }, replicas: [], traffic: null };
  const cluster = { traffic: null, shards: [shard] } as unknown as ClusterView;
  expect(new ShardMeter().measure(cluster, []).shards.get(1)).toMatchObject({
    ops: null,
    opsLow: 0,
    errors: null,
  });
});

it('has no lag for a replica that is down, whatever its master reports', () => {
  const shard = { id: 1, master: { lagMs: 0 }, replicas: [{ lagMs: null }], traffic: null };
  const cluster = { traffic: null, shards: [shard] } as unknown as ClusterView;
  expect(new ShardMeter().measure(cluster, []).total.lag).toBeNull();
});
