import type { ClusterName } from '@undermoon/cluster-meta';
import { formatTime, groupBy } from '@undermoon/runtime';

import { describeMigrationProblem } from '../../migrations/migration-progress.ts';
import { findAvailabilityProblems, findFailedProxyProblem } from './availability.ts';
import { findBackupWarnings } from './backups.ts';
import { findCertificateWarnings, listCertificates } from './certificates.ts';
import { findClientPortRecovery, withClientPortProblem } from './client-ports.ts';
import { findTrafficProblems } from './client-traffic.ts';
import { describeUnreachableBroker, findControlPlaneProblems } from './control-plane.ts';
import { findDampedProxies } from './damping.ts';
import { findDataLossProblems } from './data-loss.ts';
import { getInstructions } from '../describe/installation.ts';
import { addLinkProblems } from './link-problems.ts';
import { findOutdatedComponents } from './outdated-components.ts';
import { findWitnessWarnings } from './witnesses.ts';
import {
  createFinding,
  nameFirst,
  sortBySeverity,
  addFixes,
  type Finding,
  type Problem,
} from '../problem.ts';
import { findLeaseWarnings, findMemberWarnings, findRedundancyWarnings } from './redundancy.ts';
import { applyRoles } from './roles.ts';
import { findServiceProblems } from './service-problems.ts';
import { findSettingWarnings } from './setting-warnings.ts';
import { findUnfinishedChange } from './shard-problems.ts';
import { getShape, listShards } from './shards.ts';
import { getProxyHealth, isSpare, isUnsupported } from './conditions.ts';
import {
  getRunningMigrations,
  isUnresponsive,
  isUnused,
  type NodeStatus,
  type ProxyStatus,
  type RunningMigration,
  type Snapshot,
} from '../snapshot.ts';
import { findExistingDataProblem } from './existing-data.ts';
import { findReservedSpares, findUnusableSpares } from './spares.ts';
import { findUserWarnings } from './user-warnings.ts';
import { findDownSlots } from './down-slots.ts';
import { markProgress } from './planned-work.ts';
import { sum } from '../collect/rates.ts';
import { findUnfitServers } from './unfit-servers.ts';
import { findMovingKeys } from './moving-keys.ts';

/** A master that does not evict keys gets a warning at this share of `maxmemory`. */
const HIGH_MEMORY_SHARE = 0.9;

/**
 * Lists everything that a snapshot shows to be wrong, the most severe first. The stages of planned work are `info`.
 * @param brokerError Why the broker cannot be queried, if the snapshot has its last known metadata.
 */
