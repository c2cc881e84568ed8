import { findBackendInfo, type NodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';

/** A replica's sync state, as reported by its master's proxy. */
export type SyncReport =
  /** The replica was in sync with the master `copiedMs` milliseconds ago. */
  | { readonly kind: 'copied'; readonly copiedMs: number }
  /** The replica has never been in sync, or the proxy does not know this pair. */
  | { readonly kind: 'unsure' }
  /** The proxy runs undermoon 0.6.2, which does not report it. */
  | { readonly kind: 'untold' };

export function parseSyncReport(
  reply: RespValue,
  master: NodeAddress,
  replica: NodeAddress,
): SyncReport {
  const info = findBackendInfo(reply, master);
  // If a master has several replicas, its proxy reports on the first.
  if (info?.role !== 'master' || info.peers[0]?.nodeAddress !== replica) return { kind: 'unsure' };
  if (info.status === null) return { kind: 'untold' };
  const copiedMs = info.status.lastInSyncAgoMs;
  return copiedMs === null ? { kind: 'unsure' } : { kind: 'copied', copiedMs };
}

/**
 * Checks whether a server's proxy reports it as a master. An undermoon 0.6.2 proxy does not report observed roles,
 * which counts as true.
 */
export function isReportedMaster(reply: RespValue, node: NodeAddress): boolean {
  if (reply.type === 'error') return true;
  const info = findBackendInfo(reply, node);
  return info?.role === 'master' && (info.status === null || info.status.observedRole === 'master');
}
