import { groupBy } from '@undermoon/runtime';
import { hasSlot, listSlots, type SlotRanges } from '@undermoon/slots';

import type { Mark } from '../archive/layout.ts';
import { toRanges } from '../archive/key-filter.ts';
import type { Write } from './command-decoder.ts';
import type { Interval } from './scan-log.ts';

/** A write, and where it was found. */
export interface FoundWrite {
  readonly interval: Interval;
  readonly write: Write;
}

/**
 * Decides where the replay of each slot stops: before the first write that was added for its shard, so that one replay
 * per shard is enough unless slots migrate.
 */
export class SlotStops {
  readonly #stops: FoundWrite[] = [];
  readonly #claims = new Map<number, { stop: FoundWrite; sequence: number; rank: number }>();

  /** Checks whether a shard has stopped before its further writes to a slot. */
  hasStopped(shard: number, slot: number): boolean {
    return this.#find(shard, slot) !== undefined;
  }

  /**
   * Two shards can claim a slot that migrates between two marks. A write to one of its keys proves that the shard had
   * it, and the source had it first. Otherwise the destination wins, because a source's log does not show the handover.
   */
  add(found: FoundWrite, slot: number, hasKey: boolean): void {
    const { owners, mark } = found.interval;
    const stop = this.#find(mark.shard, slot) ?? found;
    if (stop === found && this.#stops.at(-1) !== found) this.#stops.push(found);
    const isSource = owners.some(
      ({ shard, slots }) => shard === mark.shard && hasSlot(slots, slot),
    );
    const rank = hasKey ? Number(!isSource) : 2 + Number(isSource);
    const { sequence } = mark;
    const other = this.#claims.get(slot);
    if (other === undefined || (other.sequence === sequence && rank < other.rank))
      this.#claims.set(slot, { stop, sequence, rank });
  }

  addRanges(found: FoundWrite, slots: SlotRanges): void {
    for (const slot of listSlots(slots)) this.add(found, slot, false);
  }

  get slots(): SlotRanges {
    return toRanges(this.#claims.keys());
  }

  /**
   * Returns the marks at the stops. Each has the time of the last mark before its stop, so that no key counts as expired
   * too early.
   */
  createMarks(): Mark[] {
    return Array.from(
      groupBy([...this.#claims], ([, { stop }]) => stop),
      ([stop, claims]) => {
        const { interval, write } = stop;
        const {
          settledOffset: _,
          idleBytes: __,
          keyPrefixes: ___,
          ...previous
        } = interval.previous;
        const { prefixes } = write.placement;
        return {
          ...previous,
          ...write.stop,
          ...(prefixes.length > 0 && { keyPrefixes: prefixes }),
          shard: interval.mark.shard,
          replicationId: write.replicationId,
          slots: toRanges(claims.map(([slot]) => slot)),
        };
      },
    );
  }

  #find(shard: number, slot: number): FoundWrite | undefined {
    return this.#stops.find(
      ({ interval, write }) => interval.mark.shard === shard && hasSlot(write.slots, slot),
    );
  }
}
