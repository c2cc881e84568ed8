import {
  getStatus,
  type ClusterStatus,
  type ClusterSummary,
  type ProblemCode,
  type Status,
} from '@undermoon/admin';
import {
  formatOutage,
  formatReplicaSync,
  getCompletedFraction,
  getProxyHealth,
  nameShards,
  formatRole,
} from '@undermoon/admin/internal';
import { BrokerClientError } from '@undermoon/broker-api/client';
import { formatShape, isBrokerUnavailable } from '@undermoon/broker-api/internal';
import { formatDuration, groupBy } from '@undermoon/runtime';

import type { Command } from '../command-line.ts';
import {
  formatProxyTable,
  formatShardTable,
  formatTotals,
  type ShardColumn,
} from '../output/cluster-tables.ts';
import { formatComponents } from '../output/margin-counts.ts';
import { hasColor, NO_CLUSTERS, NO_PROXIES, printJson, printText } from '../output/print.ts';
import {
  formatProblems,
  getTextStyle,
  LABEL_WIDTH,
  wrap,
  type TextStyle,
} from '../output/problem-list.ts';
import { paint } from '../output/status-table.ts';
import { formatAmount } from '../output/units.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { printStatusWithoutBroker, PROXY_FLAG, rememberProxies } from './status-without-broker.ts';
import { addConnectionFlags } from './suggested-commands.ts';

/** The exit code when an administrator must act, for example because a failover could lose data. */
export const EXIT_NEEDS_ATTENTION = 3;

const SAMPLE_MS = 200;
const INDENT = ' '.repeat(LABEL_WIDTH);
const COLUMNS: readonly ShardColumn[] = [
  'SHARD',
  'SLOTS',
  'MASTER',
  'REPLICAS',
  'LAG',
  'KEYS',
  'MEMORY',
  'OPS/S',
];

/** `undermoon status`. */
export const STATUS_COMMAND: Command = {
  name: 'status',
  args: [],
  summary: 'Show the health of the broker, the clusters and the proxies.',
  details:
    'Lists the problems with their fixes, then the shards with their load, then the proxies.\n' +
    'It tests whether a new client can read and write each shard, without changing any data.\n' +
    'Exits with code 3 if a problem is critical: reads or writes fail, a quarter of the commands ' +
    'fail, or failover is blocked or unavailable.\n' +
    'If no broker is available, it shows what the proxies know, and also exits with code 3.',
  flags: [PROXY_FLAG, ...BROKER_FLAGS],
  examples: [
    'undermoon status',
    'undermoon status --broker http://10.0.0.5:7799 --json',
    'undermoon status --proxy 10.0.1.1:6001',
  ],
  run: async (invocation) =>
    (await printStatusWithoutBroker(invocation))
      ? EXIT_NEEDS_ATTENTION
      : runWithBroker(invocation, showStatus),
};

async function showStatus(call: Call): Promise<number> {
  const { admin, brokerUrl, invocation } = call;
  try {
    const status = await getStatus({ ...admin, sampleMs: SAMPLE_MS });
    if (invocation.has('json')) printJson(toStatusJson(brokerUrl, status));
    else {
      const shown = { ...status, problems: addConnectionFlags(invocation, status.problems) };
      printText(formatStatus(brokerUrl, shown, getTextStyle(hasColor(invocation.env))));
    }
    await rememberProxies(invocation, status.snapshot);
    return status.needsAttention ? EXIT_NEEDS_ATTENTION : 0;
  } catch (error) {
    if (!(error instanceof BrokerClientError) || !isBrokerUnavailable(error)) throw error;
    await printStatusWithoutBroker(invocation, error);
    return EXIT_NEEDS_ATTENTION;
  }
}

