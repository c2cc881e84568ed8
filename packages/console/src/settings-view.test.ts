import type { ProxyStatus } from '@undermoon/admin';
import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { buildSettings } from './settings-view.ts';

function createProxy(address: string, maxBytes: number, fields: object = {}): ProxyStatus {
  const usage = { maxBytes, evictionPolicy: 'noeviction', save: null };
  const report = { clientsMax: 10, servers: [{ address: `${address}-redis`, shard: 1, usage }] };
  return {
    address,
    nodes: report.servers,
    epoch: 1,
    desiredEpoch: 1,
    report,
    ...fields,
  } as unknown as ProxyStatus;
}

function listInForce(proxies: readonly ProxyStatus[], redis = {}) {
  const { settings } = buildSettings({ ...DEFAULT_CLUSTER_CONFIG, redis }, proxies);
  return Object.fromEntries(settings.map(({ name, inForce }) => [name, inForce]));
}

it('shows the values that servers use, and where they differ', () => {
  const settingProblems = [{ server: 'c-redis', name: 'hz', kind: 'drift', detail: '50' }];
  const proxies = [
    createProxy('a', 1),
    createProxy('b', 2),
    createProxy('c', 2, { settingProblems }),
  ];
  expect(listInForce(proxies, { hz: '20' })).toMatchObject({
    durability: [{ value: 'async', where: null }],
    maxmemory: [
      { value: '2', where: null },
      { value: '1', where: 'a-redis' },
    ],
    hz: [
      { value: '20', where: null },
      { value: '50', where: 'c-redis', problem: 'drift' },
    ],
    save: [],
  });
});

it('does not show a value as in force that every server has rejected', () => {
  const settingProblems = [{ server: 'a-redis', name: 'hz', kind: 'rejected', detail: 'ERR' }];
  expect(listInForce([createProxy('a', 1, { settingProblems })], { hz: 'x' })['hz']).toEqual([
    { value: null, where: 'a-redis', problem: 'rejected' },
  ]);
});

it('omits obsolete settings, and notes a proxy that is down', () => {
  const down = createProxy('b', 1, { epoch: null, report: undefined });
  expect(listInForce([createProxy('a', 1), down])).not.toHaveProperty('migration_scan_count');
  expect(buildSettings(DEFAULT_CLUSTER_CONFIG, [down]).notices).toHaveLength(1);
});
