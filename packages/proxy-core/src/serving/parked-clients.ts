import { unionSlots, type SlotMarks } from '../routing/blocked-slots.ts';
import { redirectBlockedSlots } from '../forwarding/sticky-redirects.ts';
import type { Client } from '../request/context.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';

/**
 * The clients of an event loop whose next command has to wait, for a blocked slot or for something that is still
 * loading. A parked client runs no commands until `retry` dispatches that command again.
 */
export class ParkedClients {
  readonly #routeBy: (blocked: SlotMarks | null) => void;
  readonly #loop: Pick<DataLoop, 'budget' | 'output'>;
  /** The holds: slots that `holdSlots` has blocked until the next routing table. `null` if there are none. */
  #blocked: SlotMarks | null = null;
  /** Slots that the current routing table blocks. */
  #awaited: SlotMarks | null = null;
  readonly #parked = new Set<Client>();

  /** @param routeBy Blocks all commands for the given slots. */
  constructor(
    routeBy: (blocked: SlotMarks | null) => void,
    loop: Pick<DataLoop, 'budget' | 'output'>,
  ) {
    this.#routeBy = routeBy;
    this.#loop = loop;
  }

  get isEmpty(): boolean {
    return this.#parked.size === 0;
  }

  /** Lets other proxies drop the waiting commands whose clients give up. */
  redirectPeers(): void {
    for (const client of this.#parked) redirectBlockedSlots(client);
  }

  /** Blocks additional slots until the next routing table. */
  holdSlots(slots: SlotMarks): void {
    this.#blocked = unionSlots(this.#blocked, slots);
    this.#route();
  }

  /**
   * Ends all holds for a new routing table, which itself blocks the `awaited` slots. Clients resume only in
   * `retry`, because resuming one may already deliver the hold for the next table, and that hold must not be
   * cleared here.
   */
  useTable(awaited: SlotMarks | null): void {
    this.#blocked = null;
    this.#awaited = awaited;
    this.#route();
  }

  park(client: Client): void {
    client.park();
    this.#parked.add(client);
  }

  /** Removes a client that has disconnected. */
  forget(client: Client): void {
    this.#parked.delete(client);
  }

  /** Resumes parked clients in FIFO order, over several turns if necessary. Those that are still blocked park again. */
  retry(): void {
    const parked = [...this.#parked];
    this.#parked.clear();
    const { budget, output } = this.#loop;
    for (const client of parked) {
      const resume = (): void => {
        client.unpark();
        output.flush();
      };
      // Once this iteration of the event loop has used up its time, the remaining clients join the `resumed` queue.
      if (budget.isSpent(budget.resumed)) budget.defer(budget.resumed, resume);
      else resume();
    }
    output.flush();
  }

  #route(): void {
    this.#routeBy(unionSlots(this.#blocked, this.#awaited));
  }
}
