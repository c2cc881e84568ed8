import type { ReplicatedCommand } from '@undermoon/replication-stream';
import type { Outcome } from '@undermoon/runtime';
import type { TransferErrorCode } from '../transfer-types.ts';
import { SourceTail, type TailOptions } from './source-tail.ts';

/** A transfer that falls this far behind the others gets its own replication connection. */
const WAITING_BYTES_MAX = 8 * 1024 * 1024;
/** Approximate memory overhead of a buffered command. */
const COMMAND_BYTES = 512;

/** A view of the shared stream that behaves like a dedicated `SourceTail`. */
export type TailReader = Pick<SourceTail, 'open' | 'pause' | 'resume' | 'close'> & {
  /** Returns the database that a command ran in. */
  getDatabase(command: ReplicatedCommand): number;
};

interface Reader {
  readonly options: TailOptions;
  isPaused: boolean;
  /** Commands received while this reader was paused. */
  readonly waiting: ReplicatedCommand[];
  waitingBytes: number;
  dedicatedTail: SourceTail | null;
}

/**
 * Shares one replication stream among several transfers. It flows while any reader is active, so none can block
 * another.
 */
export class SharedTail {
  readonly #tail: SourceTail;
  readonly #readers = new Set<Reader>();
  #opened: Promise<Outcome<number, TransferErrorCode>> | null = null;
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

  /** Adds a reader. All readers must join before the first one is opened. */
  join(options: TailOptions): TailReader {
    const reader: Reader = {
      options,
      isPaused: true,
      waiting: [],
      waitingBytes: 0,
      dedicatedTail: null,
    };
    this.#readers.add(reader);
    return {
      open: (publish) => {
        if (publish !== null) this.#publishers.push(publish);
        return (this.#opened ??= this.#open(publish !== null));
      },
      getDatabase: ({ database }) => (database < 0 ? this.#tail.initialDatabase : database),
      pause: () => {
        reader.isPaused = true;
        reader.dedicatedTail?.pause();
        this.#updateFlow();
      },
      resume: () => {
        for (const command of reader.waiting.splice(0)) options.onCommand(command);
        reader.waitingBytes = 0;
        reader.isPaused = false;
        reader.dedicatedTail?.resume();
        this.#updateFlow();
      },
      close: () => {
        reader.dedicatedTail?.close();
        reader.waiting.length = 0;
        this.#readers.delete(reader);
        this.#updateFlow();
      },
    };
  }

  async #open(isMarked: boolean): Promise<Outcome<number, TransferErrorCode>> {
    // Every transfer publishes the marker, because any of them may have ended by now.
    const publishAll = (channel: string): void => {
      for (const publish of this.#publishers) publish(channel);
    };
    const offset = await this.#tail.open(isMarked ? publishAll : null);
    this.#isOpen = true;
    return offset;
  }

  #updateFlow(): void {
    if (this.#readers.size === 0 && this.#opened !== null) this.#tail.close();
    if (!this.#isOpen) return;
    if ([...this.#readers].every(({ isPaused }) => isPaused)) this.#tail.pause();
    else this.#tail.resume();
  }

  #onCommand(command: ReplicatedCommand): void {
    let cloned: ReplicatedCommand | null = null;
    for (const reader of this.#readers) {
      if (reader.isPaused) this.#buffer(reader, (cloned ??= command.copy()));
      else reader.options.onCommand(command);
    }
  }

  #buffer(reader: Reader, command: ReplicatedCommand): void {
    reader.waiting.push(command);
    reader.waitingBytes += command.bytes.length + COMMAND_BYTES;
    if (reader.waitingBytes <= WAITING_BYTES_MAX) return;
    this.#readers.delete(reader);
    reader.dedicatedTail = this.#tail.branch(command, reader.options);
  }
}
