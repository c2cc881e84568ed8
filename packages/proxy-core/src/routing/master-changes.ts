import type { NodeAddress } from '@undermoon/cluster-meta';
import { hasSlot, SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import { getServerKind } from './backend-kind.ts';
import { intersect } from './departures.ts';
import { EMPTY_TABLE, type RoutingTable, toPeerIndex } from './routing-table.ts';
import { getSlotRuns } from './slot-runs.ts';

/** The slots `[start, end)` and their last known master. */
interface Segment {
  readonly start: number;
  readonly end: number;
  /** A local server or another proxy. */
  readonly owner: NodeAddress | null;
  readonly isLocal: boolean;
  /** True if a local server has ever been its master. */
  readonly wasLocal: boolean;
  /** The last known process of a local master, by which a restart is noticed, or `null` if it is unknown. */
  readonly runId: string | null;
  /** When the master last changed in a way that can lose writes, or `-Infinity` if it never has. */
  readonly changedMs: number;
  /** Like `changedMs`, but only for changes from or to a local server. */
  readonly changedHereMs: number;
  /** The owner before the last change, or `null` if that was a restart or the slots have migrated since. */
  readonly formerOwner: NodeAddress | null;
  /** The previous value of `changedMs`. All three times are monotonic. */
  readonly formerChangedMs: number;
}

/** Slots whose master has changed. Only the new master's proxy knows whether it has all writes of the old one. */
export interface MasterChange {
  readonly slots: SlotRanges;
  /** The old master or its proxy, or `null` after a restart or several changes. */
  readonly from: NodeAddress | null;
}

const NO_MASTER = {
  owner: null,
  isLocal: false,
  wasLocal: false,
  runId: null,
  changedMs: -Infinity,
  changedHereMs: -Infinity,
  formerOwner: null,
  formerChangedMs: -Infinity,
};
const NO_HISTORY: readonly Segment[] = [{ start: 0, end: SLOT_COUNT, ...NO_MASTER }];

/**
 * Remembers when each slot last got a master that may lack earlier writes, through a failover or a restart. A slot
 * migration does not count, because it takes all writes along.
 */
export class MasterChanges {
  /** The other proxies with slots, each with the time since which it has had any, or `-Infinity` if always. */
  arrivals: ReadonlyMap<NodeAddress, number> = new Map();
  /** The owners of the slots that have ever been local. */
  successors: ReadonlySet<NodeAddress | null> = new Set();
  /** The table that `#segments` reflects. */
  #table = EMPTY_TABLE;
  /** Ordered by slot. Together they cover every slot exactly once. */
  #segments: readonly Segment[] = NO_HISTORY;

  /**
   * Records the changes in a new table. Segments are split where its owners change, and merged where they are alike.
   */
  useTable(table: RoutingTable, nowMs: number): void {
    // The masters of another cluster, including the one for the JIT warm-up, say nothing about this one.
    if (table.clusterName !== this.#table.clusterName) this.#segments = NO_HISTORY;
    const segments: Segment[] = [];
    let next = 0;
    for (const run of getSlotRuns(table.slots)) {
      for (let { start } = run; start < run.end;) {
        const before = this.#segments[next];
        if (before === undefined) throw new RangeError('the segments do not cover all slots');
        const end = Math.min(run.end, before.end);
        const segment = this.#advance({ ...before, start, end }, table, run.value, nowMs);
        const last = segments.at(-1);
        if (last === undefined || !isAlike(last, segment)) segments.push(segment);
        else segments[segments.length - 1] = { ...last, end };
        if (end === before.end) next++;
        start = end;
      }
    }
    const arrival = table.clusterName === this.#table.clusterName ? nowMs : -Infinity;
    const proxies = segments.flatMap(({ owner, isLocal }) => (isLocal ? [] : (owner ?? [])));
    this.arrivals = new Map(proxies.map((each) => [each, this.arrivals.get(each) ?? arrival]));
    this.successors = new Set(segments.filter((each) => each.wasLocal).map(({ owner }) => owner));
    this.#segments = segments;
    this.#table = table;
  }

  /**
   * Lists the changes after `sinceMs` that affect the `written` slots. With `isLocalOnly`, changes between other
   * proxies are ignored.
   */
  list(written: SlotRanges, sinceMs: number, isLocalOnly: boolean): MasterChange[] {
    return this.#segments.flatMap((segment) => {
      if ((isLocalOnly ? segment.changedHereMs : segment.changedMs) <= sinceMs) return [];
      const slots = intersect(written, [segment.start, segment.end - 1]);
      const from = segment.formerChangedMs > sinceMs ? null : segment.formerOwner;
      return slots.length > 0 ? [{ slots, from }] : [];
    });
  }

  /** Returns a segment's history under a new table, in whose `slots` it has `value`. Without an owner, it is kept. */
  #advance(before: Segment, table: RoutingTable, value: number, nowMs: number): Segment {
    const isLocal = value >= 0;
    const owner = isLocal ? table.localNodes[value] : table.peers[toPeerIndex(value)]?.address;
    if (owner === undefined) return before;
    const isSame = owner === before.owner;
    // While the table names no process for this master, keep the last run ID, to compare it with the next.
    const runId = table.runs.get(owner) ?? (isSame ? before.runId : null);
    const after = { ...before, owner, isLocal, wasLocal: before.wasLocal || isLocal, runId };
    // A proxy that has just started cannot vouch for its own servers. Other proxies know the history of theirs.
    if (before.owner === null && !isLocal) return after;
    // No write is lost if the same master has not restarted, or if the slots have reached a new one by migration.
    const keepsWrites = isSame
      ? before.runId === null || before.runId === runId
      : isStillMaster(table, before) ||
        [this.#table, table].some((each) => hasMigration(each, before, owner));
    if (keepsWrites) return isSame ? after : { ...after, formerOwner: null };
    const changedHereMs = isLocal || before.isLocal ? nowMs : before.changedHereMs;
    const former = { formerOwner: isSame ? null : before.owner, formerChangedMs: before.changedMs };
    return { ...after, ...former, changedMs: nowMs, changedHereMs };
  }
}

function isAlike(one: Segment, other: Segment): boolean {
  const owners = ['owner', 'runId', 'formerOwner', 'wasLocal'] as const;
  const times = ['changedMs', 'changedHereMs', 'formerChangedMs'] as const;
  return [...owners, ...times].every((field) => one[field] === other[field]);
}

/** A failover in a Redis Cluster takes all slots from a node, so one that has slots left has migrated the others. */
function isStillMaster(table: RoutingTable, { owner }: Segment): boolean {
  // Among Redis servers, only the nodes of a Redis Cluster redirect.
  if (!getServerKind(table).redirects) return false;
  return getSlotRuns(table.slots).some(({ value }) => table.localNodes[value] === owner);
}

/** Checks whether a table lists a migration of the segment from its owner to `to`. */
function hasMigration(
  { migrations }: RoutingTable,
  { owner, start }: Segment,
  to: NodeAddress,
): boolean {
  return migrations.some(
    ({ ranges, tag }) =>
      tag.kind !== 'none' &&
      hasSlot(ranges, start) &&
      (owner === tag.meta.srcNodeAddress || owner === tag.meta.srcProxyAddress) &&
      (to === tag.meta.dstNodeAddress || to === tag.meta.dstProxyAddress),
  );
}
