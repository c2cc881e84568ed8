import { Buffer } from 'node:buffer';
import {
  argumentViewsOf,
  COMMAND_ID,
  KeyPositions,
  locateKeys,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';

const NOT_HERE = 'TRYAGAIN a key has not come from a proxy of undermoon 0.6 yet';
const NO_FLUSH =
  'TRYAGAIN a server is not emptied while slots move from or to a proxy of undermoon 0.6';

/** A command, and the keys that have to arrive before it. */
export interface NeedyCommand {
  readonly bytes: Buffer;
  readonly keys: readonly Buffer[];
  readonly isInTransaction: boolean;
}

/** Reads the commands of one connection to a server that is shared with a proxy of 0.6. */
export class NeededKeys {
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  readonly #positions = new KeyPositions();
  #isInTransaction = false;

  /** `bytes`: whole commands, which nobody changes any more. */
  read(bytes: Buffer, isMissing: (key: Buffer) => boolean): readonly NeedyCommand[] {
    const commands: NeedyCommand[] = [];
    for (let start = 0; start < bytes.length;) {
      const end = this.#scanner.scan(bytes, start, bytes.length);
      if (end < 0) throw new RangeError('servers get whole commands only');
      const id = resolveCommand(bytes, this.#scanner);
      if (id === COMMAND_ID.MULTI) this.#isInTransaction = true;
      if (id === COMMAND_ID.EXEC || id === COMMAND_ID.DISCARD) this.#isInTransaction = false;
      const isInTransaction = this.#isInTransaction;
      // Keys would arrive after it, or those of the other proxy would go, too.
      const isFlush = id === COMMAND_ID.FLUSHALL || id === COMMAND_ID.FLUSHDB;
      commands.push({
        bytes: isFlush ? failing(NO_FLUSH, isInTransaction) : bytes.subarray(start, end),
        keys: this.#keysOf(id, bytes).filter(isMissing),
        isInTransaction,
      });
      start = end;
    }
    return commands;
  }

  /** Of an unknown command, as that of a module, any word may be a key. */
  #keysOf(id: number, bytes: Buffer): readonly Buffer[] {
    const words = argumentViewsOf(this.#scanner, bytes);
    const count = id < 0 ? -1 : locateKeys(id, bytes, this.#scanner, this.#positions);
    if (count < 0) return words.slice(1);
    return [...this.#positions.indexes.subarray(0, count)].flatMap((index) => words[index] ?? []);
  }
}

/** What the server gets of these commands, when their keys have arrived, or have not. */
export function sentForm(commands: readonly NeedyCommand[], haveArrived: boolean): Buffer {
  return Buffer.concat(
    commands.map(({ bytes, keys, isInTransaction }) =>
      haveArrived || keys.length === 0 ? bytes : failing(NOT_HERE, isInTransaction),
    ),
  );
}

/**
 * A command that the server answers with an error, which so has its place among the replies. Only an unknown one makes
 * it drop a whole transaction.
 */
function failing(text: string, isInTransaction: boolean): Buffer {
  return encodeCommand(isInTransaction ? [text] : ['EVAL', 'return {err=ARGV[1]}', '0', text]);
}