/** Converts a cluster for `--json`. A shard names its servers instead of containing them. */
export function toClusterJson(cluster: ClusterSummary): unknown {
  const shards = cluster.shards.map(({ id, master, replicas, service, traffic }) => {
    const { address, slots, keyCount, memoryBytes, maxMemoryBytes, lagMs } = master;
    const servers = {
      master: address,
      replicas: replicas.map((replica) => replica.address),
      inSyncReplicas: replicas.flatMap((replica) => (replica.isInSync ? replica.address : [])),
    };
    return {
      id,
      slots,
      ...service,
      ...servers,
      keyCount,
      memoryBytes,
      maxMemoryBytes,
      lagMs,
      traffic,
    };
  });
  return { ...cluster, shards };
}

function toStatusJson(url: string, status: Status): unknown {
  const { epoch, massFailures, blocked, proxies } = status.snapshot;
  return {
    broker: { url, isAvailable: true, version: status.brokerVersion, running: status.brokers },
    problems: status.problems,
    margin: status.margin,
    certificates: status.certificates,
    coordinators: { massFailures },
    epoch,
    clusters: status.clusters.map(toClusterJson),
    blockedFailovers: blocked,
    proxies: proxies.map((proxy) => ({
      ...proxy,
      report: undefined,
      health: getProxyHealth(proxy),
    })),
  };
}

function formatStatus(url: string, status: Status, style: TextStyle): string {
  const { snapshot } = status;
  // A broker that lost metadata may not know all clusters and proxies, so do not claim that there are none.
  const isComplete = snapshot.differences.length === 0;
  const sections = [
    formatProblems(status.problems, style),
    [
      ...wrap('broker   ', url, style.columns),
      ...formatBrokers(status, style),
      ...formatCertificates(status),
      ...formatMargin(status, style),
      ...(isComplete && snapshot.clusters.length === 0 ? [NO_CLUSTERS] : []),
      ...(isComplete && snapshot.proxies.length === 0 ? [NO_PROXIES] : []),
    ],
    ...status.clusters.flatMap((cluster) => [
      [
        ...formatCluster(cluster, status, style),
        ...(cluster.role ? wrap('role     ', formatRoleLine(cluster.role), style.columns) : []),
        ...wrap('backup   ', formatBackup(cluster), style.columns),
      ],
      formatShardTable(cluster.shards, COLUMNS, style),
    ]),
    snapshot.proxies.length === 0 ? [] : formatProxyTable(snapshot.proxies, style),
  ];
  return sections
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join('\n'))
    .join('\n\n');
}

function formatBrokers({ brokers }: Status, { columns }: TextStyle): string[] {
  if (brokers === null || brokers.length < 2) return [];
  const names = brokers.map(({ address, isLeader }) =>
    isLeader ? `${address} (leader)` : address,
  );
  return wrap(INDENT, `${brokers.length} running: ${names.join(', ')}`, columns);
}

function formatMargin({ margin, clusters }: Status, { columns }: TextStyle): string[] {
  if (margin === null || clusters.length === 0) return [];
  const freeServerCount = clusters.flatMap(({ freeServers }) => freeServers).length;
  return [
    ...`${margin.summary}.`
      .split(/(?<=\.) /)
      .flatMap((sentence, i) => wrap(i === 0 ? 'margin   ' : INDENT, sentence, columns)),
    ...wrap(INDENT, formatComponents(margin.components, freeServerCount), columns),
  ];
}

function formatCertificates({ certificates }: Status): string[] {
  const [first] = certificates;
  if (first === undefined) return [];
  const date = new Date(first.expiresAt * 1000).toISOString().slice(0, 10);
  return [`tls      the first certificate expires on ${date} (${first.kind} ${first.address})`];
}

function formatRoleLine(role: NonNullable<ClusterStatus['role']>): string {
  return `${formatRole(role)}${role.location === null ? '' : `, from ${role.location}`}`;
}

function formatBackup({ backup }: ClusterStatus): string {
  if (backup === null) return 'none';
  const { isStale, ageMs, report } = backup;
  if (ageMs === null || report === null) return 'no restorable point yet';
  // BACKUP_STALE has the error of a stale backup.
  const error = isStale || report.error === null ? '' : `; an archiver reports: ${report.error}`;
  return `${isStale ? 'stale' : report.mode}, newest point ${formatDuration(ageMs)} ago, in ${report.location}${formatVerification(backup)}${error}`;
}

