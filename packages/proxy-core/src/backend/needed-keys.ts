import { Buffer } from 'node:buffer';
import {
  getArgViews,
  COMMAND_ID,
  KeyPositions,
  locateKeys,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { DEFAULT_DATABASE_SCRIPT } from '../protocol/default-database.ts';

const KEY_NOT_MIGRATED = 'TRYAGAIN key has not been migrated from the undermoon 0.6 proxy yet';
const NO_FLUSH = 'TRYAGAIN cannot flush during a slot migration with an undermoon 0.6 proxy';

/** A command and the keys that must be migrated before it runs. */
export interface CommandWithMissingKeys {
  readonly bytes: Buffer;
  readonly keys: readonly Buffer[];
  readonly isInTransaction: boolean;
}

/** Finds the missing keys of the commands on one connection to a server that is shared with an undermoon 0.6 proxy. */
export class NeededKeys {
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  readonly #positions = new KeyPositions();
  #isInTransaction = false;

  /** @param bytes Complete commands. The caller must not modify them afterwards. */
  read(bytes: Buffer, isMissing: (key: Buffer) => boolean): readonly CommandWithMissingKeys[] {
    const commands: CommandWithMissingKeys[] = [];
    for (let start = 0; start < bytes.length;) {
      const end = this.#scanner.scan(bytes, start, bytes.length);
      if (end < 0) throw new RangeError('incomplete command in backend output');
      const id = resolveCommand(bytes, this.#scanner);
      if (id === COMMAND_ID.MULTI) this.#isInTransaction = true;
      if (id === COMMAND_ID.EXEC || id === COMMAND_ID.DISCARD) this.#isInTransaction = false;
      const isInTransaction = this.#isInTransaction;
      // A flush would miss keys that arrive later, or delete the other proxy's keys too.
      const isFlush = this.#isFlush(id, bytes);
      commands.push({
        bytes: isFlush
          ? encodeFailingCommand(NO_FLUSH, isInTransaction)
          : bytes.subarray(start, end),
        keys: this.#findKeys(id, bytes).filter(isMissing),
        isInTransaction,
      });
      start = end;
    }
    return commands;
  }

  #isFlush(id: number, bytes: Buffer): boolean {
    if (id !== COMMAND_ID.EVAL) return id === COMMAND_ID.FLUSHALL || id === COMMAND_ID.FLUSHDB;
    const [, script, , name] = getArgViews(this.#scanner, bytes);
    return String(name) === 'flushdb' && String(script) === DEFAULT_DATABASE_SCRIPT;
  }

  /** For an unknown command, such as a module's, every argument is treated as a key. */
  #findKeys(id: number, bytes: Buffer): readonly Buffer[] {
    const args = getArgViews(this.#scanner, bytes);
    const count = id < 0 ? -1 : locateKeys(id, bytes, this.#scanner, this.#positions);
    if (count < 0) return args.slice(1);
    return [...this.#positions.indexes.subarray(0, count)].flatMap((index) => args[index] ?? []);
  }
}

/**
 * Encodes the commands for the server. If the fetch failed, those with missing keys are replaced with failing
 * commands.
 */
export function encodeGatedCommands(
  commands: readonly CommandWithMissingKeys[],
  haveArrived: boolean,
): Buffer {
  return Buffer.concat(
    commands.map(({ bytes, keys, isInTransaction }) =>
      haveArrived || keys.length === 0
        ? bytes
        : encodeFailingCommand(KEY_NOT_MIGRATED, isInTransaction),
    ),
  );
}

/**
 * Encodes a command that makes the server return an error, which keeps the replies in order. Inside MULTI it is an
 * unknown command, because only a queueing error aborts the whole transaction.
 */
function encodeFailingCommand(text: string, isInTransaction: boolean): Buffer {
  return encodeCommand(isInTransaction ? [text] : ['EVAL', 'return {err=ARGV[1]}', '0', text]);
}
