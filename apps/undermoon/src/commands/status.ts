import {
  takeSnapshot,
  type ClusterCredentials,
  findBrokerProblem,
  findCoordinatorProblem,
  getCompletedFraction,
  getProxyHealth,
  describeMassFailures,
  getRunningMigrations,
  formatForceCommand,
  findClusterProblems,
  describeFailedProxy,
  type Snapshot,
  describeMigrationProblem,
  describeLegacyPeer,
} from '@undermoon/admin';
import type { ClusterName } from '@undermoon/cluster-meta';

import type { Command, Invocation } from '../command-line.ts';
import { formatStatusTable } from '../output/status-table.ts';
import { explainBrokerErrors } from './broker-refusal.ts';
import {
  BROKER_FLAGS,
  resolveBrokerTarget,
  withBroker,
  type BrokerTarget,
} from './broker-target.ts';
import { readCredentials } from './logins.ts';
import { hasColor, NO_CLUSTERS, NO_PROXIES, printJson, printText } from '../output/print.ts';

/** The exit code while something waits for a person, because going on by itself could lose data. */
const DECISION_WANTED = 3;

/** `undermoon status`. */
export const STATUS_COMMAND: Command = {
  name: 'status',
  args: [],
  summary: 'Show the broker, the clusters and their problems, and every proxy.',
  details:
    'It asks the broker, every proxy and every Redis server, and lists shards, roles, slots and health.\n' +
    'It ends with 3 while something waits for you: a failover that could lose data, no coordinator that runs,\n' +
    'coordinators that act on nothing since most proxies fail at once, or a broker that has old metadata\n' +
    'or cannot save it.',
  flags: BROKER_FLAGS,
  examples: ['undermoon status', 'undermoon status --broker http://10.0.0.5:7799 --json'],
  run: async (invocation) => {
    const target = resolveBrokerTarget(invocation);
    const { version, snapshot } = await explainBrokerErrors(target, () =>
      lookAt(target, readCredentials(invocation.env)),
    );
    if (invocation.has('json')) printJson(statusJson(target, version, snapshot));
    else printText(statusText(target, version, snapshot, invocation));
    const waits =
      snapshot.withheld.length > 0 ||
      snapshot.massFailures.length > 0 ||
      findCoordinatorProblem(snapshot) !== null ||
      findBrokerProblem(snapshot) !== null;
    return waits ? DECISION_WANTED : 0;
  },
};

function lookAt(
  target: BrokerTarget,
  logins: ClusterCredentials,
): Promise<{ version: string; snapshot: Snapshot }> {
  return withBroker(target, async (broker) => {
    const [version, snapshot] = await Promise.all([broker.version(), takeSnapshot(broker, logins)]);
    return { version, snapshot };
  });
}

function statusJson({ url }: BrokerTarget, version: string, snapshot: Snapshot): unknown {
  const clusters = snapshot.clusters.map((name) => {
    const problems = findClusterProblems(snapshot, name);
    return {
      name,
      isHealthy: problems.length === 0,
      problems,
      moves: getRunningMigrations(snapshot, name),
    };
  });
  const proxies = snapshot.proxies.map((proxy) => ({ ...proxy, health: getProxyHealth(proxy) }));
  const problem = findBrokerProblem(snapshot);
  const withheldFailovers = snapshot.withheld.map((failover) => ({
    ...failover,
    override: formatForceCommand(failover),
  }));
  const { epoch } = snapshot;
  const { massFailures } = snapshot;
  const coordinators = { problem: findCoordinatorProblem(snapshot), massFailures };
  return {
    broker: { url, version, problem },
    coordinators,
    epoch,
    clusters,
    withheldFailovers,
    proxies,
  };
}

function statusText(
  { url }: BrokerTarget,
  version: string,
  snapshot: Snapshot,
  invocation: Invocation,
): string {
  const lines = [`broker   ${url} (version ${version})`, `epoch    ${snapshot.epoch}`];
  const brokerProblem = findBrokerProblem(snapshot);
  if (brokerProblem !== null) lines.push(`         ${brokerProblem}`);
  const coordinatorProblem = findCoordinatorProblem(snapshot);
  if (coordinatorProblem !== null) lines.push(`failover ${coordinatorProblem}`);
  for (const problem of describeMassFailures(snapshot)) lines.push(`failover ${problem}`);
  for (const name of snapshot.clusters) {
    lines.push(...clusterLines(snapshot, name));
  }
  // There may be clusters and proxies that the broker does not know yet.
  const isWhole = snapshot.differences.length === 0;
  if (isWhole && snapshot.clusters.length === 0) lines.push(NO_CLUSTERS);
  for (const proxy of snapshot.proxies) {
    const { address, isFailed, isDrained } = proxy;
    if (isDrained) {
      lines.push(`drained  ${address}: no masters until "undermoon proxy undrain ${address}"`);
    }
    if (isFailed) lines.push(`failed   ${address}: ${describeFailedProxy(proxy)}`);
  }
  if (snapshot.proxies.length > 0) {
    lines.push('', formatStatusTable(snapshot, { hasColor: hasColor(invocation.env) }));
  } else if (isWhole) lines.push(NO_PROXIES);
  return lines.join('\n');
}

function clusterLines(snapshot: Snapshot, name: ClusterName): string[] {
  const problems = findClusterProblems(snapshot, name);
  const [only, ...others] = problems;
  const indent = ' '.repeat('cluster  '.length);
  const lines =
    others.length > 0
      ? [`${name}: ${problems.length} problems`, ...problems.map((text) => `${indent}- ${text}`)]
      : [`${name}: ${only ?? 'healthy'}`];
  const moves = getRunningMigrations(snapshot, name);
  if (moves.length > 0) {
    const slotCount = moves.reduce((sum, move) => sum + move.slotCount, 0);
    lines.push(
      `${indent}${slotCount} slots are being moved, ${Math.floor(getCompletedFraction(moves) * 100)} % done: "undermoon cluster migrations ${name}" lists all moves`,
    );
    const heldUp = moves.flatMap(({ progress }) => (progress === null ? [] : [progress]));
    if (heldUp.some(({ state }) => state === 'paused'))
      lines.push(`${indent}the moves are paused: its --resume goes on`);
    for (const move of heldUp) if (move.old !== '') lines.push(indent + describeLegacyPeer(move));
    for (const move of heldUp)
      if (move.problem !== '') lines.push(indent + describeMigrationProblem(move));
  }
  return [`cluster  ${lines[0]}`, ...lines.slice(1)];
}
