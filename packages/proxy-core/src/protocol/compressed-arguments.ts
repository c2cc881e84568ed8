// Knows where each string command has its values, and converts them for a cluster that stores values compressed.

import { Buffer } from 'node:buffer';
import type { CompressionStrategy } from '@undermoon/cluster-meta';
import { argumentIs, COMMAND_ID, COMMAND_NAMES, type CommandFrame } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { findMsetexOptions } from './split-command.ts';
import { errorReply, isError, splitElements } from './replies.ts';
import { ARRAY_MARKER, BULK_MARKER, LINE_END, MINUS } from './resp-bytes.ts';

/** Compresses and decompresses values. */
export interface ValueCodec {
  /** Returns the value in its stored form. The caller owns the result. */
  encode(value: Uint8Array): Uint8Array;
  /**
   * Returns the original value, or an error message if it is invalid or longer than `bytesMax`. A value that was
   * stored before compression was enabled is returned unchanged.
   */
  decode(stored: Uint8Array, bytesMax: number): Uint8Array | string;
}

/** An event loop's view of the cluster's compression settings. */
export interface Compression {
  readonly strategy: Exclude<CompressionStrategy, 'disabled'>;
  /** `null` while the codec is loading, or if loading failed. */
  readonly codec: ValueCodec | null;
  /** The reason why loading failed, or `null` if it has not failed. */
  readonly failure: string | null;
}

/** Describes which arguments of a command are string values, and whether its reply contains values. */
export interface ValueUse {
  /** The index of the first value, or 0 if there is none, and the step to the next one. */
  readonly first: number;
  readonly step: number;
  /** The index after the last value. Default: the number of arguments. */
  readonly end?: number;
  /** The index of a value that the server compares with the stored one. */
  readonly compared?: number;
  /** Set if the reply contains stored values, which must be decompressed. */
  readonly isRead: boolean;
  /** Set if the command reads or modifies part of a value, which is impossible on compressed data. */
  readonly isPartial: boolean;
}

const READ: ValueUse = { first: 0, step: 0, isRead: true, isPartial: false };
const PARTIAL: ValueUse = { first: 0, step: 0, isRead: false, isPartial: true };

const USES: ReadonlyMap<number, ValueUse> = new Map<number, ValueUse>([
  [COMMAND_ID.GET, READ],
  [COMMAND_ID.MGET, READ],
  [COMMAND_ID.GETDEL, READ],
  [COMMAND_ID.GETEX, READ],
  [COMMAND_ID.GETSET, { ...READ, first: 2 }],
  [COMMAND_ID.SET, write(2)],
  [COMMAND_ID.SETNX, write(2)],
  [COMMAND_ID.SETEX, write(3)],
  [COMMAND_ID.PSETEX, write(3)],
  [COMMAND_ID.MSET, write(2, 2)],
  [COMMAND_ID.MSETNX, write(2, 2)],
  [COMMAND_ID.MSETEX, write(3, 2)],
  [COMMAND_ID.DELEX, write(0)],
  [COMMAND_ID.DELIFEQ, { ...write(0), compared: 2 }],
  ...[
    COMMAND_ID.APPEND,
    COMMAND_ID.BITCOUNT,
    COMMAND_ID.BITFIELD,
    COMMAND_ID.BITFIELD_RO,
    COMMAND_ID.BITOP,
    COMMAND_ID.BITPOS,
    COMMAND_ID.DECR,
    COMMAND_ID.DECRBY,
    COMMAND_ID.GETBIT,
    COMMAND_ID.GETRANGE,
    COMMAND_ID.INCR,
    COMMAND_ID.INCRBY,
    COMMAND_ID.INCRBYFLOAT,
    COMMAND_ID.INCREX,
    COMMAND_ID.LCS,
    COMMAND_ID.SETBIT,
    COMMAND_ID.SETRANGE,
    COMMAND_ID.STRLEN,
    COMMAND_ID.SUBSTR,
  ].map((id): [number, ValueUse] => [id, PARTIAL]),
]);

const HAS_USE: Uint8Array = Uint8Array.from(COMMAND_NAMES, (_, id) => (USES.has(id) ? 1 : 0));

