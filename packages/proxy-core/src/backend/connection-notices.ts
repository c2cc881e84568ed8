// Holds a batch of writes until the master has executed their notice. Every write for a master passes here, as it passes
// `connection-locks.ts`.
import type { CommandKeys } from './command-keys.ts';
import type { NoticeSource } from './connection-gate.ts';

interface Output {
  readonly commandCount: number;
}

/** The notices for one socket. */
export class ConnectionNotices {
  readonly #notices: NoticeSource;
  readonly #keys: CommandKeys;
  readonly #output: Output;
  readonly #sendHeld: () => void;
  /** The number of the last command whose notice has been sent, and has been executed. */
  #sentEnd = 0;
  #executedEnd = 0;

  constructor(notices: NoticeSource, keys: CommandKeys, output: Output, sendHeld: () => void) {
    this.#notices = notices;
    this.#keys = keys;
    this.#output = output;
    this.#sendHeld = sendHeld;
  }

  /** If the batch that ends with command `end` must wait, returns `true`, and has it sent again afterwards. */
  hold(end: number): boolean {
    if (end <= this.#executedEnd) return false;
    if (this.#sentEnd > this.#executedEnd) return true;
    // The batches behind it share the notice. A renewal clears what the master has not marked, so the marks come first.
    const last = this.#output.commandCount;
    this.#keys.mark(last);
    const hashes = this.#keys.listUnwritten(this.#executedEnd, last);
    if (hashes.length === 0) return false;
    this.#sentEnd = last;
    this.#notices.announce(hashes, () => {
      this.#executedEnd = last;
      this.#sendHeld();
    });
    return true;
  }
}
