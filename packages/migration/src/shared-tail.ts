import type { ReplicatedCommand } from '@undermoon/replication-stream';
import type { Outcome } from '@undermoon/runtime';
import type { CopyFault } from './copy-types.ts';
import { SourceTail, type TailOptions } from './source-tail.ts';

/** A copy that is so far behind the others gets a connection of its own. */
const WAITING_BYTES_MAX = 8 * 1024 * 1024;
/** About what a command that waits takes in memory, besides its bytes. */
const COMMAND_BYTES = 512;

/** To its copy it is as a tail of its own. */
export type TailReader = Pick<SourceTail, 'open' | 'pause' | 'resume' | 'close'>;

interface Reader {
  readonly options: TailOptions;
  isPaused: boolean;
  /** What has come for the others while it was paused. */
  readonly waiting: ReplicatedCommand[];
  waitingBytes: number;
  own: SourceTail | null;
}

/** One stream of writes for several copies. It flows while any of them reads, so that none can hold up another. */
export class SharedTail {
  readonly #tail: SourceTail;
  readonly #readers = new Set<Reader>();
  #opened: Promise<Outcome<number, CopyFault>> | null = null;
  readonly #publishers: ((channel: string) => void)[] = [];
  #isOpen = false;

  constructor(options: Omit<TailOptions, 'onCommand' | 'onLost'>) {
    this.#tail = new SourceTail({
      ...options,
      onCommand: (command) => this.#onCommand(command),
      onLost: (reason) => {
        for (const reader of this.#readers) reader.options.onLost(reason);
      },
    });
  }

  /** All have to join before the first one opens its reader. */
  join(options: TailOptions): TailReader {
    const reader: Reader = { options, isPaused: true, waiting: [], waitingBytes: 0, own: null };
    this.#readers.add(reader);
    return {
      open: (publish) => {
        if (publish !== null) this.#publishers.push(publish);
        return (this.#opened ??= this.#open(publish !== null));
      },
      pause: () => {
        reader.isPaused = true;
        reader.own?.pause();
        this.#restrain();
      },
      resume: () => {
        for (const command of reader.waiting.splice(0)) options.onCommand(command);
        reader.waitingBytes = 0;
        reader.isPaused = false;
        reader.own?.resume();
        this.#restrain();
      },
      close: () => {
        reader.own?.close();
        reader.waiting.length = 0;
        this.#readers.delete(reader);
        this.#restrain();
      },
    };
  }

  async #open(isMarked: boolean): Promise<Outcome<number, CopyFault>> {
    // Any of the copies may have ended by then, so each publishes the mark.
    const publishAll = (channel: string): void => {
      for (const publish of this.#publishers) publish(channel);
    };
    const offset = await this.#tail.open(isMarked ? publishAll : null);
    this.#isOpen = true;
    return offset;
  }

  #restrain(): void {
    if (this.#readers.size === 0 && this.#opened !== null) this.#tail.close();
    if (!this.#isOpen) return;
    if ([...this.#readers].every(({ isPaused }) => isPaused)) this.#tail.pause();
    else this.#tail.resume();
  }

  #onCommand(command: ReplicatedCommand): void {
    let kept: ReplicatedCommand | null = null;
    for (const reader of this.#readers) {
      if (reader.isPaused) this.#keep(reader, (kept ??= command.copy()));
      else reader.options.onCommand(command);
    }
  }

  #keep(reader: Reader, command: ReplicatedCommand): void {
    reader.waiting.push(command);
    reader.waitingBytes += command.bytes.length + COMMAND_BYTES;
    if (reader.waitingBytes <= WAITING_BYTES_MAX) return;
    this.#readers.delete(reader);
    reader.own = this.#tail.branch(command, reader.options);
  }
}