export function findProblems(snapshot: Snapshot, brokerError: string | null = null): Problem[] {
  const { proxies, deployment } = snapshot;
  const outage = brokerError === null ? [] : findOutageProblems(snapshot, brokerError);
  const controlPlane = [...outage, ...findControlPlaneProblems(snapshot)];
  const conditions = {
    canFailOver: controlPlane.every(({ code }) => code === 'MASS_FAILURE'),
    spares: proxies.filter(isSpare),
  };
  const members = groupBy(proxies, ({ cluster }) => cluster);
  const problems = [
    ...findOutdatedComponents(snapshot),
    ...controlPlane,
    ...snapshot.clusters.flatMap((cluster) => {
      const own = { ...snapshot, proxies: members.get(cluster) ?? [] };
      const found = [
        ...findAvailabilityProblems(own, cluster, conditions),
        ...findMemoryProblems(own, cluster),
        ...own.proxies.flatMap(findFreeServerProblems),
        ...findMigrationProblems(own, cluster),
        ...findMovingKeys(getShape(own, cluster)),
        ...findUnfitServers(own.proxies, getShape(own, cluster)),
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
    ...findReservedSpares(snapshot),
    ...proxies.flatMap((proxy) =>
      proxy.nodes.filter(isUnused).flatMap((node) => findExistingDataProblem(proxy, node) ?? []),
    ),
    ...(snapshot.backups ?? []).flatMap(findBackupWarnings),
    ...(members.get(null) ?? []).flatMap((proxy) =>
      withClientPortProblem(findSpareProblems(proxy), proxy, snapshot),
    ),
    ...proxies.flatMap(findClientPortRecovery),
    ...findDampedProxies(snapshot),
    ...proxies.filter(({ isDrained }) => isDrained).map(describeDrainedProxy),
    ...findRedundancyWarnings(snapshot, deployment?.brokers ?? null),
    ...findWitnessWarnings(snapshot),
    ...proxies.filter(isUnsupported).map(describeUnsupportedProxy),
    ...findLeaseWarnings(snapshot),
    ...findSettingWarnings(proxies),
    ...(deployment?.users ?? []).flatMap(({ cluster, status }) =>
      findUserWarnings(cluster, status),
    ),
    ...findCertificateWarnings(listCertificates(snapshot), snapshot.time / 1000),
  ];
  const causes = addLinkProblems(snapshot, problems);
  const effects = findServiceProblems(snapshot, causes);
  const findings = markProgress(snapshot, applyRoles(snapshot, [...effects, ...causes]));
  return addFixes(sortBySeverity(findings), getInstructions(snapshot));
}

function findOutageProblems({ proxies }: Snapshot, brokerError: string): Finding[] {
  const reports = proxies.map(({ cluster, report, epoch, nodes }) => ({
    cluster: report?.cluster ?? cluster,
    slotCount: sum(
      (report?.servers ?? (epoch === null ? [] : nodes)).map(({ slotCount }) => slotCount),
    ),
    unavailableSlots: report?.unavailableSlots ?? 0,
  }));
  return [...findDownSlots(reports), describeUnreachableBroker(brokerError)];
}

/** Checks for a critical problem: clients fail, or failover is blocked or unavailable. */
export function needsAttention(
  snapshot: Snapshot,
  problems: readonly Problem[] = findProblems(snapshot),
): boolean {
  // The cluster of a blocked failover may be newer than the snapshot's list of clusters.
  return snapshot.blocked.length > 0 || problems[0]?.severity === 'critical';
}

// Replicas ignore `maxmemory` for replicated writes.
function findMemoryProblems(snapshot: Snapshot, cluster: ClusterName): Finding[] {
  const masters = snapshot.proxies
    .flatMap((proxy) => (proxy.cluster === cluster ? proxy.nodes : []))
    .filter((node) => node.role === 'master' && !isUnused(node));
  const details = { cluster, shardCount: masters.length };
  return masters.flatMap((node) => {
    const { address, isFull } = node;
    if (isFull) {
      const message = `Redis server ${address} has reached maxmemory and rejects writes`;
      return [createFinding('MEMORY_FULL', 'critical', address, { ...details, message })];
    }
    const share = getMemoryShare(node);
    if (share < HIGH_MEMORY_SHARE || node.evictsKeys !== false) return [];
    const message = `Redis server ${address} uses ${Math.floor(share * 100)}% of maxmemory, and will reject writes at the limit`;
    return [createFinding('MEMORY_HIGH', 'warning', address, { ...details, message })];
  });
}

function getMemoryShare({ memoryBytes, maxMemoryBytes }: NodeStatus): number {
  return memoryBytes === null || maxMemoryBytes === null ? 0 : memoryBytes / maxMemoryBytes;
}

function findMigrationProblems(snapshot: Snapshot, cluster: ClusterName): Finding[] {
  const migrations = getRunningMigrations(snapshot, cluster);
  const problems: Finding[] = [];
  if (migrations.some(({ progress }) => progress?.state === 'paused')) {
    const message = `the slot migrations of cluster ${cluster} are paused`;
    problems.push(createFinding('MIGRATION_PAUSED', 'info', cluster, { cluster, message }));
  }
  for (const migration of migrations) {
    const report = migration.progress;
    const mismatch = findVersionMismatch(snapshot, migration);
    if (mismatch !== null) problems.push(mismatch);
    if (mismatch !== null || report === null || report.problem === '') continue;
    const isHandedOver = report.state === 'handed over';
    const retry = report.state === 'paused' ? null : 'The source proxy keeps trying';
    problems.push(
      createFinding('MIGRATION_DELAYED', 'warning', report.to, {
        cluster,
        message: describeMigrationProblem(report),
        remediation: isHandedOver ? 'The destination already serves the slots' : retry,
        isHandedOver,
      }),
    );
  }
  return problems;
}

function describeUnsupportedProxy({ address, cluster }: ProxyStatus): Finding {
  const message = `proxy ${address} cannot be monitored, because it runs undermoon 0.6, or a release that is too new for this program`;
  return createFinding('PROXY_UNSUPPORTED', 'warning', address, { cluster, message });
}

// A source that runs undermoon 0.6 reports no progress, so this is concluded from the versions.
function findVersionMismatch(
  { proxies }: Snapshot,
  { from, to }: RunningMigration,
): Finding | null {
  const sides = proxies.filter(
    ({ epoch, nodes }) =>
      epoch !== null && nodes.some(({ address }) => address === from || address === to),
  );
  const legacy = sides.find(({ version }) => version === null);
  const current = sides.find(({ version }) => version !== null);
  if (legacy === undefined || current === undefined) return null;
  return createFinding('MIGRATION_UNSUPPORTED', 'critical', to, {
    cluster: current.cluster,
    message: `the migration from ${from} to ${to} is stalled and its slots may be unavailable, because proxy ${legacy.address} runs undermoon 0.6 and proxy ${current.address} does not`,
    legacyProxy: legacy.address,
    upgradedProxy: current.address,
  });
}

function findSpareProblems(proxy: ProxyStatus): Finding[] {
  if (proxy.isFailed) return [findFailedProxyProblem(proxy)];
  const { address } = proxy;
  const health = getProxyHealth(proxy);
  if (health !== 'unreachable' && health !== 'Redis down') return [];
  const down = proxy.nodes.filter(isUnresponsive);
  const what =
    health === 'unreachable'
      ? 'is unreachable'
      : `has an unreachable Redis server: ${nameFirst(down)}`;
  return [
    createFinding('SPARE_UNREACHABLE', 'info', address, {
      message: `spare proxy ${address} ${what}`,
    }),
  ];
}

function findFreeServerProblems({ cluster, epoch, isFailed, nodes }: ProxyStatus): Finding[] {
  if (epoch === null || isFailed) return [];
  return nodes
    .filter((node) => isUnused(node) && isUnresponsive(node))
    .map(({ address }) =>
      createFinding('SPARE_UNREACHABLE', 'info', address, {
        cluster,
        message: `free Redis server ${address} is unreachable`,
      }),
    );
}

function describeDrainedProxy({ address, cluster, drainedUntil }: ProxyStatus): Finding {
  if (drainedUntil !== undefined) {
    const time = formatTime(drainedUntil * 1000, 'seconds');
    return createFinding('PROXY_DRAINED', 'info', address, {
      cluster,
      message: `proxy ${address} is drained for a reboot, and keeps its place until ${time}`,
      remediation: 'It takes its masters back once it is in sync',
      purpose: 'reboot',
    });
  }
  return createFinding('PROXY_DRAINED', 'info', address, {
    cluster,
    message: `proxy ${address} is drained, and gets masters only in a failover`,
    purpose: 'maintenance',
  });
}