function formatVerification(backup: NonNullable<ClusterStatus['backup']>): string {
  const { damage, sampleAgeMs, verificationAgeMs } = backup;
  const checks = Object.entries({ sampled: sampleAgeMs, 'verified in full': verificationAgeMs })
    .flatMap(([name, ageMs]) => (ageMs === null ? [] : `${name} ${formatDuration(ageMs)} ago`))
    .join(', ');
  return checks && `; ${checks}: ${damage.length > 0 ? 'damaged' : 'ok'}`;
}

function describeShape(
  { name, shape, shards, freeServers, blocker }: ClusterStatus,
  { problems }: Status,
): string[] {
  if (shape === null) return [];
  const { layout, replicas, plannedShardCount } = shape;
  const isUnknown = problems.some(
    ({ code, cluster }) => cluster === name && code === 'ACCESS_DENIED',
  );
  const groups = [...groupBy(shards, (shard) => formatReplicaSync(shard, replicas))];
  const sync =
    replicas === 0
      ? 'no shard has a second copy of its data'
      : isUnknown
        ? 'not all replicas could be checked'
        : groups
            .map(
              ([text, group]) =>
                `${text} in ${groups.length === 1 ? 'every shard' : nameShards(group)}`,
            )
            .join('; ');
  const free =
    freeServers.length === 0 ? '' : `; ${formatAmount(freeServers.length, 'free server')}`;
  const lines = [`${sync}${free}${layout === 'chunks' ? '; laid out in chunks' : ''}`];
  if (plannedShardCount === null) return lines;
  const state =
    blocker === null ? `follow it with "undermoon cluster scale ${name}"` : `blocked: ${blocker}`;
  return [
    ...lines,
    `changing to ${formatShape({ shards: plannedShardCount, replicas })}; ${state}`,
  ];
}

function formatHeadline(cluster: ClusterStatus, status: Status, style: TextStyle): string {
  const { name, health, isHealthy, problems, shards } = cluster;
  const outage = formatOutage(cluster);
  const has = (code: ProblemCode): boolean =>
    status.problems.some((each) => each.code === code && each.subject === name);
  const isServed = shards.every(
    ({ master, service }) => service.writes === 'ok' || master.slotCount === 0,
  );
  const isBlind = status.snapshot.service?.blindness?.usesBroker === false;
  const summary =
    outage ?? (health === 'unhealthy' ? formatAmount(problems.length, 'problem') : health);
  const notes = [
    has('ERROR_RATE_HIGH') && 'many commands fail',
    has('RECENT_DATA_LOSS') && 'writes may have been lost recently',
    isBlind && 'reads and writes were not tested',
  ].filter((note) => note !== false);
  return [
    paint(summary, health === 'unhealthy' ? 'bad' : 'good', style),
    ...(cluster.role?.role === 'standby' ? ['a standby, which serves no clients by design'] : []),
    ...(!isHealthy && outage === null && isServed ? ['every shard can be read and written'] : []),
    ...notes.map((note) => paint(note, 'caution', style)),
  ].join('; ');
}

function formatCluster(cluster: ClusterStatus, status: Status, style: TextStyle): string[] {
  const { name, migrations } = cluster;
  const lines = [
    `cluster  ${name}: ${formatHeadline(cluster, status, style)}`,
    ...[formatTotals(cluster), ...describeShape(cluster, status)].flatMap((text) =>
      wrap(INDENT, text, style.columns),
    ),
  ];
  if (migrations.length === 0) return lines;
  const slotCount = migrations.reduce((sum, migration) => sum + migration.slotCount, 0);
  const percent = Math.floor(getCompletedFraction(migrations) * 100);
  const stall = migrations.find(({ progress }) => progress?.problem)?.progress?.problem;
  const state =
    percent < 100
      ? `${percent}% done`
      : (stall ?? 'waiting for the new replicas and the broker to confirm the handover');
  const text = `${slotCount} slots are migrating, ${state}; see "undermoon cluster migrations ${name}"`;
  return [...lines, ...wrap(INDENT, text, style.columns)];
}
