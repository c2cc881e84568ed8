import type { Buffer } from 'node:buffer';
import { accept, refuse, type Outcome } from '@undermoon/runtime';
import { describeError } from './error-replies.ts';
import { Replies, ReplyError } from './whole-replies.ts';
import { ServerLink, type LinkOptions } from './server-link.ts';

export interface ChangedKeysOptions extends Omit<LinkOptions, 'onPush'> {
  /** Clients have changed these keys, or they have expired. Null: all keys were deleted. */
  readonly onKeys: (keys: readonly string[] | null) => void;
  readonly detectSwapDb: boolean;
}

const UNDERSCORE = 95;

/**
 * Follows which keys of a server change, as a client does that caches them. It is for servers that let nobody follow their writes,
 * as most of those that are rented.
 */
export class ChangedKeys {
  readonly #link: ServerLink;
  readonly #onKeys: ChangedKeysOptions['onKeys'];
  readonly #detectSwapDb: boolean;
  #initialSwapCount = 0;

  constructor({ onKeys, detectSwapDb, ...options }: ChangedKeysOptions) {
    this.#onKeys = onKeys;
    this.#detectSwapDb = detectSwapDb;
    const onPush = (bytes: Buffer, start: number): void => {
      const push = new Replies(bytes, start);
      push.header();
      if (push.text() !== 'invalidate') return;
      if (bytes[push.at] === UNDERSCORE) onKeys(null);
      else onKeys(Array.from({ length: push.header() }, () => push.text()));
    };
    this.#link = new ServerLink({ ...options, onPush });
  }

  /** From then on no change is missed. */
  async open(): Promise<Outcome<null, 'UNREACHABLE' | 'REFUSED'>> {
    const opened = await this.#link.open();
    if (!opened.ok) return opened;
    for (const command of [
      ['HELLO', '3'],
      ['CLIENT', 'TRACKING', 'ON', 'BCAST'],
    ]) {
      const reply = await this.#link.tryAsk(command, /^(?:ERR|NOPERM|NOPROTO)\b/);
      if (!(reply instanceof ReplyError)) continue;
      const { address } = this.#link;
      return refuse('REFUSED', describeError(command.join(' '), address, reply.message));
    }
    this.#initialSwapCount = await this.#countSwaps();
    return accept(null);
  }

  /**
   * Resolves when all changes are known whose writers had their answers before. The server tells of changes after each round of
   * commands, so the first answer can be too early.
   */
  async settle(): Promise<void> {
    for (let round = 1; round <= 2; round++) await this.#link.ask(['PING']);
    if ((await this.#countSwaps()) !== this.#initialSwapCount) this.#onKeys(null);
  }

  /** SWAPDB sends no invalidation message, so only the command statistics reveal it. */
  async #countSwaps(): Promise<number> {
    if (!this.#detectSwapDb) return 0;
    const stats = await this.#link.ask(['INFO', 'commandstats']);
    return Number(/^cmdstat_swapdb:calls=(\d+)/m.exec(stats)?.[1] ?? 0);
  }

  close(): void {
    this.#link.destroy();
  }
}
