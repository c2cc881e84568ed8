import type { Buffer } from 'node:buffer';
import { ok, err, type Outcome } from '@undermoon/runtime';
import { describeError } from './error-replies.ts';
import { ReplyReader, ReplyError } from './reply-reader.ts';
import { ServerLink, type LinkOptions } from './server-link.ts';

export interface KeyTrackerOptions extends Omit<LinkOptions, 'onPush'> {
  /** Called with keys that were modified or expired, or with `null` if the database was flushed or swapped. */
  readonly onKeys: (keys: readonly string[] | null) => void;
  readonly detectSwapDb: boolean;
}

const UNDERSCORE = 95;

/**
 * Reports modified keys using client tracking in broadcast mode. This is the fallback for servers that reject
 * PSYNC, as most managed services do.
 */
export class KeyTracker {
  readonly #link: ServerLink;
  readonly #onKeys: KeyTrackerOptions['onKeys'];
  readonly #detectSwapDb: boolean;
  #initialSwapCount = 0;

  constructor({ onKeys, detectSwapDb, ...options }: KeyTrackerOptions) {
    this.#onKeys = onKeys;
    this.#detectSwapDb = detectSwapDb;
    const onPush = (bytes: Buffer, start: number): void => {
      const push = new ReplyReader(bytes, start);
      push.header();
      if (push.text() !== 'invalidate') return;
      if (bytes[push.at] === UNDERSCORE) onKeys(null);
      else onKeys(Array.from({ length: push.header() }, () => push.text()));
    };
    this.#link = new ServerLink({ ...options, onPush });
  }

  /** Connects and enables tracking. Every later change is reported. */
  async open(): Promise<Outcome<null, 'UNREACHABLE' | 'REFUSED'>> {
    const opened = await this.#link.open();
    if (!opened.ok) return opened;
    for (const command of [
      ['HELLO', '3'],
      ['CLIENT', 'TRACKING', 'ON', 'BCAST'],
    ]) {
      const reply = await this.#link.tryCall(command, /^(?:ERR|NOPERM|NOPROTO)\b/);
      if (!(reply instanceof ReplyError)) continue;
      const { address } = this.#link;
      return err('REFUSED', describeError(command.join(' '), address, reply.message));
    }
    this.#initialSwapCount = await this.#countSwaps();
    return ok(null);
  }

  /**
   * Resolves once every write acknowledged before this call has been reported. The server sends invalidations at
   * the end of an event loop iteration, so the first PING reply can overtake them.
   */
  async settle(): Promise<void> {
    for (let round = 1; round <= 2; round++) await this.#link.call(['PING']);
    if ((await this.#countSwaps()) !== this.#initialSwapCount) this.#onKeys(null);
  }

  /** SWAPDB sends no invalidation message, so only the command statistics reveal it. */
  async #countSwaps(): Promise<number> {
    if (!this.#detectSwapDb) return 0;
    const stats = await this.#link.call(['INFO', 'commandstats']);
    return Number(/^cmdstat_swapdb:calls=(\d+)/m.exec(stats)?.[1] ?? 0);
  }

  close(): void {
    this.#link.destroy();
  }
}
