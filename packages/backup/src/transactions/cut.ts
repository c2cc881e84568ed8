// Decides where the replays of a point end, so that no shard has run its part of a transaction that another lacks.
//
// A shard runs its part only after all other participants have stored their records. So the offsets of one instant are
// a consistent cut (Chandy and Lamport, 1985): every part in it has all records in it, and the parts that have not run
// can be completed from those. The marks of a round are from different instants, but one instant lies between the
// `settledOffset` and the `offset` of all of them. Moving each replay back to before its first part that lacks a record,
// until there is none, gives the latest consistent cut, which is therefore not before that instant.
import {
  decideTransaction,
  formatTransactionKey,
  type TransactionInfo,
  type TransactionState,
} from '@undermoon/migration/internal';
import { hasSlot, type SlotRanges } from '@undermoon/slots';

import { listOthers, type TransactionRecord } from './records.ts';

/** The life of one record. An offset is where the command or its MULTI starts, -1 in a snapshot, or Infinity for never. */
export interface Trace {
  readonly record: TransactionRecord;
  readonly storedAt: number;
  /** The first offset at which a replay has the record. */
  readonly storedUntil: number;
  readonly ranAt: number;
  readonly abortedAt: number;
}

/** The offsets at which a replay may end. */
export interface Bounds {
  readonly lowest: number;
  /** The other shards' replays have the records of all parts before this, unless they are moved back. */
  readonly settled: number;
  readonly wanted: number;
  readonly highest: number;
}

/** What the history of one mark has. */
export interface ShardRecords extends Bounds {
  readonly slots: SlotRanges;
  /** By key, or `null` if the history is unreadable. */
  readonly traces: ReadonlyMap<string, Trace> | null;
}

interface Located {
  readonly shard: ShardRecords;
  readonly trace: Trace;
}

/** A part, or the step of a home, that a cut can include or not. */
interface Run extends Located {
  /** The records of the other participants, as far as they were found. */
  readonly needs: readonly Located[];
  /** True if no cut may include it. */
  readonly isBarred: boolean;
}

/** The latest consistent cut that is as close to the wanted offsets as the bounds allow. */
export class Cut {
  readonly #shards: readonly ShardRecords[];
  readonly #excludedId: string | null;
  readonly #traces = new Map<string, Located>();
  readonly #offsets: Map<ShardRecords, number>;
  readonly #runs: readonly Run[];

  /** @param excludedId A transaction that must not take effect. */
  constructor(shards: readonly ShardRecords[], excludedId: string | null) {
    this.#shards = shards;
    this.#excludedId = excludedId;
    const all = shards.flatMap((shard) =>
      Array.from(shard.traces?.values() ?? [], (trace) => ({ shard, trace })),
    );
    // A record stays in the history of its server when its slot migrates, and two marks can share a history.
    for (const one of all) {
      const { info } = one.trace.record;
      const key = formatTransactionKey(info);
      if (!this.#traces.has(key) || hasSlot(one.shard.slots, info.slot)) this.#traces.set(key, one);
    }
    this.#runs = all
      .filter(({ shard, trace }) => isWithin(trace.ranAt, shard))
      .map((one) => this.#createRun(one));
    this.#offsets = new Map(shards.map((shard) => [shard, shard.highest]));
    this.#moveBack();
    const latest = new Map(this.#offsets);
    for (const [shard, offset] of latest) this.#offsets.set(shard, Math.min(offset, shard.wanted));
    this.#moveForward(latest);
  }

  getOffset(shard: ShardRecords): number {
    return this.#offsets.get(shard) ?? shard.wanted;
  }

  /** The parts that the cut has although another participant's record is missing, because a bound was in the way. */
  get torn(): TransactionInfo[] {
    return this.#runs
      .filter((run) => this.#has(run) && !this.#isSupported(run))
      .map(({ trace }) => trace.record.info)
      .filter((info) => this.#listStates(info).includes('refused'));
  }

  /** Decides about a participant that is prepared at the cut. Returns `null` if that needs an unreadable history. */
  decide(info: TransactionInfo): 'commit' | 'abort' | null {
    const states = this.#listStates(info);
    const isExcluded = info.id === this.#excludedId;
    return decideTransaction(isExcluded ? [...states, 'refused'] : states);
  }

  findHome({ id, home }: TransactionInfo): TransactionRecord | undefined {
    return home === null ? undefined : this.#find(id, home)?.trace.record;
  }

  #createRun({ shard, trace }: Located): Run {
    const { info } = trace.record;
    const others = listOthers(info);
    const isMissing = (slot: number): boolean =>
      this.#find(info.id, slot) === undefined && !this.#isUnreadable(slot);
    return {
      shard,
      trace,
      needs: others.flatMap((slot) => this.#find(info.id, slot) ?? []),
      // The records of a settled part may have been deleted before the other shards' snapshots.
      isBarred:
        info.id === this.#excludedId || (trace.ranAt >= shard.settled && others.some(isMissing)),
    };
  }

  #moveBack(): void {
    for (let hasMoved = true; hasMoved;) {
      hasMoved = false;
      for (const run of this.#runs) {
        const { shard, trace } = run;
        if (trace.ranAt < shard.lowest || !this.#has(run) || this.#isSupported(run)) continue;
        this.#offsets.set(shard, trace.ranAt);
        hasMoved = true;
      }
    }
  }

  /** Adds the records that the parts need. They were stored earlier, so this adds nothing that happened after them. */
  #moveForward(latest: ReadonlyMap<ShardRecords, number>): void {
    for (let hasMoved = true; hasMoved;) {
      hasMoved = false;
      for (const run of this.#runs) {
        for (const { shard, trace } of this.#has(run) ? run.needs : []) {
          const offset = trace.storedUntil;
          if (offset <= this.getOffset(shard) || offset > (latest.get(shard) ?? 0)) continue;
          this.#offsets.set(shard, offset);
          hasMoved = true;
        }
      }
    }
  }

  #has({ shard, trace }: Run): boolean {
    return trace.ranAt < this.getOffset(shard);
  }

  #isSupported({ isBarred, needs }: Run): boolean {
    return !isBarred && needs.every(({ shard, trace }) => trace.storedAt < this.getOffset(shard));
  }

  /** A record that was deleted after its commit still counts as committed. */
  #listStates(info: TransactionInfo): (TransactionState | null)[] {
    return listOthers(info).map((slot) => {
      const found = this.#find(info.id, slot);
      if (found === undefined) return this.#isUnreadable(slot) ? null : 'refused';
      const { storedAt, ranAt, abortedAt } = found.trace;
      const offset = this.getOffset(found.shard);
      if (ranAt < offset) return 'committed';
      return storedAt < offset && offset <= abortedAt ? 'prepared' : 'refused';
    });
  }

  #find(id: string, slot: number): Located | undefined {
    return this.#traces.get(formatTransactionKey({ id, slot }));
  }

  #isUnreadable(slot: number): boolean {
    return this.#shards.some(({ slots, traces }) => traces === null && hasSlot(slots, slot));
  }
}

function isWithin(offset: number, { lowest, settled, highest }: Bounds): boolean {
  return Math.min(lowest, settled) <= offset && offset < highest;
}
