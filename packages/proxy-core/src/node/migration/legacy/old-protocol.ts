import { findBackendInfo } from '@undermoon/cluster-meta';
import { type RespValue, textOf } from '@undermoon/resp';
import { intersectRanges, type SlotRanges, subtractRanges } from '@undermoon/slots';
import type { TaskEnd } from '../task-end.ts';
import { isTaken, type MoveRecord, withRecordEntry } from '../task-record.ts';

/** The protocol of undermoon 0.6: the ownership first, the keys afterwards. */
export const OLD_VERSION = 'mgr-0.2';

/** What UMCTL INFO of such a proxy says about one migration. */
export interface OldInfo {
  /** Empty: it is in no cluster. */
  readonly cluster: string;
  /** As `PRE_CHECK`; null: it moves these slots to that server by no task. */
  readonly state: string | null;
  /** Whether any of its migrations has one of the slots. */
  readonly isMoving: boolean;
  /** Whether it wants the destination's server to have a replica. */
  readonly hasReplica: boolean;
}

/** Null: this is no reply to UMCTL INFO. */
export function parseOldInfo(reply: RespValue | null, { ranges, meta }: TaskEnd): OldInfo | null {
  const parts = reply === null ? [] : itemsOf(reply);
  const section = (name: string): RespValue | undefined =>
    parts.find((_, i) => i % 2 === 1 && textOf(parts[i - 1] ?? { type: 'null' }) === name);
  const [head, ...lines] = linesOf(section('Migration'));
  if (head?.startsWith('name: ') !== true) return null;
  const tasks = lines.map((line) => {
    const words = line.split(' ');
    return { list: words.slice(1, -4), to: words.at(-2), state: words.at(-1) };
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

/** Whether a source in this state sends the clients of the slots to the destination. */
export function hasLetGo(state: string | null | undefined): boolean {
  return state === 'SCANNING' || state === 'FINAL_SWITCH' || state === 'SWITCH_COMMITTED';
}

/**
 * Those of the slots whose keys in this server may be the only ones: the record does not explain them as copies. A
 * source of 0.6 deletes what it has moved, and a destination of 0.6 keeps no record.
 */
export function unexplained(record: MoveRecord, ranges: SlotRanges): SlotRanges {
  return copiesIn(record).reduce((left, entry) => subtractRanges(left, entry.ranges), ranges);
}

/** The record once clients are served here. Null: old copies of keys are here, which would win over those that come. */
export function withArriving(record: MoveRecord, ranges: SlotRanges): MoveRecord | null {
  const hasCopies = copiesIn(record).some(
    (entry) => intersectRanges(entry.ranges, ranges).length > 0,
  );
  return hasCopies || isTaken(record, ranges) ? null : withOldEntry(record, ranges, 'arriving');
}

export function withOldEntry(
  record: MoveRecord,
  ranges: SlotRanges,
  state: 'invited' | 'arriving' | 'taken',
): MoveRecord {
  return withRecordEntry(record, { ranges, state, attempt: OLD_VERSION, run: '' });
}

function copiesIn(record: MoveRecord): MoveRecord {
  return record.filter(({ state }) => state === 'staged' || state === 'given');
}

function itemsOf(value: RespValue | undefined): readonly RespValue[] {
  return value?.type === 'array' ? value.items : [];
}

function linesOf(value: RespValue | undefined): readonly string[] {
  return itemsOf(value).map((item) => textOf(item) ?? '');
}
