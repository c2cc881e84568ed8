import type { Buffer } from 'node:buffer';
import { ok, err, type Outcome } from '@undermoon/runtime';
import { describeError } from '../protocol/error-replies.ts';
import { ReplyReader, ReplyError } from '../protocol/reply-reader.ts';
import { ServerLink, type LinkOptions } from '../protocol/server-link.ts';

export interface KeyTrackerOptions extends Omit<LinkOptions, 'onPush'> {
  /** Called with keys that were modified or expired, or with `null` if the database was flushed or swapped. */
  readonly onKeys: (keys: readonly string[] | null) => void;
  readonly detectSwapDb: boolean;
}

const UNDERSCORE = 95;
/** The statistics of commands that change a stream, mostly its consumer groups, without an invalidation message. */
const UNTRACKED_STREAM_WRITES =
  /^cmdstat_x(?!(?:add|del|trim|len|range|revrange|read|pending):|info)[^:]*:calls=\d+/gm;

/**
 * Reports modified keys using client tracking in broadcast mode. This is the fallback for servers that reject
 * PSYNC, as most managed services do.
 */
export class KeyTracker {
  readonly #link: ServerLink;
  readonly #onKeys: KeyTrackerOptions['onKeys'];
  readonly #detectSwapDb: boolean;
  #initialSwapCount = 0;
  #streamWrites = '';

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
    const stats = await this.#fetchStats();
    this.#initialSwapCount = countSwaps(stats);
    this.#streamWrites = listStreamWrites(stats);
    return ok(null);
  }

  /**
   * Resolves once every write acknowledged before this call has been reported. The server sends invalidations at
   * the end of an event loop iteration, so the first PING reply can overtake them.
   * @returns `true` if streams may have changed without being reported since the last call.
   */
  async settle(): Promise<boolean> {
    for (let round = 1; round <= 2; round++) await this.#link.call(['PING']);
    const stats = await this.#fetchStats();
    if (this.#detectSwapDb && countSwaps(stats) !== this.#initialSwapCount) this.#onKeys(null);
    const previous = this.#streamWrites;
    this.#streamWrites = listStreamWrites(stats);
    return this.#streamWrites !== previous || !stats.includes('cmdstat_');
  }

  /** Only the command statistics reveal writes that send no invalidation message. */
  #fetchStats(): Promise<string> {
    return this.#link.call(['INFO', 'commandstats']);
  }

  close(): void {
    this.#link.destroy();
  }
}

function countSwaps(stats: string): number {
  return Number(/^cmdstat_swapdb:calls=(\d+)/m.exec(stats)?.[1] ?? 0);
}

function listStreamWrites(stats: string): string {
  return (stats.match(UNTRACKED_STREAM_WRITES) ?? []).toSorted().join();
}
