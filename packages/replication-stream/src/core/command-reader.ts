import {
  DEFAULT_RESP_LIMITS,
  INCOMPLETE,
  PASS_THROUGH_LIMITS,
  RequestScanner,
} from '@undermoon/resp';
import { CommandSkipper } from './command-skipper.ts';
import { ReplicationError } from './errors.ts';
import type { InputBuffer } from './input-buffer.ts';
import { ReplicatedCommand, type CommandKind } from './replicated-command.ts';

const KINDS: ReadonlyMap<string, CommandKind> = new Map([
  ['SELECT', 'select'],
  ['MULTI', 'multi'],
  ['EXEC', 'exec'],
  ['PING', 'ping'],
  ['REPLCONF', 'getack'],
]);

const NAME_BYTES_MAX = 8;
/** Lookup by name length and first letter. It rules out SET and most other commands without decoding their name. */
const CANDIDATES = buildCandidates();

/**
 * Incrementally parses the commands of a replication stream from an input buffer. Throws `ReplicationError` on
 * malformed input.
 */
export class CommandReader {
  readonly command: ReplicatedCommand = new ReplicatedCommand();
  /** The replication offset at the end of the last complete command. */
  offset: number;

  readonly #input: InputBuffer;
  readonly #commandBytesMax: number;
  readonly #skipsLarge: boolean;
  readonly #scanner: RequestScanner;
  // State of a partial command: the minimum size of the complete command, and where the scanner resumes.
  #neededBytes = 0;
  #argsLeft = 0;
  #resumeOffset = 0;
  #skipper: CommandSkipper | null = null;

  /**
   * The input must start at the byte after `offset`.
   * @param skipsLarge Skips a command that would need a buffer over `commandBytesMax`, instead of failing.
   */
  constructor(
    input: InputBuffer,
    offset: number,
    database: number,
    commandBytesMax: number,
    skipsLarge = false,
  ) {
    this.#skipsLarge = skipsLarge;
    this.#input = input;
    this.offset = offset;
    this.command.database = database;
    this.#commandBytesMax = commandBytesMax;
    const { arrayLengthMax } = PASS_THROUGH_LIMITS;
    const bulkBytesMax = Math.min(
      skipsLarge ? Infinity : commandBytesMax,
      PASS_THROUGH_LIMITS.bulkBytesMax,
    );
    this.#scanner = new RequestScanner({ ...DEFAULT_RESP_LIMITS, arrayLengthMax, bulkBytesMax });
  }

  /** Parses the next command into `command`. Returns false if more bytes are needed. */
  next(): boolean {
    const input = this.#input;
    const scanner = this.#scanner;
    for (;;) {
      if (this.#skipper !== null) {
        if (!this.#skipper.skip(input)) return false;
        this.offset += this.#skipper.byteCount;
        this.#skipper = null;
      }
      const { bytes, start, end } = input;
      if (end - start < this.#neededBytes || start === end) return false;
      if (this.#neededBytes > 0) {
        const resumed = scanner.resume(bytes, start, end, this.#argsLeft, this.#resumeOffset);
        if (resumed < 0) return this.#wait(resumed);
        this.#neededBytes = 0;
      }
      const stop = scanner.scan(bytes, start, end);
      if (stop < 0) return this.#wait(stop);
      input.start = stop;
      this.offset += stop - start;
      if (scanner.argc > 0) {
        this.#fillCommand(start, stop);
        return true;
      }
      // Masters send blank lines as keep-alives. They count towards the offset.
      if (scanner.isInline) throw malformed('unexpected inline command');
    }
  }

  #wait(result: number): boolean {
    if (result !== INCOMPLETE) throw malformed(this.#scanner.errorText);
    const { neededBytes, argsLeft, resumeOffset } = this.#scanner;
    if (neededBytes > this.#commandBytesMax) {
      if (this.#skipsLarge) {
        this.#skipper = new CommandSkipper();
        this.#neededBytes = 0;
        return this.next();
      }
      const reason = `a command is larger than commandBytesMax (${this.#commandBytesMax})`;
      throw new ReplicationError('LIMIT_EXCEEDED', reason);
    }
    this.#neededBytes = neededBytes;
    this.#argsLeft = argsLeft;
    this.#resumeOffset = resumeOffset;
    return false;
  }

  #fillCommand(start: number, stop: number): void {
    const { command } = this;
    const { bytes } = this.#input;
    const { argc, argStart, argEnd } = this.#scanner;
    command.bytes = bytes;
    command.start = start;
    command.end = stop;
    command.offset = this.offset;
    command.argc = argc;
    command.argStart = argStart;
    command.argEnd = argEnd;
    command.kind = 'write';
    const from = argStart[0]!;
    const to = argEnd[0]!;
    if (to - from <= NAME_BYTES_MAX && CANDIDATES[(to - from) * 256 + bytes[from]!] === 1) {
      command.kind = KINDS.get(bytes.toString('latin1', from, to).toUpperCase()) ?? 'write';
      if (command.kind === 'select') command.database = Number(command.arg(1).toString());
    }
  }
}

function buildCandidates(): Uint8Array {
  const table = new Uint8Array((NAME_BYTES_MAX + 1) * 256);
  for (const name of KINDS.keys()) {
    table[name.length * 256 + name.charCodeAt(0)] = 1;
    table[name.length * 256 + name.toLowerCase().charCodeAt(0)] = 1;
  }
  return table;
}

function malformed(reason: string): ReplicationError {
  return new ReplicationError('MALFORMED', `malformed replication stream: ${reason}`);
}
