import { eitherOf, type SlotMarks } from '../routing/held-slots.ts';
import type { Waiting } from '../request/waiting.ts';

/**
 * Clients of an event loop whose next command has to wait, for held slots or for something that is still being
 * loaded.
 */
export class HeldClients {
  readonly #routeBy: (held: SlotMarks | null) => void;
  readonly #flush: () => void;
  /** Slots that are held until there is another routing table; null: there are none. */
  #held: SlotMarks | null = null;
  /** Slots that the present routing table itself holds. */
  #awaited: SlotMarks | null = null;
  #parked: Waiting[] = [];

  /** `routeBy`: stops all commands for these slots. `flush`: writes the replies that clients got. */
  constructor(routeBy: (held: SlotMarks | null) => void, flush: () => void) {
    this.#routeBy = routeBy;
    this.#flush = flush;
  }

  /** Holds more slots. All of them are released by the next routing table. */
  holdSlots(slots: SlotMarks): void {
    this.#held = eitherOf(this.#held, slots);
    this.#route();
  }

  /**
   * There is another routing table, which itself holds the slots `awaited`. All other holds end. Clients only go on
   * with `retry`, because one of them may already bring the hold for the next table, which must not be ended here.
   */
  useTable(awaited: SlotMarks | null): void {
    this.#held = null;
    this.#awaited = awaited;
    this.#route();
  }

  park(client: Waiting): void {
    client.park();
    this.#parked.push(client);
  }

  /** Lets clients go on in the order in which they came, if nothing holds them any more. */
  retry(): void {
    const parked = this.#parked;
    this.#parked = [];
    for (const client of parked) client.unpark();
    this.#flush();
  }

  #route(): void {
    this.#routeBy(eitherOf(this.#held, this.#awaited));
  }
}
