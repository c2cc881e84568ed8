// Tracks how long a Redis server has been down and when its replica was last in sync. A coordinator needs both to
// fail over a proxy whose server has died.

import type { NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import type { SyncReport } from './replication-info.ts';
import { findObservedReplica } from '../../stats/proxy-role.ts';
import { getHealth, getMaster, type ObservedRole } from './replication.ts';

type ObservedMaster = Extract<ObservedRole, { kind: 'master' }>;

/** All times are from the monotonic clock. */
export interface ServerRecord {
  /** Time at which the server became unreachable, or `null` if it is reachable. */
  readonly downSince: number | null;
  /**
   * For a master, the last time at which its first replica had all of its data; this is kept after the master dies.
   * For a replica, the same as reported by its master's proxy. `null` if that has not happened since the server
   * became reachable or got this role.
   */
  readonly inSyncAt: number | null;
  /**
   * The last time at which a replica was connected to its master, or `null` if not since it became reachable or
   * began a full resync. This is weak evidence: a connection that drops all packets looks connected for a minute.
   */
  readonly linkedAt: number | null;
  /** The offset that a master's replica has yet to acknowledge, and the time at which the master had reached it. */
  readonly awaited: { readonly offset: number; readonly at: number } | null;
}

export const NO_RECORD: ServerRecord = {
  downSince: null,
  inSyncAt: null,
  linkedAt: null,
  awaited: null,
};

/** Returns the record updated with a new observation. */
export function recordObservation(
  before: ServerRecord,
  desired: ReplEntry,
  observed: ObservedRole,
  at: number,
): ServerRecord {
  if (observed.kind === 'unreachable') {
    const inSyncAt = desired.role === 'master' ? before.inSyncAt : null;
    return { ...NO_RECORD, downSince: before.downSince ?? at, inSyncAt };
  }
  if (desired.role === 'replica') {
    const linkedAt = computeLinkedAt(before, desired, observed, at);
    return { ...NO_RECORD, inSyncAt: linkedAt === null ? null : before.inSyncAt, linkedAt };
  }
  if (observed.kind !== 'master') return NO_RECORD;
  // After an outage the server may have restarted, with different data and offsets.
  return acknowledged(before.downSince === null ? before : NO_RECORD, desired, observed, at);
}

/** Returns the record for a new desired role. The sync state is kept only if the role and the partner are unchanged. */
export function recordRoleChange(
  before: ServerRecord,
  from: ReplEntry,
  to: ReplEntry,
): ServerRecord {
  const isSame = from.role === to.role && getPartner(from) === getPartner(to);
  return isSame ? before : { ...NO_RECORD, downSince: before.downSince };
}

/**
 * Returns a replica's record updated with a report that was requested from its master's proxy at `requestedAt`. Data
 * that the replica has acknowledged is still there as long as it has kept following this master, whatever has since
 * happened to the connection, the master or its proxy.
 */
export function recordSyncReport(
  before: ServerRecord,
  report: SyncReport,
  requestedAt: number,
): ServerRecord {
  const { linkedAt } = before;
  if (linkedAt === null || report.kind === 'unsure') return before;
  const inSyncAt = report.kind === 'copied' ? requestedAt - report.copiedMs : linkedAt;
  return { ...before, inSyncAt: Math.max(before.inSyncAt ?? inSyncAt, inSyncAt) };
}

function getPartner(desired: ReplEntry): NodeAddress | null {
  return desired.peers[0]?.nodeAddress ?? null;
}

/**
 * A disconnected replica keeps its data as long as it follows the same master. During a full resync it may have
 * only part of it.
 */
function computeLinkedAt(
  before: ServerRecord,
  desired: ReplEntry,
  observed: ObservedRole,
  at: number,
): number | null {
  const health = getHealth(desired, observed);
  if (health === 'ok' && getMaster(desired) !== null) return at;
  const isResyncing = observed.kind === 'replica' && observed.link === 'sync';
  return health === 'link-down' && !isResyncing ? before.linkedAt : null;
}

function acknowledged(
  before: ServerRecord,
  desired: ReplEntry,
  { offset, replicas }: ObservedMaster,
  at: number,
): ServerRecord {
  const partner = getPartner(desired);
  const replica =
    partner === null ? undefined : findObservedReplica(replicas, partner, desired.peers.length);
  const { inSyncAt } = before;
  const awaited = before.awaited ?? { offset, at };
  if (replica === undefined) return { ...NO_RECORD, inSyncAt, awaited };
  if (replica.offset >= offset) return { ...NO_RECORD, inSyncAt: at };
  if (replica.offset < awaited.offset) return { ...NO_RECORD, inSyncAt, awaited };
  return { ...NO_RECORD, inSyncAt: awaited.at, awaited: { offset, at } };
}
