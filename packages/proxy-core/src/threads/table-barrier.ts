import type { CancelTimer, Clock, Logger } from '@undermoon/runtime';
import { changedSlots } from '../routing/held-slots.ts';
import { EMPTY_TABLE, type RoutingTable } from '../routing/routing-table.ts';
import {
  BARRIER_IDLE,
  type BarrierEffect,
  type BarrierEvent,
  type BarrierState,
  stepBarrier,
} from './swap-barrier.ts';
import type { SignalMessage } from './loop-messages.ts';
import type { LoopThread } from './loop-thread.ts';
import type { ServingLoop } from '../serving/serving-loop.ts';
import { shareTable } from '../routing/shared-table.ts';

export interface TableBarrierParts {
  /** The event loop on which this runs. */
  readonly own: ServingLoop;
  readonly threads: readonly LoopThread[];
  readonly signalWord: Int32Array;
  /** How long an event loop may take to hold its commands. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Lets all event loops of a proxy change their routing table at the same point. First each loop holds the commands
 * for slots that change. Then all use the new table and let these commands go on. `core/loops/swap-barrier.ts`
 * decides.
 */
export class TableBarrier {
  readonly #parts: TableBarrierParts;
  #state: BarrierState<RoutingTable> = BARRIER_IDLE;
  /** The routing table that all event loops use. */
  #committed = EMPTY_TABLE;
  #messageCount = 0;
  #cancelTimeout: CancelTimer | null = null;

  constructor(parts: TableBarrierParts) {
    this.#parts = parts;
  }

  /** After this returns, no event loop starts another chunk of input with the old routing table. */
  change(table: RoutingTable): void {
    const loops = this.#parts.threads.map(({ index }) => index);
    this.#take({ kind: 'change', target: table, loops });
  }

  onHeld(loop: number, generation: number): void {
    this.#take({ kind: 'held', loop, generation });
  }

  destroy(): void {
    this.#cancelTimeout?.();
    this.#cancelTimeout = null;
  }

  #take(event: BarrierEvent<RoutingTable>): void {
    const { state, effects } = stepBarrier(this.#state, event);
    this.#state = state;
    for (const effect of effects) this.#perform(effect);
  }

  #perform(effect: BarrierEffect<RoutingTable>): void {
    switch (effect.kind) {
      case 'hold':
        this.#hold(effect.target, effect.generation);
        break;
      case 'commit':
        this.#commit(effect.target);
        break;
      case 'late':
        this.#parts.logger.warn({ loops: effect.loops }, 'event loops are late to hold commands');
        break;
    }
  }

  #hold(target: RoutingTable, generation: number): void {
    const { own, clock, timeoutMs } = this.#parts;
    const slots = changedSlots(this.#committed, target);
    this.#tellAll((number) => ({ kind: 'hold', number, generation, slots }));
    own.holdSlots(slots);
    this.#cancelTimeout ??= clock.after(timeoutMs, () => {
      this.#cancelTimeout = null;
      this.#take({ kind: 'timeout' });
    });
  }

  #commit(target: RoutingTable): void {
    const { own } = this.#parts;
    this.#cancelTimeout?.();
    this.#cancelTimeout = null;
    this.#committed = target;
    const table = shareTable(target);
    this.#tellAll((number) => ({ kind: 'commit', number, table }));
    own.useTable(target);
  }

  /** The signal is raised after the message was sent, so that whoever sees the signal finds the message. */
  #tellAll(messageOf: (number: number) => SignalMessage): void {
    const number = ++this.#messageCount;
    const message = messageOf(number);
    for (const thread of this.#parts.threads) thread.tellGate(message);
    Atomics.store(this.#parts.signalWord, 0, number);
  }
}
