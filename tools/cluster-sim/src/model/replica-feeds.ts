import type { Network, Process } from '../engine/index.ts';

/** Who hangs on a feed. */
export interface Replica {
  readonly process: Process;
  readonly host: string;
  readonly port: number;
  take(feed: Feed, entries: readonly number[]): void;
  onFeedEnd(feed: Feed): void;
}

/** The connection of a replica, as its master has it. */
export interface Feed {
  readonly replica: Replica;
  /** Which start of the master it belongs to. */
  readonly life: number;
  ackedOffset: number;
  ackedAt: number;
  isOpen: boolean;
  /** Writes that follow those under way, or that wait for the copy to arrive; null: there is nothing to wait for. */
  waiting: number[] | null;
}

/** The replicas of one server, and what is on its way to them. */
export class ReplicaFeeds {
  readonly #process: Process;
  readonly #network: Network;
  #feeds: Feed[] = [];

  constructor(process: Process, network: Network) {
    this.#process = process;
    this.#network = network;
  }

  get open(): Feed[] {
    return this.#feeds.filter((feed) => feed.isOpen);
  }

  /** A connection that gets nothing before `resume`. */
  create(replica: Replica): Feed {
    const ackedAt = this.#process.monotonicMs();
    const { life } = this.#process;
    const feed = { replica, life, ackedOffset: 0, ackedAt, isOpen: true, waiting: [] };
    this.#feeds = this.open.filter((known) => known.replica !== replica);
    this.#feeds.push(feed);
    return feed;
  }

  /** Sends what has gathered since the copy was made. */
  resume(feed: Feed): void {
    if (feed.life !== this.#process.life) return this.tellEnd(feed);
    const entries = feed.waiting ?? [];
    feed.waiting = null;
    if (entries.length > 0) this.#send(feed, entries);
  }

  passOn(entry: number): void {
    for (const feed of this.#feeds) if (feed.isOpen) this.#send(feed, [entry]);
  }

  acknowledge(feed: Feed, offset: number): void {
    // The system that started again, or without the process, knows no such connection.
    if (this.#process.life !== feed.life) return this.tellEnd(feed);
    this.#process.handle(() => {
      feed.ackedOffset = Math.max(feed.ackedOffset, offset);
      feed.ackedAt = this.#process.monotonicMs();
    });
  }

  /** Ends those that were silent for so long. */
  expire(silentMs: number): void {
    const limit = this.#process.monotonicMs() - silentMs;
    for (const feed of this.#feeds) if (feed.ackedAt < limit) this.end(feed);
  }

  end(feed: Feed): void {
    feed.isOpen = false;
    this.#feeds = this.open;
    this.tellEnd(feed);
  }

  endAll(): void {
    for (const feed of this.#feeds) this.tellEnd(feed);
    this.#feeds = [];
  }

  /** Nobody is told: the machine went down. */
  forgetAll(): void {
    this.#feeds = [];
  }

  /** The replica finds out when it is told, which a cut link prevents. */
  tellEnd(feed: Feed): void {
    const { process } = feed.replica;
    this.#network.send(this.#process.machine, process.machine, () =>
      process.handle(() => feed.replica.onFeedEnd(feed)),
    );
  }

  /** Writes are given to the system at once: they arrive even if this process dies meanwhile. */
  #send(feed: Feed, entries: readonly number[]): void {
    if (feed.waiting !== null) {
      feed.waiting.push(...entries);
      return;
    }
    const { replica } = feed;
    feed.waiting = [];
    this.#network.send(this.#process.machine, replica.process.machine, () => {
      const more = feed.waiting ?? [];
      feed.waiting = null;
      replica.process.handle(() => replica.take(feed, entries));
      if (more.length > 0) this.#send(feed, more);
    });
  }
}