/**
 * Runs a command that compares a value. ARGV has the index of that value in the command, its compressed form, and the
 * command. The stored value is not compressed if it was written by INCR or a script, or before compression was enabled.
 */
export const COMPARE = `local args,at={unpack(ARGV,3)},ARGV[1]+1
if redis.pcall('GET',KEYS[1])~=args[at] then args[at]=ARGV[2] end
return redis.pcall(unpack(args))`;

const CRLF = Buffer.from('\r\n');

/** Describes a write with a value at argument `first`, and at every `step` after it. By default there is only one. */
function write(first: number, step: number = Number.POSITIVE_INFINITY): ValueUse {
  return { first, step, isRead: false, isPartial: false };
}

export function usesStringValues(id: number): boolean {
  return HAS_USE[id] === 1;
}

/** Returns how a command uses values, or `null` if compression does not affect it. */
export function getValueUse(id: number, bytes: Buffer, frame: CommandFrame): ValueUse | null {
  const use = USES.get(id);
  // With at most 3 arguments, a command has no options that could change its use.
  if (use === undefined || frame.argc <= 3) return use ?? null;
  if (id === COMMAND_ID.SET) return { ...use, ...parseOptions(bytes, frame, 3) };
  if (id === COMMAND_ID.DELEX) return { ...use, ...parseOptions(bytes, frame, 2) };
  return id === COMMAND_ID.MSETEX ? { ...use, end: findMsetexOptions(bytes, frame) } : use;
}

/** Reads the options of SET or DELEX. */
function parseOptions(bytes: Buffer, frame: CommandFrame, start: number): Partial<ValueUse> {
  const found: { isRead?: boolean; compared?: number } = {};
  for (let i = start; i < frame.argc; i++) {
    if (argumentIs('GET', bytes, frame, i)) found.isRead = true;
    else if (argumentIs('IFEQ', bytes, frame, i) || argumentIs('IFNE', bytes, frame, i))
      found.compared = ++i;
  }
  return found;
}

/** Re-encodes the command with its values compressed. */
export function encodeValues(
  bytes: Uint8Array,
  frame: CommandFrame,
  { first, step, end = frame.argc, compared = frame.argc }: ValueUse,
  codec: ValueCodec,
): Buffer {
  const args: Uint8Array[] = [];
  let next = first;
  for (let i = 0; i < frame.argc; i++) {
    const arg = bytes.subarray(frame.argStart[i], frame.argEnd[i]);
    args.push(i === next && i > 0 && i < end ? codec.encode(arg) : arg);
    if (i === next) next += step;
  }
  // A command that compares a value, such as SET with IFEQ, runs inside the script `COMPARE`.
  const value = args[compared];
  if (value === undefined) return encodeCommand(args);
  const scriptArgs = [String(compared), codec.encode(value), ...args];
  return encodeCommand(['EVAL', COMPARE, '1', args[1] ?? '', ...scriptArgs]);
}

/** Decompresses the values in a bulk string or array reply. Returns an error reply on failure. */
export function decompressReply(reply: Buffer, codec: ValueCodec, bytesMax: number): Buffer {
  if (reply[0] === BULK_MARKER) return decodeBulk(reply, codec, bytesMax);
  if (reply[0] !== ARRAY_MARKER) return reply;
  const elements: Buffer[] = [];
  let remainingBytes = bytesMax;
  for (const element of splitElements(reply)) {
    const decoded =
      element[0] === BULK_MARKER ? decodeBulk(element, codec, remainingBytes) : element;
    if (isError(decoded)) return decoded;
    remainingBytes = Math.max(0, remainingBytes - decoded.length);
    elements.push(decoded);
  }
  return Buffer.concat([reply.subarray(0, reply.indexOf(LINE_END) + 1), ...elements]);
}

function decodeBulk(reply: Buffer, codec: ValueCodec, bytesMax: number): Buffer {
  // `$-1` is a null reply.
  if (reply[1] === MINUS) return reply;
  const start = reply.indexOf(LINE_END) + 1;
  const value = codec.decode(reply.subarray(start, reply.length - CRLF.length), bytesMax);
  if (typeof value === 'string')
    return errorReply(`ERR the value cannot be decompressed: ${value}`);
  return Buffer.concat([Buffer.from(`$${value.length}\r\n`), value, CRLF]);
}
