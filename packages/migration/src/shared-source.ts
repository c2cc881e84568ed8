import type { CancelTimer } from '@undermoon/runtime';
import type { ServerLink } from './server-link.ts';
import { SharedScan } from './shared-scan.ts';
import { SharedTail, type TailReader } from './shared-tail.ts';
import type { TailOptions } from './source-tail.ts';

/** How long a copy waits for the others, whose destinations may not be ready yet. */
const GATHER_MS = 2000;

/** What a copy gets of its source. */
export interface SourceShare {
  /** It must not be opened before `begun`. */
  readonly tail: TailReader;
  readonly scan: SharedScan;
  /** Resolves when no more copies can join. */
  readonly begun: Promise<void>;
}

/** Copies that begin together. */
interface Group {
  readonly run: string;
  readonly tail: SharedTail;
  readonly scan: SharedScan;
  readonly begun: Promise<void>;
  readonly begin: () => void;
  readonly cancelWait: CancelTimer;
}

/**
 * Lets the copies from one server to several others follow its writes once, and list its keys once. That holds for those
 * that begin within two seconds. Each copy still fails, rests and ends by itself.
 */
export class SharedSource {
  readonly #copyCount: () => number;
  readonly #links = new Set<ServerLink>();
  #sentOverClosed = 0;
  #gathering: Group | null = null;

  /** `copyCount`: how many copies run or are about to begin. When all are there, none waits any longer. */
  constructor(copyCount: () => number) {
    this.#copyCount = copyCount;
  }

  /** How many commands the copies have sent, so that none of them takes the others for clients. */
  get sentCount(): number {
    return [...this.#links].reduce((sum, link) => sum + link.sentCount, this.#sentOverClosed);
  }

  /** A copy takes part until its `link` is closed. `run`: the server's process at the other end of it. */
  join(link: ServerLink, run: string, options: TailOptions): SourceShare {
    // Offsets and cursors of one process mean nothing to the next.
    if (this.#gathering?.run !== run) this.#begin();
    const { tail, scan, begun } = (this.#gathering ??= this.#gather(run, options));
    this.#links.add(link);
    scan.join(link);
    void link.closed.then(() => {
      this.#links.delete(link);
      this.#sentOverClosed += link.sentCount;
      return scan.leave(link);
    });
    if (this.#links.size >= this.#copyCount()) this.#begin();
    return { tail: tail.join(options), scan, begun };
  }

  #gather(run: string, options: TailOptions): Group {
    const { clock } = options;
    let begin!: () => void;
    const begun = new Promise<void>((resolve) => (begin = resolve));
    const cancelWait = clock.after(GATHER_MS, () => this.#begin());
    const [tail, scan] = [new SharedTail(options), new SharedScan(clock)];
    return { run, tail, scan, begun, begin, cancelWait };
  }

  #begin(): void {
    this.#gathering?.cancelWait();
    this.#gathering?.begin();
    this.#gathering = null;
  }
}
