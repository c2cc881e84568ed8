import { setTimeout as wait } from 'node:timers/promises';
import type { StockClient } from '../stock-client.ts';
import { flawOf, type Push } from './list-history.ts';

const PUSHERS_PER_CLIENT = 16;
/** An application would not try again at once either. */
const ERROR_PAUSE_MS = 20;
const ELEMENT_BYTES = 32;
/** So many lists in a row are surely at all masters. */
const SERVED_PUSHES = 100;

interface List {
  readonly key: string;
  readonly pushes: Push[];
}

interface Pusher {
  readonly client: StockClient;
  readonly lists: List[];
  /** When its last pushes were sent, since the last error. */
  readonly servedAt: number[];
}

/** Pushes to many lists in turn, and remembers every reply. Each list has one pusher. */
export class ListPushers {
  acknowledgedCount = 0;
  errorCount = 0;
  readonly #flaws: string[] = [];
  readonly #pushers: readonly Pusher[];
  readonly #work: Promise<unknown>;
  #faultEndedAt = -Infinity;
  #isStopped = false;

  constructor(clients: readonly StockClient[], listCount: number) {
    this.#pushers = clients.flatMap((client) =>
      Array.from({ length: PUSHERS_PER_CLIENT }, () => ({ client, lists: [], servedAt: [] })),
    );
    for (let i = 0; i < listCount; i++) {
      this.#pushers[i % this.#pushers.length]?.lists.push({ key: `list:${i}`, pushes: [] });
    }
    this.#work = Promise.all(this.#pushers.map((pusher) => this.#run(pusher)));
  }

  get hasAllLists(): boolean {
    return this.#pushers.every(({ lists }) => lists.at(-1)?.pushes.length !== 0);
  }

  /** Whether each pusher has had a long run without an error after that moment. */
  areServedSince(since: number): boolean {
    return this.#pushers.every(({ servedAt }) => (servedAt.at(-SERVED_PUSHES) ?? 0) > since);
  }

  /** Errors are allowed while `fault` runs, and at no other time. */
  async during(fault: () => Promise<void>): Promise<void> {
    this.#faultEndedAt = Infinity;
    await fault();
    this.#faultEndedAt = performance.now();
  }

  /** Resolves when every push has its reply. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#work;
  }

  /** Reads all lists, after `stop`, and returns what is wrong. */
  async findFlaws(): Promise<readonly string[]> {
    await Promise.all(this.#pushers.map((pusher) => this.#check(pusher)));
    return this.#flaws;
  }

  async #run(pusher: Pusher): Promise<void> {
    for (;;) {
      for (const list of pusher.lists) {
        if (this.#isStopped) return;
        await this.#push(pusher, list);
      }
    }
  }

  async #push({ client, servedAt }: Pusher, { key, pushes }: List): Promise<void> {
    const sentAt = performance.now();
    let length: number | null = null;
    try {
      const element = `${pushes.length}`.padEnd(ELEMENT_BYTES);
      length = Number(await client.send(key, ['RPUSH', key, element]));
      this.acknowledgedCount += 1;
      if (servedAt.push(sentAt) > SERVED_PUSHES) servedAt.shift();
    } catch (error) {
      this.errorCount += 1;
      servedAt.length = 0;
      if (sentAt > this.#faultEndedAt) this.#flaws.push(`${client.name}: ${String(error)}`);
      await wait(ERROR_PAUSE_MS);
    }
    pushes.push({ length, isInFault: sentAt <= this.#faultEndedAt });
  }

  async #check({ client, lists }: Pusher): Promise<void> {
    for (const { key, pushes } of lists) {
      const reply = await client.send(key, ['LRANGE', key, '0', '-1']);
      const elements = Array.isArray(reply) ? reply.map(Number) : [];
      const flaw = flawOf(pushes, elements);
      if (flaw !== null) this.#flaws.push(`${key} is [${elements.join()}], but ${flaw}`);
    }
  }
}
