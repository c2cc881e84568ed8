import type { FullSync } from '@undermoon/cluster-meta';
import { formatBytes } from '@undermoon/runtime';

/** Formats a full sync for a table cell, as in `loading 40%`. */
export function formatFullSync({ phase, bytes = 0, totalBytes = 0 }: FullSync): string {
  if (phase === 'blocked') return 'flushing or loading';
  if (totalBytes > 0) return `${phase} ${Math.min(100, Math.floor((100 * bytes) / totalBytes))}%`;
  return bytes > 0 ? `${phase} ${formatBytes(bytes)}` : phase;
}

/** Says what a replica is doing, as the predicate of a sentence. */
export function describeFullSync(sync: FullSync, master: string | null): string {
  if (sync.phase !== 'queued') return `is in a full sync from ${master} (${formatFullSync(sync)})`;
  const host = sync.waitsFor === 'source' ? "that master's host" : 'its own host';
  return `is queued for a full sync from ${master}, behind other syncs or a failover on ${host}`;
}
