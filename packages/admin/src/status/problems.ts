import type { ClusterName } from '@undermoon/cluster-meta';
import { formatTime, groupBy } from '@undermoon/runtime';

import { describeMigrationProblem } from '../migrations/migration-progress.ts';
import { findAvailabilityProblems, findFailedProxyProblem } from './availability.ts';
import { findBackupWarnings } from './backups.ts';
import { findCertificateWarnings, listCertificates } from './certificates.ts';
import { findClientPortRecovery, withClientPortProblem } from './client-ports.ts';
import { findTrafficProblems } from './client-traffic.ts';
import { findControlPlaneProblems } from './control-plane.ts';
import { findDataLossProblems } from './data-loss.ts';
import { adaptFixes } from './installation-fixes.ts';
import { getInstructions, type Instructions } from './installation.ts';
import { addLinkProblems } from './link-problems.ts';
import { findWitnessWarnings } from './witnesses.ts';
import { createProblem, nameFirst, sortBySeverity, type Problem } from './problem.ts';
import { findLeaseWarnings, findMemberWarnings, findRedundancyWarnings } from './redundancy.ts';
import { findServiceProblems } from './service-problems.ts';
import { findSettingWarnings } from './setting-warnings.ts';
import { findUnfinishedChange } from './shard-problems.ts';
import { getShape, listShards } from './shards.ts';
import {
  getProxyHealth,
  getRunningMigrations,
  isSpare,
  isUnresponsive,
  isUnused,
  type NodeStatus,
  type ProxyStatus,
  type RunningMigration,
  type Snapshot,
} from './snapshot.ts';
import { findExistingDataProblem } from './existing-data.ts';
import { findUnusableSpares } from './spares.ts';
import { findUserWarnings } from './user-warnings.ts';

/** A master that does not evict keys gets a warning at this share of `maxmemory`. */
const HIGH_MEMORY_SHARE = 0.9;

/** Lists everything that a snapshot shows to be wrong, the most severe first. */
export function findProblems(snapshot: Snapshot): Problem[] {
  return findProblemsWith(snapshot, []);
}

/** Like `findProblems`, with problems of the broker that the snapshot does not show. They affect the advice. */
export function findProblemsWith(
  snapshot: Snapshot,
  brokerProblems: readonly Problem[],
): Problem[] {
  const { proxies, deployment } = snapshot;
  const controlPlane = [...brokerProblems, ...findControlPlaneProblems(snapshot)];
  const conditions = {
    canFailOver: controlPlane.every(({ code }) => code === 'MASS_FAILURE'),
    spares: proxies.filter(isSpare),
  };
  const members = groupBy(proxies, ({ cluster }) => cluster);
  const how = getInstructions(snapshot);
  const problems = [
    ...controlPlane,
    ...snapshot.clusters.flatMap((cluster) => {
      const own = { ...snapshot, proxies: members.get(cluster) ?? [] };
      const found = [
        ...findAvailabilityProblems(own, cluster, conditions),
        ...findMemoryProblems(own, cluster),
        ...own.proxies.flatMap((proxy) => findFreeServerProblems(proxy, how)),
        ...findMigrationProblems(own, cluster),
        ...findUnfinishedChange(listShards(own.proxies), getShape(own, cluster)),
      ];
      const hasOutage =
        found.some(({ severity }) => severity === 'critical') ||
        (snapshot.service?.clusters ?? []).some(
          (each) => each.cluster === cluster && each.failures.length > 0,
        );
      return [...found, ...findTrafficProblems(own.proxies, cluster, hasOutage)];
    }),
    ...findDataLossProblems(snapshot),
    ...findMemberWarnings(snapshot),
    ...findUnusableSpares(snapshot),
    ...proxies.flatMap((proxy) =>
      proxy.nodes.filter(isUnused).flatMap((node) => findExistingDataProblem(proxy, node) ?? []),
    ),
    ...(snapshot.backups ?? []).flatMap(findBackupWarnings),
    ...(members.get(null) ?? []).flatMap((proxy) =>
      withClientPortProblem(findSpareProblems(proxy, how), proxy, snapshot, how),
    ),
    ...proxies.flatMap(findClientPortRecovery),
    ...proxies.filter(({ isDrained }) => isDrained).map(describeDrainedProxy),
    ...findRedundancyWarnings(snapshot, deployment?.brokers ?? null),
    ...findWitnessWarnings(snapshot),
    ...findLeaseWarnings(snapshot),
    ...findSettingWarnings(proxies),
    ...(deployment?.users ?? []).flatMap(({ cluster, status }) =>
      findUserWarnings(cluster, status),
    ),
    ...findCertificateWarnings(listCertificates(snapshot), snapshot.time / 1000),
  ];
  const causes = addLinkProblems(snapshot, problems);
  const effects = findServiceProblems(snapshot, causes, how);
  return adaptFixes(sortBySeverity([...effects, ...causes]), snapshot);
}

