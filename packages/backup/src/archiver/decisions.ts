// The archiver's decisions, as pure functions of the metadata and of what the servers reported.

import {
  type ClusterMeta,
  findResumableRange,
  getSyncState,
  hasVectorWrites,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';
import { isDeepEqual } from '@undermoon/runtime/node';

import type { Timeline } from '../archive/layout.ts';

/** How archivers appear in a server's `INFO replication`. */
export const ANNOUNCED_HOST = 'undermoon-backup';

/** The log after a snapshot may grow to a multiple of that, as with the rewrite of an AOF. */
const LOG_MAX = { bytes: 128 * 1024 * 1024, snapshots: 2 };

/** The state of a server whose process and role are those in the broker's record. */
export interface Sample {
  readonly address: string;
  readonly info: ReadonlyMap<string, string>;
  /** The slots that its migration record lists as taken. They were read before `info`. */
  readonly taken: SlotRanges;
  /** True if that record lists slots that it does not own: a transfer has begun, or their keys are not deleted yet. */
  readonly hasStrayKeys?: boolean;
  /** On the monotonic clock. */
  readonly repliedAt: number;
}

/** A timeline that is stored up to `end`, or will be. */
export interface Extent {
  readonly name: string;
  readonly replicationId: string;
  readonly start: number;
  readonly end: number;
  /** The sequence at which the snapshot that it descends from was taken. */
  readonly snapshotSequence: number;
  /** The number of commands that the shard's replicas had rejected by then. Default: 0. */
  readonly rejectedCount?: number;
}

/**
 * Checks whether a master may have been replaced, or may have deleted the keys of migrated slots, between two reads of
 * the metadata. Other changes raise the epoch too, and must not count, or slow rounds would all be discarded: a broker
 * lease is renewed every second for as long as a replica lags, and scaling takes many steps with shards that have no slots.
 */
export function mayHaveMovedData(before: ClusterMeta, after: ClusterMeta): boolean {
  if (after.epoch === before.epoch) return false;
  return !isDeepEqual(describeOwners(before), describeOwners(after));
}

function describeOwners({ id, config, nodes }: ClusterMeta): object {
  return { id, config, owners: nodes.filter(({ slots }) => slots.length > 0).map(withoutRenewal) };
}

function withoutRenewal(node: NodeMeta): object {
  if (getSyncState(node.sync) !== 'lagging') return node;
  return { ...node, sync: { ...node.sync, version: null, requestId: null } };
}

/**
 * Returns the highest archived offset from which a server accepts a partial resync. Trying PSYNC instead would make
 * the server fork after every miss.
 *
 * A newer snapshot takes precedence over a higher offset, because it can have data that the log lacks.
 */
export function findResumeOffset<T extends Extent>(
  timelines: readonly T[],
  { info }: Pick<Sample, 'info'>,
): { readonly parent: T; readonly offset: number } | null {
  const candidates = timelines
    .flatMap((parent) => {
      const range = findResumableRange(info, parent.replicationId);
      if (range === null) return [];
      const offset = Math.min(parent.end, range.end);
      return offset >= Math.max(parent.start, range.start) ? { parent, offset } : [];
    })
    .toSorted(
      (a, b) => a.parent.snapshotSequence - b.parent.snapshotSequence || a.offset - b.offset,
    );
  return candidates.at(-1) ?? null;
}

/**
 * Checks whether a replica or a slot migration needs a snapshot from this server. Redis writes one snapshot at a time,
 * at the pace of its slowest reader, so the archiver must get out of their way.
 */
export function isSnapshotContended({ info }: Pick<Sample, 'info'>): boolean {
  return [...info].some(
    ([name, value]) =>
      /^slave\d+$/.test(name) &&
      !value.includes('state=online') &&
      !value.startsWith(`ip=${ANNOUNCED_HOST},`),
  );
}

/**
 * Sums the master's commands that its in-sync replicas have rejected since they started. Returns `null` if it has none,
 * or if one was not sampled. A replica that rejects commands has other data than its master, as when a script has kept
 * writes from it with `redis.set_repl`.
 */
export function countRejected(
  master: NodeMeta,
  samples: ReadonlyMap<string, Sample>,
): number | null {
  let count: number | null = null;
  for (const { node } of master.sync?.inSync ?? []) {
    const replica = samples.get(node);
    if (replica === undefined) return null;
    count = (count ?? 0) + Number(replica.info.get('unexpected_error_replies') ?? 0);
  }
  return count;
}

/** Returns `countRejected` by master. While it is unknown, the last count stands: the log still has those commands. */
export function updateRejectedCounts(
  previous: ReadonlyMap<string, number>,
  nodes: readonly NodeMeta[],
  samples: ReadonlyMap<string, Sample>,
): ReadonlyMap<string, number> {
  const masters = nodes.filter(({ role }) => role === 'master');
  return new Map(
    masters.map((node) => [
      node.address,
      countRejected(node, samples) ?? previous.get(node.address) ?? 0,
    ]),
  );
}

/**
 * The servers that snapshots are taken from. With `auto` and `replica`, it is an in-sync replica if the shard has one
 * and none has rejected commands. `auto` uses the master if it has run VADD on Redis 8, which does not replicate updates.
 */
export type SnapshotSource = 'auto' | 'master' | 'replica';

/** Checks whether a shard's snapshot must come from its master. With `auto`, one that was not sampled may use vector sets. */
export function needsMasterSnapshot(
  source: SnapshotSource,
  master: Sample | undefined,
  followed: Sample,
): boolean {
  if (source !== 'auto') return source === 'master';
  return master === undefined || hasVectorWrites(master.info) || hasVectorWrites(followed.info);
}

/** A server that is shutting down pauses writes until its replicas acknowledge, which the archiver never does. */
export function isShuttingDown({ info }: Pick<Sample, 'info'>): boolean {
  return info.has('shutdown_in_milliseconds');
}

/** Returns the offset from which a replay takes so much longer than loading the data that a new snapshot is due. */
export function getRefreshOffset({
  start,
  snapshot,
}: Pick<Timeline, 'start' | 'snapshot'>): number {
  return start + Math.max(LOG_MAX.bytes, LOG_MAX.snapshots * snapshot.bytes);
}
