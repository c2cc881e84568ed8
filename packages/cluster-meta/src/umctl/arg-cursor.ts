import { ok, err, type Outcome } from '@undermoon/runtime';
import { parseClusterName, type ClusterName } from '../cluster-name.ts';
import { parseEpoch, type Epoch } from '../epoch.ts';
import { parseNodeAddress, type NodeAddress } from '../node-address.ts';
import { quote } from '../quote.ts';

/** The reason a command was rejected. The proxy includes this code in its error reply. `UnknownValue` points to a newer release. */
export type UmctlErrorCode =
  | 'InvalidVersion'
  | 'InvalidClusterName'
  | 'InvalidArgs'
  | 'UnknownValue';

/** Invalid command arguments. `catchArgsError` converts it to an outcome. */
export class ArgsError extends Error {
  readonly code: UmctlErrorCode;

  constructor(message: string, code: UmctlErrorCode = 'InvalidArgs') {
    super(message);
    this.code = code;
  }
}

/** Converts the error of a JSON value or a setting within the arguments. */
export function toArgsError(prefix: string, error: { code: string; message: string }): ArgsError {
  const code = error.code === 'UNKNOWN_VALUE' ? 'UnknownValue' : 'InvalidArgs';
  return new ArgsError(`${prefix}${error.message}`, code);
}

/** Runs `read` and returns its result, or its `ArgsError` as a failed outcome. */
export function catchArgsError<T>(read: () => T): Outcome<T, UmctlErrorCode> {
  try {
    return ok(read());
  } catch (error) {
    if (error instanceof ArgsError) return err(error.code, error.message);
    throw error;
  }
}

/** Runs `read` and prefixes the message of an `ArgsError` with a location such as `local[0]`. */
export function within<T>(location: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof ArgsError) error.message = `${location}: ${error.message}`;
    throw error;
  }
}

/**
 * Reads the arguments of a command in a single pass. Invalid input throws an `ArgsError`; the `what` parameters
 * name the argument in its message.
 */
export class ArgCursor {
  readonly #args: readonly string[];
  #position = 0;

  constructor(args: readonly string[], argsMax: number) {
    if (args.length > argsMax) throw new ArgsError(`more than ${argsMax} arguments`);
    this.#args = args;
  }

  /** The number of unread arguments. */
  get remaining(): number {
    return this.#args.length - this.#position;
  }

  /** Returns the next argument without consuming it, or `undefined` at the end. */
  peek(): string | undefined {
    return this.#args[this.#position];
  }

  /** Consumes the next argument. Returns `undefined` at the end. */
  next(): string | undefined {
    const arg = this.peek();
    if (arg !== undefined) this.#position += 1;
    return arg;
  }

  /** Consumes a required argument. */
  required(what: string): string {
    const arg = this.next();
    if (arg === undefined) throw new ArgsError(`${what}: missing`);
    return arg;
  }

  /** Consumes a decimal epoch of at most `Number.MAX_SAFE_INTEGER`. */
  epoch(): Epoch {
    const arg = this.required('epoch');
    const epoch = parseEpoch(arg);
    if (epoch !== null) return epoch;
    const expected = `an integer up to ${Number.MAX_SAFE_INTEGER}`;
    throw new ArgsError(`epoch ${quote(arg)}: not ${expected}`);
  }

  address(what: string): NodeAddress {
    const arg = this.required(what);
    const address = parseNodeAddress(arg);
    if (address === null) throw new ArgsError(`${what} ${quote(arg)}: not host:port`);
    return address;
  }

  /** Consumes a cluster name. Returns `null` for an empty argument. */
  clusterName(): ClusterName | null {
    const arg = this.required('cluster name');
    const name = parseClusterName(arg);
    if (name !== null || arg === '') return name;
    const message = `cluster name ${quote(arg)}: not up to 31 of A-Z a-z 0-9 @ - _`;
    throw new ArgsError(message, 'InvalidClusterName');
  }

  /** Consumes a count of items with `argsPerItem` arguments each. Throws if too few arguments remain. */
  count(what: string, argsPerItem: number): number {
    const arg = this.required(what);
    if (!/^\d{1,9}$/.test(arg)) throw new ArgsError(`${what} ${quote(arg)}: not an integer`);
    const count = Number(arg);
    if (count * argsPerItem <= this.remaining) return count;
    throw new ArgsError(`${what} ${count}: only ${this.remaining} arguments remain`);
  }
}
