import {
  describeFailedProxy,
  describeLegacyPeer,
  describeMigrationProblem,
  getCompletedFraction,
  getProxyHealth,
  getStatus,
  type ClusterStatus,
  type Status,
} from '@undermoon/admin';
import { BrokerClientError, isBrokerUnavailable } from '@undermoon/broker-api/client';

import type { Command, Invocation } from '../command-line.ts';
import {
  formatWarning,
  hasColor,
  NO_CLUSTERS,
  NO_PROXIES,
  printJson,
  printText,
} from '../output/print.ts';
import { formatStatusTable } from '../output/status-table.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { printStatusWithoutBroker, PROXY_FLAG, readSeeds } from './status-without-broker.ts';

/** The exit code when an administrator must act, for example because a failover could lose data. */
const EXIT_NEEDS_ATTENTION = 3;

/** `undermoon status`. */
export const STATUS_COMMAND: Command = {
  name: 'status',
  args: [],
  summary: 'Show the health of the broker, the clusters and the proxies.',
  details:
    'Queries the broker, every proxy and every Redis server, and lists shards, roles, slots and health.\n' +
    'Exits with code 3 if manual action is required: a failover is blocked because it could lose data,\n' +
    'no coordinator is running, failover is suspended because most proxies failed at once,\n' +
    'or the broker has outdated metadata or cannot persist it.\n' +
    'If no broker is available, --proxy shows what the proxies know, and also exits with code 3.',
  flags: [PROXY_FLAG, ...BROKER_FLAGS],
  examples: [
    'undermoon status',
    'undermoon status --broker http://10.0.0.5:7799 --json',
    'undermoon status --proxy 10.0.1.1:6001',
  ],
  run: (invocation) => runWithBroker(invocation, showStatus),
};

async function showStatus(call: Call): Promise<number> {
  const { admin, brokerUrl, invocation } = call;
  const seeds = readSeeds(invocation);
  try {
    const status = await getStatus(admin);
    if (invocation.has('json')) printJson(toStatusJson(brokerUrl, status));
    else printText(formatStatus(brokerUrl, status, invocation));
    return status.needsAttention ? EXIT_NEEDS_ATTENTION : 0;
  } catch (error) {
    if (!(error instanceof BrokerClientError) || !isBrokerUnavailable(error)) throw error;
    await printStatusWithoutBroker(call, seeds, error);
    return EXIT_NEEDS_ATTENTION;
  }
}

function toStatusJson(url: string, status: Status): unknown {
  const { epoch, massFailures, blocked, proxies } = status.snapshot;
  return {
    broker: {
      url,
      isAvailable: true,
      version: status.brokerVersion,
      problem: status.brokerProblem,
      running: status.brokers,
    },
    warnings: status.warnings,
    certificates: status.certificates,
    coordinators: { problem: status.coordinatorProblem, massFailures },
    epoch,
    clusters: status.clusters,
    blockedFailovers: blocked,
    proxies: proxies.map((proxy) => ({ ...proxy, health: getProxyHealth(proxy) })),
  };
}

function formatStatus(url: string, status: Status, invocation: Invocation): string {
  const { snapshot, brokerVersion, brokerProblem, coordinatorProblem } = status;
  const lines = [
    `broker   ${url} (API version ${brokerVersion})`,
    ...formatBrokers(status),
    ...formatCertificates(status),
    `epoch    ${snapshot.epoch}`,
  ];
  if (brokerProblem !== null) lines.push(`         ${brokerProblem}`);
  if (coordinatorProblem !== null) lines.push(`failover ${coordinatorProblem}`);
  for (const problem of status.massFailureProblems) lines.push(`failover ${problem}`);
  lines.push(...status.clusters.flatMap(formatCluster));
  // A broker that lost metadata may not know all clusters and proxies, so do not claim that there are none.
  const isComplete = snapshot.differences.length === 0;
  if (isComplete && snapshot.clusters.length === 0) lines.push(NO_CLUSTERS);
  for (const proxy of snapshot.proxies) {
    const { address, isFailed, isDrained } = proxy;
    if (isDrained) {
      lines.push(
        `drained  ${address}: gets masters only in a failover until you run "undermoon proxy undrain ${address}"`,
      );
    }
    if (isFailed) lines.push(`failed   ${address}: ${describeFailedProxy(proxy)}`);
  }
  lines.push(...status.warnings.map(formatWarning));
  if (snapshot.proxies.length > 0) {
    lines.push('', formatStatusTable(snapshot, { hasColor: hasColor(invocation.env) }));
  } else if (isComplete) lines.push(NO_PROXIES);
  return lines.join('\n');
}

function formatBrokers({ brokers }: Status): string[] {
  if (brokers === null || brokers.length < 2) return [];
  const names = brokers.map(({ address, isLeader }) =>
    isLeader ? `${address} (leader)` : address,
  );
  return [`         ${brokers.length} running: ${names.join(', ')}`];
}

function formatCertificates({ certificates }: Status): string[] {
  const [first] = certificates;
  if (first === undefined) return [];
  const date = new Date(first.expiresAt * 1000).toISOString().slice(0, 10);
  return [`tls      the first certificate expires on ${date} (${first.kind} ${first.address})`];
}

function formatCluster({ name, problems, migrations }: ClusterStatus): string[] {
  const [only, ...others] = problems;
  const indent = ' '.repeat('cluster  '.length);
  const lines =
    others.length > 0
      ? [`${name}: ${problems.length} problems`, ...problems.map((text) => `${indent}- ${text}`)]
      : [`${name}: ${only ?? 'healthy'}`];
  if (migrations.length > 0) {
    const slotCount = migrations.reduce((sum, migration) => sum + migration.slotCount, 0);
    lines.push(
      `${indent}${slotCount} slots are migrating, ${Math.floor(getCompletedFraction(migrations) * 100)} % done; see "undermoon cluster migrations ${name}"`,
    );
    const reports = migrations.flatMap(({ progress }) => (progress === null ? [] : [progress]));
    if (reports.some(({ state }) => state === 'paused'))
      lines.push(`${indent}migrations are paused; resume them with --resume`);
    for (const migration of reports)
      if (migration.legacy !== '') lines.push(indent + describeLegacyPeer(migration));
    for (const migration of reports)
      if (migration.problem !== '') lines.push(indent + describeMigrationProblem(migration));
  }
  return [`cluster  ${lines[0]}`, ...lines.slice(1)];
}
