import type { BackupReport, BackupStatus } from '@undermoon/broker-api/client';
import type { ReportChange } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

import { createLayout, observeLayout } from '../../test/reports.ts';
import { DEMO, healthyCluster, listFaults } from '../../test/snapshots.ts';
import { findProblems, needsAttention } from '../status/judge/problems.ts';
import type { Snapshot } from '../status/snapshot.ts';
import { runChecks } from './diagnose.ts';

const REPORT: BackupReport = {
  archiveId: 'a1',
  location: 's3://bucket/demo',
  mode: 'continuous',
  newestTime: 0,
  maxAgeMs: 60_000,
  periods: [],
  error: null,
};
const BACKUP: BackupStatus = {
  cluster: DEMO,
  isStale: false,
  ageMs: 0,
  report: REPORT,
  damage: [],
  retentionError: null,
  sampleAgeMs: 0,
  verificationAgeMs: null,
};

function listFindings(snapshot: Snapshot): string[] {
  return runChecks({ ...snapshot, backups: snapshot.backups ?? [BACKUP] }).checks.flatMap(
    ({ name, problems }) => problems.map(({ severity, code }) => `${name} ${severity} ${code}`),
  );
}

it('passes every check of a sound installation', () => {
  const { checks } = runChecks({ ...observeLayout(createLayout(2)), backups: [BACKUP] });
  expect(new Set(checks.map(({ status }) => status))).toEqual(new Set(['ok']));
});

it('reports a broker of an earlier release', () => {
  const { checks } = runChecks(observeLayout(createLayout(2)), undefined, ['10.0.0.1:7799']);
  expect(checks.find(({ name }) => name === 'versions')?.problems).toMatchObject([
    { code: 'VERSIONS_DIFFER', subject: '10.0.0.1:7799' },
  ]);
});

const DIFFER = 'configuration warning SHARD_SETTINGS_DIFFER';

it.each<[ReportChange, string[]]>([
  [{ version: '0.2.0' }, ['versions warning VERSIONS_DIFFER']],
  [{ usage: { version: '7.2.5' } }, []],
  [{ usage: { version: '8.0.1' } }, ['versions warning VERSIONS_DIFFER']],
  [{ usage: { hasVectorWrites: true } }, ['versions warning VECTOR_UPDATES_NOT_REPLICATED']],
  [{ usage: { hasAof: false } }, ['persistence warning NO_PERSISTENCE', DIFFER]],
  [{ usage: { hasAof: false, save: '3600 1' } }, [DIFFER]],
  [{ usage: { hasAof: false, evictionPolicy: 'allkeys-lru' } }, [DIFFER, DIFFER]],
  [{ usage: { databases: 16 } }, [DIFFER]],
  [{ usage: { databases: undefined } }, []],
  [{ openFilesMax: 1024 }, ['limits warning OPEN_FILES_LOW']],
  [{ clientCount: 9000 }, ['limits warning CLIENTS_HIGH']],
  [{ usage: { maxBytes: 0 } }, ['memory warning NO_MAXMEMORY', DIFFER]],
  [{ usage: { systemBytes: 2 ** 30 } }, ['memory warning MEMORY_OVERCOMMITTED']],
  [{ usage: { usedBytes: 2 ** 30 } }, ['memory critical MEMORY_FULL']],
  [{ coveredSlots: 0 }, ['health critical PROXY_BEHIND']],
  [{ hasPassword: false }, ['security warning NO_PASSWORD']],
  [{ hasControlPassword: false }, ['security warning NO_PASSWORD']],
  [{ hasBackendPassword: false }, ['security warning NO_PASSWORD']],
  [{ tlsMode: 'prefer' }, ['security warning NO_TLS']],
])('judges a proxy that reports %j', (change, findings) => {
  expect(listFindings(observeLayout(createLayout(2), change))).toEqual(findings);
});

it('finds missing spares, and replicas on the host of their master', () => {
  const snapshot = observeLayout(createLayout(2));
  const proxies = snapshot.proxies.map((proxy) => ({ ...proxy, host: 'a' }));
  const controlPlane = { members: [], failureQuorum: 1, usesSpares: true, etcd: null };
  expect(listFindings({ ...snapshot, proxies, controlPlane })).toEqual([
    'capacity warning NO_SPARE',
    'placement warning SHARD_ON_ONE_HOST',
  ]);
});

