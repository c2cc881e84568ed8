// The roles of a cluster that has its own data: primary ⇄ fenced ⇄ demoted. standby-ops.ts has the standby.
import type { RoleStatus, StoredStandby } from '@undermoon/broker-api';
import { isSuperseded, type ClusterName } from '@undermoon/cluster-meta';
import { done, rejected, type StoreCommands, type StoreStep } from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import { withBackup, type StoreState } from '../state/model.ts';
import { clusterNotFound } from './cluster-ops.ts';

/** How long the process of a standby may be silent before another may take its place. */
const RUNNER_LEASE_MS = 5000;
/** A request that nobody waits for any more must not promote a standby whose process returns later. */
const PROMOTION_REQUEST_MS = 60_000;

/** Changes the role if it is still `from`. The caller has checked what the step needs at the proxies and in the archive. */
export function changeRole(
  state: StoreState,
  { name, from, to, leavesArchive = false }: StoreCommands['change-role'],
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const { role = 'primary', ...rest } = cluster.config;
  if (role === to) return done(state, []);
  if (role !== from || (from !== 'fenced' && to !== 'fenced')) {
    const message = `cluster ${name} has the role ${role}, and cannot go from ${from} to ${to}`;
    return rejected(state, 'ROLE_MISMATCH', message);
  }
  if (to === 'primary' && !leavesArchive && state.backups?.get(name)?.isSuperseded === true) {
    const message = `a standby of cluster ${name} has been promoted, so both would take writes`;
    return rejected(state, 'ROLE_MISMATCH', message);
  }
  const { superseded: _superseded, ...primary } = rest;
  const config =
    to === 'primary' ? primary : { ...(role === 'primary' ? primary : rest), role: to };
  const event = { kind: 'config-changed', name, role: to } as const;
  if (to !== 'primary' || !leavesArchive)
    return done(bumpCluster(state, { ...cluster, config }), [event]);
  const { backupArchiveId: _archive, ...alone } = primary;
  return done(bumpCluster(withBackup(state, name, null), { ...cluster, config: alone }), [event]);
}

/** Has a cluster whose standby was promoted let its clients go. A primary is fenced by that. */
export function supersede(state: StoreState, name: ClusterName): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined || isSuperseded(cluster.config)) return done(state, []);
  const { role = 'fenced' } = cluster.config;
  const config = { ...cluster.config, role, superseded: true } as const;
  return done(bumpCluster(state, { ...cluster, config }), [{ kind: 'config-changed', name, role }]);
}

export function isRunning({ seenAt, report }: StoredStandby, nowMs: number): boolean {
  return report?.phase !== 'stopped' && Math.abs(nowMs - seenAt) < RUNNER_LEASE_MS;
}

/** A report has no point while the standby loads. One of 0.2 has only the time, which is not after the sequence. */
export function getLastSequence(record: StoredStandby): Pick<StoredStandby, 'lastSequence'> {
  const lastSequence = record.report?.sequence ?? record.report?.pointTime ?? record.lastSequence;
  return lastSequence === undefined ? {} : { lastSequence };
}

/** Returns the status of each cluster that is not a primary. */
export function listRoles(state: StoreState, nowMs: number): RoleStatus[] {
  return [...state.clusters.values()].flatMap(({ name: cluster, config: { role } }) => {
    if (role === undefined) return [];
    const backup = state.backups?.get(cluster);
    const standby = backup?.standby;
    const { archiveId = null, location = null, report = null } = standby ?? {};
    const isAlive = standby !== undefined && isRunning(standby, nowMs);
    const pointTime = report?.pointTime ?? null;
    const time = isAlive ? standby.seenAt : nowMs;
    const isRequested = standby && Math.abs(nowMs - standby.requestedAt) < PROMOTION_REQUEST_MS;
    return {
      cluster,
      role,
      isSuperseded: backup?.isSuperseded ?? false,
      archiveId,
      location,
      report,
      ...(standby && getLastSequence(standby)),
      isRunning: isAlive,
      lagMs: pointTime === null ? null : Math.max(0, Math.round(time - pointTime)),
      promotion: isRequested ? standby.promotion : null,
      promotionError: standby?.promotionError ?? null,
    };
  });
}