/**
 * Returns the messages of the problems that make a cluster unhealthy: a slot is not served, a replica is not in sync,
 * or a master rejects writes.
 */
export function findClusterProblems(snapshot: Snapshot, cluster: ClusterName): string[] {
  const full = findMemoryProblems(snapshot, cluster).filter(
    ({ severity }) => severity === 'critical',
  );
  return [...findAvailabilityProblems(snapshot, cluster), ...full].map(({ message }) => message);
}

/** Checks for a critical problem: clients fail, or failover is blocked or unavailable. */
export function needsAttention(snapshot: Snapshot): boolean {
  // The cluster of a blocked failover may be newer than the snapshot's list of clusters.
  return snapshot.blocked.length > 0 || findProblems(snapshot)[0]?.severity === 'critical';
}

// Replicas ignore `maxmemory` for replicated writes.
function findMemoryProblems(snapshot: Snapshot, cluster: ClusterName): Problem[] {
  const masters = snapshot.proxies
    .flatMap((proxy) => (proxy.cluster === cluster ? proxy.nodes : []))
    .filter((node) => node.role === 'master' && !isUnused(node));
  const nextCount = masters.length + 1;
  const scale =
    getShape(snapshot, cluster).layout === 'chunks'
      ? `"undermoon cluster scale ${cluster} --nodes <number>"`
      : `"undermoon cluster scale ${cluster} --shards ${nextCount}"`;
  const fix = `Delete keys, raise the limit with "undermoon cluster config set ${cluster} maxmemory <size>", or scale out with ${scale}`;
  return masters.flatMap((node) => {
    const { address, isFull } = node;
    if (isFull) {
      const message = `Redis server ${address} has reached maxmemory and rejects writes`;
      return [createProblem('MEMORY_FULL', 'critical', address, { cluster, message, fix })];
    }
    const share = getMemoryShare(node);
    if (share < HIGH_MEMORY_SHARE || node.evictsKeys !== false) return [];
    const message = `Redis server ${address} uses ${Math.floor(share * 100)}% of maxmemory, and will reject writes at the limit`;
    return [createProblem('MEMORY_HIGH', 'warning', address, { cluster, message, fix })];
  });
}

function getMemoryShare({ memoryBytes, maxMemoryBytes }: NodeStatus): number {
  return memoryBytes === null || maxMemoryBytes === null ? 0 : memoryBytes / maxMemoryBytes;
}