it.each([
  [true, true, []],
  [true, false, ['security warning ETCD_UNPROTECTED']],
  [false, true, ['security warning ETCD_UNPROTECTED']],
])('judges etcd with TLS %s and authentication %s', (hasTls, isAuthenticated, findings) => {
  const etcd = { hasTls, isAuthenticated };
  const controlPlane = { members: [], failureQuorum: 1, usesSpares: false, etcd };
  expect(listFindings({ ...observeLayout(createLayout(2)), controlPlane })).toEqual(findings);
});

it('softens production advice in a development setup, but not real problems', () => {
  const change = { hasPassword: false, tlsMode: 'disabled', openFilesMax: 256, coveredSlots: 0 };
  expect(listFindings(observeLayout(createLayout(2, '127.0.0'), change))).toEqual([
    'health critical PROXY_BEHIND',
    'limits info OPEN_FILES_LOW',
    'security info DEVELOPMENT_SECURITY',
  ]);
});

it('skips the checks for which no proxy has reported', () => {
  const { checks } = runChecks(healthyCluster());
  const skipped = checks.filter(({ status }) => status === 'skipped').map(({ name }) => name);
  expect(skipped).toEqual(['persistence', 'limits', 'memory', 'configuration', 'security']);
});

it.each([
  ['noeviction', 'warning'],
  ['allkeys-lru', 'info'],
])('reports a missing backup with %s as %s', (evictionPolicy, severity) => {
  const snapshot = observeLayout(createLayout(2), { usage: { evictionPolicy } });
  expect(listFindings({ ...snapshot, backups: [] })).toContain(`backup ${severity} NO_BACKUP`);
});

it.each<[Partial<BackupReport>, string]>([
  [{}, 'backup run demo s3://bucket/demo '],
  [{ mode: 'snapshot' }, 'backup snapshot demo s3://bucket/demo '],
  [{ location: '/a; reboot' }, 'backup run demo <location> '],
])('reports a stale backup with %j, and the cluster stays healthy', (change, command) => {
  const report = { ...REPORT, error: 'disk full', ...change };
  const backups = [{ ...BACKUP, isStale: true, ageMs: 120_000, report }];
  const snapshot = { ...observeLayout(createLayout(2)), backups };
  expect(listFindings(snapshot)).toEqual(['backup warning BACKUP_STALE']);
  const [problem] = findProblems(snapshot);
  expect(problem?.message).toMatch(/2 min old.*disk full/);
  expect(problem?.fix).toContain(command);
  expect(listFaults(snapshot)).toEqual([]);
  expect(needsAttention(snapshot)).toBe(false);
});

const DAMAGE = { object: 'a', message: 'a is missing', neededUntil: 0, needsReplay: false };

it.each<[string, Partial<BackupStatus>, string]>([
  ['BACKUP_DAMAGED', { damage: [DAMAGE, DAMAGE] }, 'a is missing (and at least 1 more)'],
  ['BACKUP_RETENTION_FAILING', { retentionError: 'access denied.' }, 'access denied'],
])('reports %s, and the cluster stays healthy', (code, change, cause) => {
  const snapshot = { ...observeLayout(createLayout(2)), backups: [{ ...BACKUP, ...change }] };
  expect(listFindings(snapshot)).toEqual([`backup warning ${code}`]);
  expect(findProblems(snapshot)[0]?.message).toContain(cause);
  expect(needsAttention(snapshot)).toBe(false);
});

it.each([
  [61_000, []],
  [3000, ['Run "undermoon cluster config set demo repl-backlog-size 40mb"']],
])('judges a backlog that fills in %d ms', (elapsedMs, fixes) => {
  const sizeBytes = 2 ** 20;
  const observe = (offset: number, time: number): Snapshot => ({
    ...observeLayout(createLayout(2), { usage: { backlog: { sizeBytes, offset, time } } }),
    backups: [BACKUP],
  });
  const { checks } = runChecks(observe(0, 0), observe(sizeBytes, elapsedMs));
  expect(checks.flatMap(({ problems }) => problems.map(({ fix }) => fix))).toEqual(fixes);
});

it('separates the sync settings that a cluster can store from the others', () => {
  const recommendedSettings = { 'replica-lazy-flush': 'yes', 'repl-diskless-load': 'disabled' };
  const snapshot = observeLayout(createLayout(2), { usage: { recommendedSettings } });
  const { checks } = runChecks({ ...snapshot, backups: [BACKUP] });
  expect(checks.flatMap(({ problems }) => problems.map(({ fix }) => fix))).toEqual([
    'Run "undermoon cluster config set demo replica-lazy-flush yes"',
    expect.stringContaining('Set "repl-diskless-load disabled" in redis.conf'),
  ]);
});
