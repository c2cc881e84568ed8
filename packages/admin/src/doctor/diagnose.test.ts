import type { ResourceCheck } from '@undermoon/broker-api/client';
import type { ReportChange } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

import { createLayout, observeLayout } from '../../test/reports.ts';
import { DEMO, healthyCluster } from '../../test/snapshots.ts';
import type { Snapshot } from '../status/snapshot.ts';
import { runChecks } from './diagnose.ts';

const NO_RISKS: ResourceCheck = { hostsCannotFail: [], clusters: [] };

function listFindings(snapshot: Snapshot, resources = NO_RISKS): string[] {
  return runChecks(snapshot, resources).checks.flatMap(({ name, problems }) =>
    problems.map(({ severity, code }) => `${name} ${severity} ${code}`),
  );
}

it('passes every check of a sound installation', () => {
  const { checks } = runChecks(observeLayout(createLayout(2)), NO_RISKS);
  expect(new Set(checks.map(({ status }) => status))).toEqual(new Set(['ok']));
});

const DIFFER = 'configuration warning SHARD_SETTINGS_DIFFER';

it.each<[ReportChange, string[]]>([
  [{ version: '0.2.0' }, ['versions warning PROXY_VERSIONS_DIFFER']],
  [{ usage: { version: '7.2.5' } }, []],
  [{ usage: { version: '8.0.1' } }, ['versions warning REDIS_VERSIONS_DIFFER']],
  [{ usage: { hasAof: false } }, ['persistence warning NO_PERSISTENCE', DIFFER]],
  [{ usage: { hasAof: false, save: '3600 1' } }, [DIFFER]],
  [{ usage: { hasAof: false, evictionPolicy: 'allkeys-lru' } }, [DIFFER, DIFFER]],
  [{ openFilesMax: 1024 }, ['limits warning OPEN_FILES_LOW']],
  [{ clientCount: 9000 }, ['limits warning CLIENTS_HIGH']],
  [{ usage: { maxBytes: 0 } }, ['memory warning NO_MAXMEMORY', DIFFER]],
  [{ usage: { systemBytes: 2 ** 30 } }, ['memory warning MEMORY_OVERCOMMITTED']],
  [{ usage: { usedBytes: 2 ** 30 } }, ['memory critical MEMORY_FULL']],
  [{ coveredSlots: 0 }, ['health critical PROXY_NOT_SERVING']],
  [{ hasPassword: false }, ['security warning NO_PASSWORD']],
  [{ hasControlPassword: false }, ['security warning NO_CONTROL_PASSWORD']],
  [{ hasBackendPassword: false }, ['security warning NO_BACKEND_PASSWORD']],
  [{ tlsMode: 'prefer' }, ['security warning NO_TLS']],
])('judges a proxy that reports %j', (change, findings) => {
  expect(listFindings(observeLayout(createLayout(2), change))).toEqual(findings);
});

it('finds missing spares, and replicas on the host of their master', () => {
  const snapshot = observeLayout(createLayout(2));
  const proxies = snapshot.proxies.map((proxy) => ({ ...proxy, host: 'a' }));
  const hosts = [{ host: 'a', reason: 'NO_REPLACEMENT' }] as const;
  const resources = { hostsCannotFail: ['a'], clusters: [{ name: DEMO, hosts }] };
  expect(listFindings({ ...snapshot, proxies }, resources)).toEqual([
    'capacity warning NO_SPARE',
    'placement warning CHUNK_ON_ONE_HOST',
  ]);
});

it('softens production advice in a development setup, but not real problems', () => {
  const change = { hasPassword: false, tlsMode: 'disabled', openFilesMax: 256, coveredSlots: 0 };
  expect(listFindings(observeLayout(createLayout(2, '127.0.0'), change))).toEqual([
    'health critical PROXY_NOT_SERVING',
    'limits info OPEN_FILES_LOW',
    'security info DEVELOPMENT_SECURITY',
  ]);
});

it('skips the checks for which no proxy has reported', () => {
  const { checks } = runChecks(healthyCluster(), NO_RISKS);
  const skipped = checks.filter(({ status }) => status === 'skipped').map(({ name }) => name);
  expect(skipped).toEqual(['persistence', 'limits', 'memory', 'configuration', 'security']);
});