function findMigrationProblems(snapshot: Snapshot, cluster: ClusterName): Problem[] {
  const migrations = getRunningMigrations(snapshot, cluster);
  const problems: Problem[] = [];
  if (migrations.some(({ progress }) => progress?.state === 'paused')) {
    const message = `the slot migrations of cluster ${cluster} are paused`;
    const fix = `Resume them with "undermoon cluster migrations ${cluster} --resume"`;
    problems.push(createProblem('MIGRATION_PAUSED', 'info', cluster, { cluster, message, fix }));
  }
  for (const migration of migrations) {
    const report = migration.progress;
    const mismatch = findVersionMismatch(snapshot, migration);
    if (mismatch !== null) problems.push(mismatch);
    if (mismatch !== null || report === null || report.problem === '') continue;
    const advice =
      report.state === 'handed over'
        ? {
            remediation: 'The destination already serves the slots',
            fix: 'Start the replica and its proxy, or restore connectivity',
          }
        : {};
    problems.push(
      createProblem('MIGRATION_DELAYED', 'warning', report.to, {
        cluster,
        message: describeMigrationProblem(report),
        remediation: report.state === 'paused' ? null : 'The source proxy keeps trying',
        fix: `If it makes no progress, remove the cause or run "undermoon cluster migrations ${cluster} --cancel"`,
        ...advice,
      }),
    );
  }
  return problems;
}

// A source that runs undermoon 0.6 reports no progress, so this is concluded from the versions.
function findVersionMismatch(
  { proxies }: Snapshot,
  { from, to }: RunningMigration,
): Problem | null {
  const sides = proxies.filter(
    ({ epoch, nodes }) =>
      epoch !== null && nodes.some(({ address }) => address === from || address === to),
  );
  const legacy = sides.find(({ version }) => version === null);
  const current = sides.find(({ version }) => version !== null);
  if (legacy === undefined || current === undefined) return null;
  return createProblem('MIGRATION_UNSUPPORTED', 'critical', to, {
    cluster: current.cluster,
    message: `the migration from ${from} to ${to} is stalled and its slots may be unavailable, because proxy ${legacy.address} runs undermoon 0.6 and proxy ${current.address} does not`,
    fix: `If it started before the upgrade, roll back ${current.address} as docs/guides/upgrade-from-0.6.md describes. Otherwise, upgrade ${legacy.address}`,
  });
}

function findSpareProblems(proxy: ProxyStatus, how: Instructions): Problem[] {
  if (proxy.isFailed) return [findFailedProxyProblem(proxy, how)];
  const { address } = proxy;
  const health = getProxyHealth(proxy);
  if (health !== 'unreachable' && health !== 'Redis down') return [];
  const down = proxy.nodes.filter(isUnresponsive);
  const what =
    health === 'unreachable'
      ? 'is unreachable'
      : `has an unreachable Redis server: ${nameFirst(down)}`;
  return [
    createProblem('SPARE_UNREACHABLE', 'info', address, {
      message: `spare proxy ${address} ${what}`,
      fix: `Start the proxy and its Redis servers${how.start('host', address)}, or ${how.remove(address)}`,
    }),
  ];
}

function findFreeServerProblems(
  { cluster, epoch, isFailed, nodes }: ProxyStatus,
  how: Instructions,
): Problem[] {
  if (epoch === null || isFailed) return [];
  return nodes
    .filter((node) => isUnused(node) && isUnresponsive(node))
    .map(({ address }) =>
      createProblem('SPARE_UNREACHABLE', 'info', address, {
        cluster,
        message: `free Redis server ${address} is unreachable`,
        fix: `Start it${how.start('redis', address)}, so that it can replace a server that fails`,
      }),
    );
}

function describeDrainedProxy({ address, cluster, drainedUntil }: ProxyStatus): Problem {
  if (drainedUntil !== undefined) {
    const time = formatTime(drainedUntil * 1000, 'seconds');
    return createProblem('PROXY_DRAINED', 'info', address, {
      cluster,
      message: `proxy ${address} is drained for a reboot, and keeps its place until ${time}`,
      remediation: 'It takes its masters back once it is in sync',
      fix: `Wait before you reboot another machine. To keep its place until you undrain it, run "undermoon proxy drain ${address}"`,
    });
  }
  return createProblem('PROXY_DRAINED', 'info', address, {
    cluster,
    message: `proxy ${address} is drained, and gets masters only in a failover`,
    fix: `After the maintenance, run "undermoon proxy undrain ${address}"`,
  });
}
