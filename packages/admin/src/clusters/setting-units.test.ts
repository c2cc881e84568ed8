import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { planSettings } from './settings.ts';

it.each([
  ['maxmemory', '64 MiB', '64mb'],
  ['maxmemory', '1.5gb', '1536mb'],
  ['maxmemory', '1.5g', '1500000000'],
  ['maxmemory', ' 2GB ', '2GB'],
  ['maxmemory-clients', '5%', '5%'],
  [
    'client-output-buffer-limit',
    'pubsub 32 MiB 0.5mb 60 normal 0 0 0',
    'pubsub 32mb 512kb 60 normal 0 0 0',
  ],
  ['failover_max_loss', '1m30s', '90'],
  ['lua-time-limit', '1.5s', '1500'],
  ['slowlog-log-slower-than', '10ms', '10000'],
  ['slowlog-log-slower-than', '-1', '-1'],
  ['migration_bytes_per_second', '1 MiB', '1048576'],
])('stores %s %j as %j', (name, value, to) => {
  expect(planSettings(DEFAULT_CLUSTER_CONFIG, { [name]: value }).changes).toMatchObject([{ to }]);
});

it('does not round a duration', () => {
  expect(() => planSettings(DEFAULT_CLUSTER_CONFIG, { timeout: '500ms' })).toThrow('integer');
});
