import type { Network, Process } from '../engine/index.ts';

/** The receiving end of a replication stream. */
export interface Replica {
  readonly process: Process;
  readonly host: string;
  readonly port: number;
  take(feed: Feed, entries: readonly number[]): void;
  onFeedEnd(feed: Feed): void;
}

/** The master's state for one replica connection. */
export interface Feed {
  readonly replica: Replica;
  /** The generation of the master process that accepted the connection. */
  readonly life: number;
  ackedOffset: number;
  ackedAt: number;
  isOpen: boolean;
  /** Entries queued behind an in-flight message or the initial sync, or `null` if the connection is idle. */
  waiting: number[] | null;
}

/** The replica connections of one server. */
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

  /** Creates a connection that buffers entries until `resume` is called. */
  create(replica: Replica): Feed {
    const ackedAt = this.#process.monotonicMs();
    const { life } = this.#process;
    const feed = { replica, life, ackedOffset: 0, ackedAt, isOpen: true, waiting: [] };
    this.#feeds = this.open.filter((existing) => existing.replica !== replica);
    this.#feeds.push(feed);
    return feed;
  }

  /** Sends the entries buffered since the sync started. */
  resume(feed: Feed): void {
    if (feed.life !== this.#process.life) return this.notifyClosed(feed);
    const entries = feed.waiting ?? [];
    feed.waiting = null;
    if (entries.length > 0) this.#send(feed, entries);
  }

  passOn(entry: number): void {
    for (const feed of this.#feeds) if (feed.isOpen) this.#send(feed, [entry]);
  }

  acknowledge(feed: Feed, offset: number): void {
    // A master that died or restarted resets the connection.
    if (this.#process.life !== feed.life) return this.notifyClosed(feed);
    this.#process.handle(() => {
      feed.ackedOffset = Math.max(feed.ackedOffset, offset);
      feed.ackedAt = this.#process.monotonicMs();
    });
  }

  /** Closes connections with no acknowledgement for `timeoutMs`. */
  expire(timeoutMs: number): void {
    const limit = this.#process.monotonicMs() - timeoutMs;
    for (const feed of this.#feeds) if (feed.ackedAt < limit) this.end(feed);
  }

  end(feed: Feed): void {
    feed.isOpen = false;
    this.#feeds = this.open;
    this.notifyClosed(feed);
  }

  endAll(): void {
    for (const feed of this.#feeds) this.notifyClosed(feed);
    this.#feeds = [];
  }

  /** Drops all connections without notifying the replicas, as after a power loss. */
  forgetAll(): void {
    this.#feeds = [];
  }

  /** Notifies the replica that the connection is closed. A cut link delays the notification. */
  notifyClosed(feed: Feed): void {
    const { process } = feed.replica;
    this.#network.send(this.#process.machine, process.machine, () =>
      process.handle(() => feed.replica.onFeedEnd(feed)),
    );
  }

  /** Entries are handed to the kernel immediately, so they arrive even if the process dies. */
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
