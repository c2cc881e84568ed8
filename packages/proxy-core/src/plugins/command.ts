// The `Command` objects that the hooks of plugins receive.
import { Buffer } from 'node:buffer';
import { inspect } from 'node:util';
import { getArgViews, KeyPositions, locateKeys, takesKeys } from '@undermoon/commands';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { redactArguments } from '../auth/redaction.ts';
import {
  type DiscoveredCommand,
  findDiscoveredKeys,
  KEYS_UNKNOWN,
} from '../protocol/discovered-command.ts';
import type { Command } from './api/plugin.ts';
import type { Plugin } from './parse-plugin.ts';

/** What is the same for all calls of a command. */
export interface CommandType {
  readonly name: string;
  /** The id in the command table. It is negative for a module command, a custom command or an unknown one. */
  readonly id: number;
  /** The arity, flags and key positions of a module command or a custom command. Otherwise `null`. */
  readonly info: DiscoveredCommand | null;
  readonly categories: readonly string[];
  /** The plugins whose hooks match, in order. */
  readonly plugins: readonly Plugin[];
  readonly hasReplyHook: boolean;
  /** The plugins whose `onDenied` matches, in order. */
  readonly denialPlugins: readonly Plugin[];
}

/** A command that a plugin retains pins its whole block, so blocks are as small as those of Node's buffer pool. */
const BLOCK_BYTES = 8192;
/** Up to this length, a loop is faster than the native copy. */
const LOOP_BYTES_MAX = 48;

const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
const positions = new KeyPositions();
const redactedArgs = new WeakSet<object>();
/** Requests are copied into this buffer one after another. Its first `blockLength` bytes are in use. */
let block = Buffer.alloc(0);
let blockLength = 0;

/** Checks whether a value is the placeholder that `Command.args` has for a password. */
export function isRedacted(arg: Uint8Array): boolean {
  return redactedArgs.has(arg);
}

/**
 * A command as plugins see it. The read buffer is reused for other clients, so the request is always copied, but it is
 * parsed only on demand.
 */
export class LazyCommand implements Command {
  readonly name: string;
  readonly categories: readonly string[];
  readonly inTransaction: boolean;
  readonly #type: CommandType;
  /** The block with the copy of the encoded request, which is `#bytes[#start, #end)`. */
  readonly #bytes: Buffer;
  readonly #start: number;
  readonly #end: number;
  #args: readonly Buffer[] | null = null;
  #keys: readonly Buffer[] | null = null;

  constructor(type: CommandType, bytes: Buffer, start: number, end: number, isQueued: boolean) {
    this.name = type.name;
    this.categories = type.categories;
    this.inTransaction = isQueued;
    this.#type = type;
    const length = end - start;
    if (length > block.length - blockLength) {
      block = Buffer.allocUnsafeSlow(Math.max(BLOCK_BYTES, length));
      blockLength = 0;
    }
    const target = block;
    const offset = blockLength;
    if (length > LOOP_BYTES_MAX) bytes.copy(target, offset, start, end);
    else for (let i = 0; i < length; i++) target[offset + i] = bytes[start + i] ?? 0;
    blockLength += length;
    this.#bytes = target;
    this.#start = offset;
    this.#end = offset + length;
  }

  get args(): readonly Buffer[] {
    if (this.#args !== null) return this.#args;
    scanner.scan(this.#bytes, this.#start, this.#end);
    const views = getArgViews(scanner, this.#bytes);
    const shown = redactArguments(views);
    if (shown !== views) {
      // Each password is replaced with a placeholder that `isRedacted` recognizes, so a rewrite cannot send it.
      shown.forEach((arg, i) => {
        if (arg !== views[i]) redactedArgs.add((views[i] = Buffer.from(arg)));
      });
    }
    return (this.#args = views.slice(1));
  }

  get keys(): readonly Buffer[] {
    if (this.#keys !== null) return this.#keys;
    const bytes = this.#bytes;
    const { id, info } = this.#type;
    scanner.scan(bytes, this.#start, this.#end);
    // Negative, so the list stays empty unless the keys can be located. `positions` receives their argument indexes.
    let count = KEYS_UNKNOWN;
    if (info !== null) count = findDiscoveredKeys(info, bytes, scanner, positions);
    else if (id >= 0 && takesKeys(id)) count = locateKeys(id, bytes, scanner, positions);
    const keys: Buffer[] = [];
    for (let i = 0; i < count; i++) {
      const index = positions.indexes[i] ?? 0;
      keys.push(bytes.subarray(scanner.argStart[index], scanner.argEnd[index]));
    }
    return (this.#keys = keys);
  }

  static {
    // Makes `console.log` show the lazy properties.
    Object.defineProperty(this.prototype, inspect.custom, {
      value(this: Command): object {
        const { name, args, keys, categories, inTransaction } = this;
        return { name, args: args.map(String), keys: keys.map(String), categories, inTransaction };
      },
    });
  }
}
