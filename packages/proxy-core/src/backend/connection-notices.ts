// Holds a batch of writes until the master has executed their notice. Every write for a master passes here, as it passes
// `connection-locks.ts`.
import type { CommandKeys } from './command-keys.ts';
import type { NoticeSource } from './connection-gate.ts';

interface Output {
  readonly commandCount: number;
}

interface Connection {
  readonly repliedCount: number;
  sendHeld(): void;
}

export class ConnectionNotices {
  readonly #notices: NoticeSource;
  readonly #keys: CommandKeys;
  readonly #output: Output;
  readonly #connection: Connection;
  /** The number of the last command whose notice has been executed. */
  #noticedEnd = 0;
  /** The hashes of the notice that is in flight for the current socket, or `null`. */
  #awaited: readonly number[] | null = null;

  constructor(notices: NoticeSource, keys: CommandKeys, output: Output, connection: Connection) {
    this.#notices = notices;
    this.#keys = keys;
    this.#output = output;
    this.#connection = connection;
  }

  get isWaiting(): boolean {
    return this.#awaited !== null;
  }

  /** Marks the keys of the batch that ends with command `end`. If it must wait, returns `true`, and has it sent afterwards. */
  hold(end: number): boolean {
    // The marks come before the check for readers, so that a new read lease finds either them or a notice.
    this.#keys.mark(end);
    if (this.#keys.lastWrite <= this.#connection.repliedCount || !this.#notices.hasReaders)
      return false;
    if (end <= this.#noticedEnd) return false;
    return this.isWaiting || this.#announce();
  }

  // Cold path: once per batch, and only while a read lease is out.
  /** The batches behind it share the notice. A renewal clears what the master has not marked, so the marks come first. */
  #announce(): boolean {
    const last = this.#output.commandCount;
    this.#keys.mark(last);
    const hashes = this.#keys.listUnwritten(this.#noticedEnd, last);
    if (hashes.length === 0) return false;
    this.#awaited = hashes;
    this.#notices.announce(hashes, () => {
      if (this.#awaited !== hashes) return;
      this.#awaited = null;
      this.#noticedEnd = last;
      this.#connection.sendHeld();
    });
    return true;
  }

  /** Must be called when the socket is lost. */
  clear(): void {
    this.#noticedEnd = 0;
    this.#awaited = null;
  }
}
