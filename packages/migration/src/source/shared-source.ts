import type { CancelTimer } from '@undermoon/runtime';
import type { ServerLink } from '../protocol/server-link.ts';
import { SharedScan } from './shared-scan.ts';
import { SharedTail, type TailReader } from './shared-tail.ts';
import type { TailOptions } from './source-tail.ts';

/** Maximum time a transfer waits for the others, whose destinations may not be ready yet. */
const JOIN_WINDOW_MS = 2000;

/** A transfer's handle on the shared stream and scan. */
export interface SourceShare {
  /** Must not be opened before `started` resolves. */
  readonly tail: TailReader;
  readonly scan: SharedScan;
  /** Resolves when no more transfers can join. */
  readonly started: Promise<void>;
}

/** Transfers that start together. */
interface Group {
  readonly runId: string;
  readonly tail: SharedTail;
  /** By database. */
  readonly scans: SharedScan[];
  readonly started: Promise<void>;
  readonly start: () => void;
  readonly cancelWait: CancelTimer;
}

/**
 * Lets transfers from one source to several destinations share one replication stream, and one scan per database, provided that
 * they start within two seconds of each other. Each transfer still fails, pauses and finishes independently.
 */
export class SharedSource {
  /** Number of further transfers that those counted by `getTransferCount` have started for other databases. @internal */
  extraTransferCount = 0;
  /** @internal */
  readonly onLookups: (count: number) => void;
  readonly #getTransferCount: () => number;
  readonly #links = new Set<ServerLink>();
  #sentOverClosed = 0;
  #openGroup: Group | null = null;

  /**
   * @param getTransferCount Returns the number of running or starting transfers. The group starts once all have
   * joined.
   * @param onLookups Called with about the number of `keyspace_hits` that each batch of reads adds on the source.
   */
  constructor(
    getTransferCount: () => number,
    onLookups: (count: number) => void = () => undefined,
  ) {
    this.onLookups = onLookups;
    this.#getTransferCount = getTransferCount;
  }

  /** Number of commands sent by all transfers, so that they are not mistaken for client load. */
  get sentCount(): number {
    return [...this.#links].reduce((sum, link) => sum + link.sentCount, this.#sentOverClosed);
  }

  /** Adds a transfer until its `link` closes. `runId` is the `run_id` of the connected server. @internal */
  join(link: ServerLink, runId: string, database: number, options: TailOptions): SourceShare {
    // Offsets and cursors are not valid across a server restart.
    if (this.#openGroup?.runId !== runId) this.#startGroup();
    const { tail, scans, started } = (this.#openGroup ??= this.#createGroup(runId, options));
    const scan = (scans[database] ??= new SharedScan(options.clock));
    this.#links.add(link);
    scan.join(link);
    void link.closed.then(() => {
      this.#links.delete(link);
      this.#sentOverClosed += link.sentCount;
      return scan.leave(link);
    });
    if (this.#links.size >= this.#getTransferCount() + this.extraTransferCount) this.#startGroup();
    return { tail: tail.join(options), scan, started };
  }

  #createGroup(runId: string, options: TailOptions): Group {
    const { clock } = options;
    let start!: () => void;
    const started = new Promise<void>((resolve) => (start = resolve));
    const cancelWait = clock.after(JOIN_WINDOW_MS, () => this.#startGroup());
    return { runId, tail: new SharedTail(options), scans: [], started, start, cancelWait };
  }

  #startGroup(): void {
    this.#openGroup?.cancelWait();
    this.#openGroup?.start();
    this.#openGroup = null;
  }
}
