import type { CancelTimer, Clock, Logger } from '@undermoon/runtime';
import { findChangedSlots } from '../routing/blocked-slots.ts';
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
  /** The control loop, on which the barrier runs. */
  readonly own: ServingLoop;
  readonly threads: readonly LoopThread[];
  /** Shared memory with the number of the latest message, which each thread checks before it routes more input. */
  readonly signalWord: Int32Array;
  /** Maximum time to wait for an event loop to acknowledge a hold, the request to block the slots that change. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Switches all event loops of a proxy to a new routing table in two phases. First, each loop blocks commands for
 * the slots that change. Then all loops install the new table and resume those commands. The state machine is in
 * `swap-barrier.ts`.
 */
export class TableBarrier {
  readonly #parts: TableBarrierParts;
  #state: BarrierState<RoutingTable> = BARRIER_IDLE;
  /** The routing table that all event loops currently use. */
  #committed = EMPTY_TABLE;
  #messageCount = 0;
  /** Cancels the timer that commits without the missing acknowledgements. `null` while no hold is in progress. */
  #cancelTimeout: CancelTimer | null = null;

  constructor(parts: TableBarrierParts) {
    this.#parts = parts;
  }

  /** Starts the switch. Once this returns, no event loop starts a new chunk of input with the old routing table. */
  change(table: RoutingTable): void {
    const loops = this.#parts.threads.map(({ index }) => index);
    this.#dispatch({ kind: 'change', target: table, loops });
  }

  /** Installs a table without a hold. No client may have been accepted yet. */
  begin(table: RoutingTable): void {
    this.#commit(table);
  }

  /** Called when the event loop with this index acknowledges the hold with the number `generation`. */
  onBlocked(loop: number, generation: number): void {
    this.#dispatch({ kind: 'held', loop, generation });
  }

  destroy(): void {
    this.#cancelTimeout?.();
    this.#cancelTimeout = null;
  }

  #dispatch(event: BarrierEvent<RoutingTable>): void {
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
        this.#parts.logger.warn(
          { loops: effect.loops },
          'timed out waiting for event loops to pause for a routing change',
        );
        break;
    }
  }

  #hold(target: RoutingTable, generation: number): void {
    const { own, clock, timeoutMs } = this.#parts;
    const slots = findChangedSlots(this.#committed, target);
    this.broadcast((number) => ({ kind: 'hold', number, generation, slots }));
    own.holdSlots(slots);
    this.#cancelTimeout ??= clock.after(timeoutMs, () => {
      this.#cancelTimeout = null;
      this.#dispatch({ kind: 'timeout' });
    });
  }

  #commit(target: RoutingTable): void {
    const { own } = this.#parts;
    this.#cancelTimeout?.();
    this.#cancelTimeout = null;
    this.#committed = target;
    const table = shareTable(target);
    this.broadcast((number) => ({ kind: 'commit', number, table }));
    own.useTable(target);
  }

  /** The signal is raised after the message is posted, so a thread that sees the signal always finds the message. */
  broadcast(createMessage: (number: number) => SignalMessage): void {
    const number = ++this.#messageCount;
    const message = createMessage(number);
    for (const thread of this.#parts.threads) thread.sendSignal(message);
    Atomics.store(this.#parts.signalWord, 0, number);
  }
}
