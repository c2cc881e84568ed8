import { checkString, invalidArgument } from './arguments.ts';

/** Key and value pairs, in the order they were sent; keys may be of any type and may repeat. */
export type RespPairs = readonly (readonly [RespValue, RespValue])[];

interface Attributed {
  /** Attributes that the server sent in front of this value. */
  readonly attributes?: RespPairs;
}

/** A status line, `+`. */
export interface SimpleValue extends Attributed {
  readonly type: 'simple';
  readonly value: string;
}

/** An error line or a bulk error. */
export interface ErrorValue extends Attributed {
  readonly type: 'error';
  readonly value: string;
}

/** An integer, `:`. */
export interface IntegerValue extends Attributed {
  readonly type: 'integer';
  /** A bigint only if the value is outside the safe integer range. */
  readonly value: number | bigint;
}

/** A bulk string, `$`. */
export interface BulkValue extends Attributed {
  readonly type: 'bulk';
  readonly value: Buffer;
}

/** `$-1`, `*-1` and `_`. */
export interface NullValue extends Attributed {
  readonly type: 'null';
}

/** An array, a set or a push message, with its elements in the order they were sent. */
export interface SequenceValue extends Attributed {
  readonly type: 'array' | 'set' | 'push';
  readonly items: readonly RespValue[];
}

/** A map, `%`; in RESP2 servers send an array instead. */
export interface MapValue extends Attributed {
  readonly type: 'map';
  readonly entries: RespPairs;
}

/** A double, `,`. May be infinite or NaN. */
export interface DoubleValue extends Attributed {
  readonly type: 'double';
  readonly value: number;
}

/** A boolean, `#`. */
export interface BooleanValue extends Attributed {
  readonly type: 'boolean';
  readonly value: boolean;
}

/** A big number, `(`. */
export interface BigNumberValue extends Attributed {
  readonly type: 'bignumber';
  readonly value: bigint;
}

/** A bulk string with a format, `=`. */
export interface VerbatimValue extends Attributed {
  readonly type: 'verbatim';
  /** Three characters, such as `txt` or `mkd`. */
  readonly format: string;
  readonly value: Buffer;
}

/** A decoded RESP2 or RESP3 reply, discriminated by `type`. It does not share memory with the input. */
export type RespValue =
  | SimpleValue
  | ErrorValue
  | IntegerValue
  | BulkValue
  | NullValue
  | SequenceValue
  | MapValue
  | DoubleValue
  | BooleanValue
  | BigNumberValue
  | VerbatimValue;

/** Returns the items of an array, or none for a missing value or any other type. Check for an error reply first. */
export function getReplyItems(value: RespValue | undefined): readonly RespValue[] {
  if (value?.type === 'array') return value.items;
  checkValue(value);
  return [];
}

/** Returns a simple, bulk, verbatim or integer value as a UTF-8 string, or `null` for any other type. */
export function getReplyText(value: RespValue | undefined): string | null {
  switch (value?.type) {
    case 'simple':
      return value.value;
    case 'bulk':
    case 'verbatim':
      return value.value.toString();
    case 'integer':
      return String(value.value);
    default:
      checkValue(value);
      return null;
  }
}

/** The result of a `call` or of `decodeReply` must not pass for an empty reply. */
function checkValue(value: RespValue | undefined): void {
  if (!value || typeof value.type === 'string') return;
  throw invalidArgument('value', 'a RespValue, such as the value of a successful call', value);
}

/**
 * Removes the arguments that Redis repeats in its error for an unknown command. Apply it before reporting the error
 * of a command with a secret: a server on which AUTH is renamed or disabled replies with the password.
 */
export function omitEchoedArguments(error: string): string {
  checkString('error', error);
  return error.replace(/, with args beginning with.*/s, '');
}
