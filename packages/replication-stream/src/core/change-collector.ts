import type { Change, ChangePosition, WriteCommand } from './change.ts';
import { ReplicationError } from './errors.ts';
import { hideBorrowing } from './hide-borrowing.ts';
import type { RdbEntry } from './rdb-entry.ts';
import type { ReplicatedCommand } from './replicated-command.ts';
import type { ReplicationHandlers } from './session-options.ts';

/**
 * Turns the callbacks of one connection into changes that own their bytes.
 *
 * Invariant: `position` is directly after the last emitted change and never inside a transaction, so a connection
 * that resumes there neither skips nor repeats a change.
 */
export class ChangeCollector {
  /** Where the next connection starts. */
  position: ChangePosition | 'snapshot' | 'now';
  /** True once this connection has emitted `ready`. */
  isReady = false;

  readonly #emit: (change: Change, bytes: number) => void;
  readonly #transactionBytesMax: number;
  #id = '';
  /** The offset after the last command that is not part of an open transaction. */
  #offset = 0;
  #database = 0;
  #transaction: WriteCommand[] | null = null;

  /** `emit` receives each change with its approximate size. */
  constructor(
    from: ChangeCollector['position'],
    transactionBytesMax: number,
    emit: (change: Change, bytes: number) => void,
  ) {
    this.position = from;
    this.#transactionBytesMax = transactionBytesMax;
    this.#emit = emit;
  }

  createHandlers(): ReplicationHandlers {
    const skipsSnapshot = this.position === 'now';
    return {
      onStart: ({ id, offset, database = 0, isSnapshot }) => {
        this.#id = id;
        this.#offset = offset;
        this.#database = database;
        if (!isSnapshot) return this.#emitReady();
        if (skipsSnapshot) return;
        this.position = 'snapshot';
        this.#emit({ type: 'snapshot', position: null }, 0);
      },
      // A replica passes on its master's stream, in which no SELECT follows the snapshot.
      onField: (name, value) => {
        if (name === 'repl-stream-db') this.#database = Number(value);
      },
      ...(skipsSnapshot
        ? { onPart: () => undefined }
        : {
            onEntry: (entry) => this.#emitKey(entry),
            onFunction: (library) => this.#emit({ type: 'function', library }, library.length),
          }),
      onSnapshotEnd: () => this.#emitReady(),
      onCommand: (command) => this.#addCommand(command),
    };
  }

  #emitReady(): void {
    this.isReady = true;
    this.#emit({ type: 'ready', position: this.#advance(this.#offset) }, 0);
  }

  #emitKey(entry: RdbEntry): void {
    const { database, kind } = entry;
    const expiresAt = entry.expiresAt < 0 ? null : entry.expiresAt;
    const [key, value, dump] = [entry.key(), entry.string(), entry.dump()];
    const bytes = key.length + (value?.length ?? 0) + dump.length;
    this.#emit({ type: 'key', database, key, kind, expiresAt, value, dump }, bytes);
  }

  #addCommand(command: ReplicatedCommand): void {
    const { kind, offset } = command;
    if (kind === 'select') this.#database = command.database;
    if (kind === 'multi') this.#transaction = [];
    const commands = this.#transaction ?? [];
    if (kind === 'write') {
      const name = command.arg(0).toString().toUpperCase();
      const args = Array.from({ length: command.argc - 1 }, (_, i) => command.arg(i + 1));
      commands.push({ database: this.#database, name, args });
    }
    const bytes = offset - this.#offset;
    if (this.#transaction !== null && kind !== 'exec') {
      if (bytes <= this.#transactionBytesMax) return;
      const reason = `a transaction is larger than commandBytesMax (${this.#transactionBytesMax})`;
      throw new ReplicationError('LIMIT_EXCEEDED', reason);
    }
    this.#transaction = null;
    const position = this.#advance(offset);
    const shown = hideBorrowing(commands);
    if (shown.commands.length > 0) this.#emit({ type: 'write', ...shown, position }, bytes);
  }

  /** Returns a copy of the new position, which the consumer may modify. */
  #advance(offset: number): ChangePosition {
    this.#offset = offset;
    this.position = { id: this.#id, offset, database: this.#database };
    return { ...this.position };
  }
}
