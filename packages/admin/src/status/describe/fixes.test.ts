import { groupBy } from '@undermoon/runtime';
import { expect, it } from 'vitest';

import { DEMO } from '../../../test/snapshots.ts';
import type { FixDetails } from './fix-details.ts';
import { FIXES } from './fixes.ts';
import { getInstructions } from './installation.ts';
import { getShape } from '../judge/shards.ts';

const KUBERNETES = 'kubernetes/shop/cache';
const POD = 'cache-b-1.cache-storage.shop.svc.cluster.local';

/** The commands that work in each installation, apart from those for Redis. */
const COMMANDS = {
  manual: /^(?:undermoon (?!machine)|etcdctl)/,
  'up:/demo': /^(?:undermoon (?!machine)|etcdctl)/,
  machines: /^(?:systemctl|journalctl|timedatectl|undermoon (?!upgrade|proxy remove|backup run))/,
  compose: /^docker (?!.* undermoon (?:machine|upgrade|backup (?:run|init)))/,
  [KUBERNETES]:
    /^kubectl -n shop (?!.* undermoon (?:machine|upgrade|forget|proxy (?:add|remove)|backup|cluster (?:scale|convert|config set demo maxmemory)))/,
};
const REDIS_TEXT = /^(?:[A-Z]{3}|appendonly|client-output|repl-|lease$)/;

/** The details that several codes share. */
const COMMON = {
  subject: 'node1:7001',
  cluster: 'demo',
  proxy: 'node1:6001',
  address: 'node1:6001',
  host: 'node1',
  master: 'node2:7001',
  name: 'maxmemory',
  shardCount: 2,
  replicas: 1,
  report: null,
};
const PATH = {
  from: { name: 'node1:6001', host: 'node1' },
  to: { name: 'node2:6001', host: 'node2' },
  sourceHosts: ['node1'],
  ports: [6001],
};
const FORCE = { command: 'undermoon proxy failover node1:6001 --force', loss: 'all data' };
const DATA = { server: 'node1:7001', kind: 'unreleased' } as FixDetails['SERVER_NOT_EMPTY']['data'];

/** The other details, with a variant for each command that a fix can name. */
const VARIANTS: Record<string, readonly object[]> = {
  STANDBY_BEHIND: [{ isRunning: true }, { location: 's3://backups/demo' }],
  CLUSTER_DEMOTED: [{}, { isSuperseded: true }],
  METADATA_LOST: [{}, { hasConflicts: true }],
  BROKER_CUT_OFF: [{ broker: 'the broker' }],
  FAILOVER_BLOCKED: [FORCE],
  PROXY_UNREACHABLE: [{ needsSpare: true }],
  REPLICA_UNREACHABLE: [{ replaceableProxy: 'node1:6001' }],
  PROXY_UNUSABLE: [{ port: 6001 }],
  PROXY_FAILED: [{ state: 'down' }, { downServers: ['node1:7002'] }, { downServers: [] }],
  SHARD_DOWN: [{ usesSpares: true }],
  SERVER_NOT_EMPTY: [{ data: DATA }],
  DISK_WRITE_ERROR: [{ canSwitch: true }],
  ACCESS_DENIED: [{ variable: null }],
  CLIENT_PORTS_UNREACHABLE: [{ vantage: 'the broker' }],
  CLIENTS_WAITING: [{ waitsFor: 'server' }, { waitsFor: 'link' }, { waitsFor: 'routes' }],
  ERROR_RATE_HIGH: [
    { type: 'NOPERM', user: 'shop', commands: ['set'] },
    { type: 'NOAUTH' },
    { type: 'OOM' },
  ],
  MEMORY_HIGH: [{ cluster: 'chunks' }],
  MIGRATION_UNSUPPORTED: [{ legacyProxy: 'node1:6001', upgradedProxy: 'node2:6001' }],
  PROXY_DRAINED: [{}, { purpose: 'reboot' }],
  SPARE_UNREACHABLE: [{}, { cluster: null }],
  SPARES_RESERVED: [{ neededBy: 'demo' }],
  SPARE_UNUSABLE: [{ chunkCluster: null }, { chunkCluster: 'demo' }],
  SHARD_IN_ONE_ZONE: [{ replicaProxy: 'node2:6001' }],
  LINK_DOWN: [PATH],
  SYNC_SETTINGS_UNSUITABLE: [
    { settings: { 'client-output-buffer-limit': 'replica 512mb 0 0' }, needsRestart: false },
    { settings: { 'repl-timeout': '60' }, needsRestart: true },
  ],
  RECEIPTS_DENIED: [{ user: 'default' }],
  LARGE_COPIES: [{}, { prefix: null }, { prefix: 'jobs:' }],
  BACKLOG_SMALL: [{ size: '64mb' }],
  SHARD_SETTINGS_DIFFER: [{}, { name: 'databases' }],
  NO_PASSWORD: [{ setting: 'password' }],
};

const shapes = [{ ...getShape({}, DEMO), layout: 'shards' } as const];
const ROWS = Object.entries(FIXES).flatMap(([code, getFix]) =>
  (VARIANTS[code] ?? [{}]).flatMap((variant) =>
    Object.entries(COMMANDS).map(([installation, allowed]) => {
      const how = getInstructions({ installation, shapes });
      return {
        code,
        kind: how.kind,
        allowed,
        fix: getFix({ ...COMMON, ...variant } as never, how),
      };
    }),
  ),
);

it('has a fix for every code in every installation', async () => {
  const sections = [...groupBy(ROWS, ({ code }) => code)].map(([code, rows]) => {
    const lines = [...groupBy(rows, ({ fix }) => fix)].map(
      ([fix, same]) => `  ${[...new Set(same.map(({ kind }) => kind))].join(', ')}: ${fix}\n`,
    );
    return `${code}\n${lines.join('')}`;
  });
  await expect(sections.join('\n')).toMatchFileSnapshot('./fixes.snapshot.txt');
});

it('names only commands that work in the installation', () => {
  for (const { code, allowed, fix } of ROWS) {
    expect(fix, code).toMatch(/^[A-Z].*[^.]$/);
    expect(fix, code).not.toMatch(/undefined|null|NaN/);
    const quoted = fix
      .split('"')
      .filter((text, index) => index % 2 === 1 && !REDIS_TEXT.test(text));
    for (const command of quoted) expect(command, code).toMatch(allowed);
  }
});

it('names the unit, service or container of a Redis server', () => {
  const log = (installation: string, address: string): string =>
    getInstructions({ installation }).log('redis', address);
  expect(log('machines', '10.0.0.2:7002')).toContain('-u undermoon-redis@7002" on 10.0.0.2');
  expect(log('compose', 'redis-b:6380')).toContain('logs --tail 100 redis-b"');
  expect(log(KUBERNETES, `${POD}:7002`)).toContain('logs --tail 100 cache-b-1 -c redis-2"');
  expect(log('kubernetes/a;reboot/b', `${POD}:7002`)).toBe('');
});
