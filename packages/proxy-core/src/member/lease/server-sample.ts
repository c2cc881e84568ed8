import { joinHostPort, parseNodeAddress, parsePosition } from '@undermoon/cluster-meta';
import { findInfoField } from '../../protocol/info-field.ts';
import type { ServerSample } from './shard-state.ts';

/** The part of a sample that Redis itself reports. */
export type ServerReading = Omit<ServerSample, 'isTrusted' | 'aheadReplica'>;

/**
 * Parses the text of INFO. A server without replication IDs gets an empty history, so that only its offsets are
 * compared. Returns `null` if the text names no role, or if the server is a master that is still loading.
 */
export function parseReading(text: string, fallbackRunId: string): ServerReading | null {
  const get = (name: string): string | undefined => findInfoField(text, name) || undefined;
  const runId = get('run_id') ?? fallbackRunId;
  const isLoading = get('loading') === '1';
  const position = parsePosition({ get });
  if (!Number.isSafeInteger(position.offset)) return null;
  if (get('role') === 'master') {
    if (isLoading) return null;
    return { runId, following: null, isLinked: false, isResyncing: false, position };
  }
  const host = get('master_host') ?? '';
  const port = get('master_port') ?? '';
  // The master that this replica is configured to replicate.
  const following = parseNodeAddress(joinHostPort(host, port));
  if (following === null) return null;
  // If the master dies during a full sync, Redis reports the sync for another minute, so require recent I/O.
  const isResyncing = isLoading || Number(get('master_sync_last_io_seconds_ago')) <= 3;
  return { runId, following, isLinked: get('master_link_status') === 'up', isResyncing, position };
}
