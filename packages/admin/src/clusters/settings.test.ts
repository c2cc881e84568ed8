import { DEFAULT_CLUSTER_CONFIG, type ClusterConfig } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { listSettings, planSettings } from './settings.ts';

const CONFIG: ClusterConfig = {
  ...DEFAULT_CLUSTER_CONFIG,
  durability: 'replicated',
  compressionStrategy: 'set_get_only',
  redis: { hz: '20' },
  redisLocked: 'save',
};

it('lists settings that can be set to their own values', () => {
  const values = Object.fromEntries(listSettings(CONFIG).map(({ name, value }) => [name, value]));
  expect(values).toMatchObject({ durability: 'replicated', split_commands: 'false', hz: '20' });
  expect(planSettings(CONFIG, values)).toEqual({ changes: [], risks: [], notes: [] });
});

it.each([
  [{ durability: 'replicated_strict' }, 0],
  [{ durability: 'ASYNC' }, 1],
  [{ durability: null }, 0],
  [{ durability: 'async' }, 1],
  [{ compression_strategy: null }, 1],
  [{ failover_max_loss: '60' }, 0],
  [{ failover_max_loss: '60', durability: 'async' }, 2],
])('finds the risks of %j', (settings, count) => {
  expect(planSettings(CONFIG, settings).risks).toHaveLength(count);
});

it('notes the changes that have no immediate effect', () => {
  expect(planSettings(CONFIG, { migration_scan_count: '5', HZ: null }).notes).toEqual([
    'Only undermoon 0.6 proxies read migration_scan_count.',
    'The Redis servers keep their hz until they restart.',
  ]);
});

it.each([
  ['split-commands', 'did you mean "split_commands"?'],
  ['maxmemory_policy', 'did you mean "maxmemory-policy"?'],
  ['appendonly', 'belong in redis.conf'],
  ['durability', 'not one of async, replicated, replicated_strict'],
  ['migration_paused', '--pause'],
  ['save', 'save is locked'],
])('explains why %s cannot be true', (name, message) => {
  expect(() => planSettings(CONFIG, { [name]: 'true' })).toThrow(message);
});
