import { Buffer } from 'node:buffer';
import type { CompressionStrategy } from '@undermoon/cluster-meta';
import { argumentIs, COMMAND_ID, COMMAND_NAMES, type CommandFrame } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { elementsOf } from './split-command.ts';
import { errorReply, isError } from './replies.ts';

/** Compresses and decompresses values. */
export interface ValueCodec {
  /** Returns the value as the servers store it. The caller owns the result. */
  encode(value: Uint8Array): Uint8Array;
  /**
   * Returns the value, or the reason why there is none. A value from before compression was switched on is returned
   * as it is. `bytesMax`: the longest value that is allowed.
   */
  decode(stored: Uint8Array, bytesMax: number): Uint8Array | string;
}

/** The compression of a cluster, as one event loop knows it. */
export interface Compression {
  readonly strategy: Exclude<CompressionStrategy, 'disabled'>;
  /** Null: it is still being loaded, or loading has failed. */
  readonly codec: ValueCodec | null;
  /** Why loading has failed; null: it has not. */
  readonly failure: string | null;
}

/** Which arguments of a command are whole values, and whether its reply contains some. */
export interface ValueUse {
  /** The index of the first value, and the distance to the next one. `first` is 0 if there is none. */
  readonly first: number;
  readonly step: number;
  readonly isRead: boolean;
  /** Whether the command reads or changes a part of a value, which is impossible while it is compressed. */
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
    COMMAND_ID.LCS,
    COMMAND_ID.SETBIT,
    COMMAND_ID.SETRANGE,
    COMMAND_ID.STRLEN,
    COMMAND_ID.SUBSTR,
  ].map((id): [number, ValueUse] => [id, PARTIAL]),
]);

const HAS_USE: Uint8Array = Uint8Array.from(COMMAND_NAMES, (_, id) => (USES.has(id) ? 1 : 0));

const ARRAY_MARKER = 0x2a;
const BULK_MARKER = 0x24;
const MINUS = 0x2d;
const LINE_END = 0x0a;
const CRLF = Buffer.from('\r\n');

function write(first: number, step: number = Number.POSITIVE_INFINITY): ValueUse {
  return { first, step, isRead: false, isPartial: false };
}

export function concernsValues(id: number): boolean {
  return HAS_USE[id] === 1;
}

/** Whether the command reads or changes a part of a value. */
export function isOnParts(id: number): boolean {
  return USES.get(id)?.isPartial === true;
}

/** How a command uses values; null: compression does not concern it. */
export function valueUseOf(id: number, bytes: Uint8Array, frame: CommandFrame): ValueUse | null {
  const use = USES.get(id) ?? null;
  if (id !== COMMAND_ID.SET || use === null) return use;
  for (let i = 3; i < frame.argc; i++) {
    if (argumentIs('GET', bytes, frame, i)) return { ...use, isRead: true };
  }
  return use;
}

/** Returns the command with its values compressed. */
export function encodeValues(
  bytes: Uint8Array,
  frame: CommandFrame,
  { first, step }: ValueUse,
  codec: ValueCodec,
): Buffer {
  const words: Uint8Array[] = [];
  let next = first;
  for (let i = 0; i < frame.argc; i++) {
    const word = bytes.subarray(frame.argStart[i], frame.argEnd[i]);
    words.push(i === next && i > 0 ? codec.encode(word) : word);
    if (i === next) next += step;
  }
  return encodeCommand(words);
}

/** Decompresses the values in a reply, which is one value or a list. If that fails, the result is an error reply. */
export function decodeReply(reply: Buffer, codec: ValueCodec, bytesMax: number): Buffer {
  if (reply[0] === BULK_MARKER) return decodeBulk(reply, codec, bytesMax);
  if (reply[0] !== ARRAY_MARKER) return reply;
  const elements: Buffer[] = [];
  let left = bytesMax;
  for (const element of elementsOf(reply)) {
    const decoded = element[0] === BULK_MARKER ? decodeBulk(element, codec, left) : element;
    if (isError(decoded)) return decoded;
    left = Math.max(0, left - decoded.length);
    elements.push(decoded);
  }
  return Buffer.concat([reply.subarray(0, reply.indexOf(LINE_END) + 1), ...elements]);
}

function decodeBulk(reply: Buffer, codec: ValueCodec, bytesMax: number): Buffer {
  if (reply[1] === MINUS) return reply;
  const start = reply.indexOf(LINE_END) + 1;
  const value = codec.decode(reply.subarray(start, reply.length - CRLF.length), bytesMax);
  if (typeof value === 'string')
    return errorReply(`ERR the value cannot be decompressed: ${value}`);
  return Buffer.concat([Buffer.from(`$${value.length}\r\n`), value, CRLF]);
}
