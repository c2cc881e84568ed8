import { findBackendInfo } from '@undermoon/cluster-meta';
import { type RespValue, getReplyText } from '@undermoon/resp';
import { intersectRanges, type SlotRanges, subtractRanges } from '@undermoon/slots';
import type { TaskEnd } from '../task-end.ts';
import { isTaken, type MigrationRecord, withRecordEntry } from '../task-record.ts';

/** The migration protocol of undermoon 0.6, which transfers ownership first and the keys afterwards. */
export const LEGACY_VERSION = 'mgr-0.2';

/** The state of one migration, parsed from UMCTL INFO of an undermoon 0.6 proxy. */
export interface LegacyInfo {
  /** Empty if the proxy is not in a cluster. */
  readonly cluster: string;
  /** The task state, such as `PRE_CHECK`, or `null` if no task migrates these slots to that server. */
  readonly state: string | null;
  /** True if any migration of the proxy includes one of the slots. */
  readonly isMoving: boolean;
  /** True if the destination server is configured to have a replica. */
  readonly hasReplica: boolean;
}

/** Returns `null` if `reply` is not a valid UMCTL INFO reply. */
export function parseLegacyInfo(
  reply: RespValue | null,
  { ranges, meta }: TaskEnd,
): LegacyInfo | null {
  const parts = reply === null ? [] : getItems(reply);
  const section = (name: string): RespValue | undefined =>
    parts.find((_, i) => i % 2 === 1 && getReplyText(parts[i - 1] ?? { type: 'null' }) === name);
  const [head, ...lines] = getLines(section('Migration'));
  if (head?.startsWith('name: ') !== true) return null;
  const tasks = lines.map((line) => {
    const fields = line.split(' ');
    return { list: fields.slice(1, -4), to: fields.at(-2), state: fields.at(-1) };
  });
  const own = ranges.map((range) => range.join('-')).join(' ');
  const server = findBackendInfo(section('Replication') ?? null, meta.dstNodeAddress);
  const isShared = (range: string): boolean => {
    const [first = 0, last = 0] = range.split('-').map(Number);
    return ranges.some(([start, end]) => start <= last && first <= end);
  };
  return {
    cluster: head.slice('name: '.length),
    state:
      tasks.find(({ list, to }) => to === meta.dstNodeAddress && list.join(' ') === own)?.state ??
      null,
    isMoving: tasks.some(({ list }) => list.some(isShared)),
    hasReplica: server?.role === 'master' && server.peers.length > 0,
  };
}

/** Checks whether a source in this state redirects clients to the destination. */
export function hasReleasedSlots(state: string | null | undefined): boolean {
  return state === 'SCANNING' || state === 'FINAL_SWITCH' || state === 'SWITCH_COMMITTED';
}

/**
 * Returns the slots for which this server may have the only copy of a key, because the record does not mark them as
 * duplicates. An undermoon 0.6 source deletes the keys it has migrated, and a 0.6 destination keeps no record.
 */
export function findUnaccountedSlots(record: MigrationRecord, ranges: SlotRanges): SlotRanges {
  return findDuplicateEntries(record).reduce(
    (left, entry) => subtractRanges(left, entry.ranges),
    ranges,
  );
}

/**
 * Returns the record for serving clients here, or `null` if stale keys are present that would shadow the incoming
 * ones.
 */
export function withArriving(record: MigrationRecord, ranges: SlotRanges): MigrationRecord | null {
  const hasCopies = findDuplicateEntries(record).some(
    (entry) => intersectRanges(entry.ranges, ranges).length > 0,
  );
  return hasCopies || isTaken(record, ranges) ? null : withLegacyEntry(record, ranges, 'arriving');
}

export function withLegacyEntry(
  record: MigrationRecord,
  ranges: SlotRanges,
  state: 'prepared' | 'arriving' | 'taken',
): MigrationRecord {
  return withRecordEntry(record, { ranges, state, attempt: LEGACY_VERSION, run: '' });
}

function findDuplicateEntries(record: MigrationRecord): MigrationRecord {
  return record.filter(({ state }) => state === 'staged' || state === 'handed-over');
}

function getItems(value: RespValue | undefined): readonly RespValue[] {
  return value?.type === 'array' ? value.items : [];
}

function getLines(value: RespValue | undefined): readonly string[] {
  return getItems(value).map((item) => getReplyText(item) ?? '');
}
