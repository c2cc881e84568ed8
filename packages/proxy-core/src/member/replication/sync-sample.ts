import type { FullSync, ReplicationHistory } from '@undermoon/cluster-meta';
import { findInfoField } from '../../protocol/info-field.ts';
import type { ObservedReplica } from '../../stats/observed-role.ts';
import type { Position } from '../lease/position.ts';
import { parseHistory } from './history.ts';

/** A replica as its master lists it in INFO. Unlike ROLE, that includes those that are still receiving a snapshot. */
export interface ListedReplica extends ObservedReplica {
  /** True once it has its snapshot and receives the stream of writes. */
  readonly isOnline: boolean;
}

/** What the INFO of a server says about full syncs. */
export interface SyncSample {
  /** The size of its data, or 0 if it does not report that, as Kvrocks. */
  readonly dataBytes: number;
  readonly history: ReplicationHistory | null;
  /** The lowest offset from which a replica can resume, or `Infinity` without a backlog. */
  readonly backlogOffset: number;
  readonly replicas: readonly ListedReplica[];
  /** The keys that its child process has saved so far, or `null` if it has none. */
  readonly savedKeyCount: number | null;
  /** It is writing a new AOF, or is about to. */
  readonly isRewritingAof: boolean;
  /** The snapshot that it is receiving or loading as a replica. */
  readonly incoming: FullSync | null;
}

export function parseSyncSample(info: string): SyncSample {
  const read = (name: string): number => Math.max(0, Number(findInfoField(info, name)) || 0);
  const hasChild = read('rdb_bgsave_in_progress') + read('aof_rewrite_in_progress') > 0;
  return {
    // The first is a difference of estimates, which can underflow on an empty server.
    dataBytes: Math.min(read('used_memory_dataset'), read('used_memory')),
    history: parseHistory(info),
    backlogOffset:
      read('repl_backlog_active') === 1 ? read('repl_backlog_first_byte_offset') - 1 : Infinity,
    replicas: parseReplicas(info).filter(({ port }) => port > 0),
    savedKeyCount: hasChild ? read('current_save_keys_processed') : null,
    isRewritingAof: read('aof_rewrite_in_progress') + read('aof_rewrite_scheduled') > 0,
    incoming: read('master_sync_in_progress') === 1 ? parseIncoming(read) : null,
  };
}

/**
 * Lists all replication clients of a master. Slot transfers and archivers have port 0. Valkey lists the two connections
 * of a dual-channel sync separately, and the one for the snapshot stands for the replica only until the other exists.
 */
export function parseReplicas(info: string): ListedReplica[] {
  const lines = [...info.matchAll(/^slave\d+:ip=(.*?),port=(\d+)(?:,state=(\w+))?.*/gm)];
  // The connection for the snapshot may lack the announced host.
  const mainPorts = lines.filter(([line]) => line.includes('type=main-channel')).map((m) => m[2]);
  return lines
    .filter(([line, , port]) => !line.includes('type=rdb-channel') || !mainPorts.includes(port))
    .map(([, host = '', port, state = 'online']) => ({
      host,
      port: Number(port),
      offset: 0,
      isOnline: state === 'online',
    }));
}

function parseIncoming(read: (name: string) => number): FullSync {
  return read('loading') + read('async_loading') > 0
    ? {
        phase: 'loading',
        bytes: read('loading_loaded_bytes'),
        totalBytes: read('loading_total_bytes'),
      }
    : {
        phase: 'receiving',
        bytes: read('master_sync_read_bytes'),
        totalBytes: read('master_sync_total_bytes'),
      };
}

/** Predicts whether a master would accept a partial sync from this position, by the rule of PSYNC. */
export function canResume({ history, backlogOffset }: SyncSample, from: Position): boolean {
  const older = history?.older;
  const isKnown =
    from.history === history?.id || (from.history === older?.id && from.offset <= older.offset);
  return isKnown && from.offset >= backlogOffset;
}
