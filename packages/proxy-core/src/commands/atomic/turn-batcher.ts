// Lets separate transactions share a message, or a call to a server, as in a group commit.
import { requireDefined } from '@undermoon/runtime';
import type { RequestBatcher } from '../../event-loop/request-batching.ts';
import type { TurnFlush } from '../../event-loop/turn-flush.ts';

/** A batch ends at either limit, which bounds how long it blocks a server. */
const ITEMS_MAX = 256;
const BYTES_MAX = 1_048_576;

interface Batch<Item, Result> {
  readonly items: Item[];
  readonly resolvers: ((result: Result | Promise<Result>) => void)[];
  bytes: number;
}

/** Returns one result per item. It must be an async function, so that it does not throw. */
type Run<Item, Result> = (items: readonly Item[]) => Promise<readonly Result[]>;

/** Collects the items of one turn. They wait no longer than a command does in the buffer of its connection. */
export class TurnBatcher<Item, Result> implements TurnFlush {
  readonly #requests: RequestBatcher;
  readonly #run: Run<Item, Result>;
  /** The last batch of each kind. */
  readonly #open = new Map<number, Batch<Item, Result>>();
  #batches: Batch<Item, Result>[] = [];

  constructor(requests: RequestBatcher, run: Run<Item, Result>) {
    this.#requests = requests;
    this.#run = run;
  }

  /** @param kind Only items of one kind share a batch. With `null`, it stays alone. */
  add(item: Item, kind: number | null, bytes: number): Promise<Result> {
    this.#requests.gather(this.#batches.length === 0 ? this : null);
    let batch = kind === null ? undefined : this.#open.get(kind);
    if (batch === undefined || batch.items.length >= ITEMS_MAX || batch.bytes + bytes > BYTES_MAX) {
      this.#batches.push((batch = { items: [], resolvers: [], bytes: 0 }));
      if (kind !== null) this.#open.set(kind, batch);
    }
    const { items, resolvers } = batch;
    batch.bytes += bytes;
    items.push(item);
    return new Promise((resolve) => void resolvers.push(resolve));
  }

  flushTurn(): void {
    const batches = this.#batches;
    this.#batches = [];
    this.#open.clear();
    for (const batch of batches) void this.#settle(batch);
  }

  async #settle({ items, resolvers }: Batch<Item, Result>): Promise<void> {
    const running = this.#run(items);
    const results = await running.catch(() => []);
    // One without a result gets the batch's error, or that of its own absence.
    resolvers.forEach((resolve, i) =>
      resolve(results[i] ?? running.then((all) => requireDefined(all[i]))),
    );
  }
}
