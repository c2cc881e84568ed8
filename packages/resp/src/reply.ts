import { isBytes, toBytes } from './arguments.ts';
import { RespProtocolError } from './errors.ts';
import { PASS_THROUGH_LIMITS } from './limits.ts';
import { scanReply } from './reply-scanner.ts';
import type { RespValue } from './resp-value.ts';
import { ValueDecoder } from './value-decoder.ts';
import { RespWriter } from './writer.ts';

/** A status reply: `{ simple: 'OK' }` is `+OK`. A plain string is a bulk string. */
export interface SimpleString {
  /** The text. CR and LF are sent as spaces. */
  readonly simple: string;
}

/**
 * A reply as a plain JavaScript value.
 *
 * | value                  | RESP3                           | RESP2                          |
 * | ---------------------- | ------------------------------- | ------------------------------ |
 * | `string`, `Uint8Array` | bulk string                     | bulk string                    |
 * | `{ simple: 'OK' }`     | simple string                   | simple string                  |
 * | `number`               | integer if safe, or else double | integer, or else bulk string   |
 * | `bigint`               | integer if 64-bit, or else big number | integer, or else bulk string |
 * | `boolean`              | boolean                         | 1 or 0                         |
 * | `null`                 | null                            | null bulk string               |
 * | `Error`                | error                           | error                          |
 * | array, `Set`, `Map`    | array, set, map                 | array; a map is flattened      |
 */
export type Reply =
  | string
  | Uint8Array
  | number
  | bigint
  | boolean
  | null
  | Error
  | SimpleString
  | readonly Reply[]
  | ReadonlyMap<Reply, Reply>
  | ReadonlySet<Reply>;

const ERROR_CODE = /^[A-Z][A-Z\d_-]+(?: |$)/;

/**
 * Encodes a value as one reply. The message of an error gets the code `ERR` unless its first word is in upper case,
 * as in `WRONGTYPE not a list`. CR and LF in errors and simple strings become spaces, so they cannot inject a reply.
 * @param protocol The RESP version of the connection. Default: 2.
 * @returns A buffer that belongs to the caller.
 * @throws TypeError if the value contains anything that is not a {@link Reply}, such as `undefined`.
 */
export function encodeReply(reply: Reply, protocol: 2 | 3 = 2): Buffer {
  const writer = new RespWriter(protocol);
  writeReply(writer, reply);
  return writer.take();
}

/**
 * Decodes exactly one RESP2 or RESP3 reply. Bulk and verbatim strings, including map keys, become Buffers that share
 * no memory with the input. An error reply is returned as an `Error`, not thrown. Pushes become arrays, and attributes
 * are dropped; {@link ValueDecoder} keeps the exact types and accepts partial input.
 * @throws {@link RespProtocolError} if the bytes are malformed, incomplete or more than one reply.
 */
export function decodeReply(input: string | Uint8Array): Reply {
  const bytes = toBytes('input', input);
  const decoder = new ValueDecoder(PASS_THROUGH_LIMITS);
  decoder.push(bytes);
  const value = decoder.next();
  if (value === undefined || scanReply(bytes, 0, bytes.length) !== bytes.length) {
    throw new RespProtocolError('NOT_ONE_REPLY', 'expected exactly one complete reply');
  }
  return toReply(value);
}

function writeReply(writer: RespWriter, reply: unknown): void {
  if (reply === null) writer.null();
  else if (typeof reply === 'string' || isBytes(reply)) writer.bulk(reply);
  else if (typeof reply === 'boolean') writer.boolean(reply);
  else if (typeof reply === 'number') {
    if (Number.isSafeInteger(reply)) writer.integer(reply);
    else writer.double(reply);
  } else if (typeof reply === 'bigint') {
    if (BigInt.asIntN(64, reply) === reply) writer.integer(reply);
    else writer.bignumber(reply);
  } else if (Array.isArray(reply)) {
    writer.array(reply.length);
    for (const item of reply) writeReply(writer, item);
  } else if (isInstance(reply, Set)) {
    writer.set(reply.size);
    for (const item of reply) writeReply(writer, item);
  } else if (isInstance(reply, Map)) {
    writer.map(reply.size);
    for (const entry of reply) for (const item of entry) writeReply(writer, item);
  } else if (isInstance(reply, Error)) {
    writer.error(ERROR_CODE.test(reply.message) ? reply.message : `ERR ${reply.message}`);
  } else if (typeof reply === 'object' && 'simple' in reply && typeof reply.simple === 'string') {
    writer.simple(reply.simple);
  } else {
    const hint = typeof reply === 'object' ? 'use a Map or an array' : 'use null for no value';
    throw new TypeError(`Cannot encode a value of type ${typeof reply} as a reply: ${hint}`);
  }
}

/** Checks for an instance of a built-in class from any realm. */
function isInstance<T>(value: unknown, builtin: { name: string; prototype: T }): value is T {
  return (
    Object.prototype.isPrototypeOf.call(builtin.prototype, new Object(value)) ||
    Object.prototype.toString.call(value) === `[object ${builtin.name}]`
  );
}

function toReply(value: RespValue): Reply {
  switch (value.type) {
    case 'null':
      return null;
    case 'simple':
      return { simple: value.value };
    case 'error':
      return new Error(value.value);
    case 'array':
    case 'push':
      return value.items.map(toReply);
    case 'set':
      return new Set(value.items.map(toReply));
    case 'map':
      return new Map(value.entries.map(([key, item]) => [toReply(key), toReply(item)]));
    default:
      return value.value;
  }
}
