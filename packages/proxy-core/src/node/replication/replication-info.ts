import { findBackendInfo, type NodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';

/** What the proxy of a master says about the copy at a replica. */
export type CopyReport =
  /** So many milliseconds ago, the replica had everything that the master had. */
  | { readonly kind: 'copied'; readonly copiedMs: number }
  /** There is no such moment, or the proxy does not know this pair. */
  | { readonly kind: 'unsure' }
  /** The proxy does not tell, because it runs undermoon 0.6.2. */
  | { readonly kind: 'untold' };

export function copyReportOf(
  reply: RespValue,
  master: NodeAddress,
  replica: NodeAddress,
): CopyReport {
  const info = findBackendInfo(reply, master);
  // If a master has several replicas, its proxy tells about the first.
  if (info?.role !== 'master' || info.peers[0]?.nodeAddress !== replica) return { kind: 'unsure' };
  if (info.status === null) return { kind: 'untold' };
  const copiedMs = info.status.lastInSyncAgoMs;
  return copiedMs === null ? { kind: 'unsure' } : { kind: 'copied', copiedMs };
}

/**
 * Whether a server has become a master, according to the proxy beside it. A proxy of undermoon 0.6.2 does not tell,
 * and counts as a yes.
 */
export function isMasterBy(reply: RespValue, node: NodeAddress): boolean {
  if (reply.type === 'error') return true;
  const info = findBackendInfo(reply, node);
  return info?.role === 'master' && (info.status === null || info.status.observedRole === 'master');
}
