// A proxy sends a transaction to another proxy in packed form: as one `UMCTL TRANSACTION` request, in which each
// argument is a complete encoded command. Unlike MULTI, that form allows keys in several slots.

import { Buffer } from 'node:buffer';
import type { RequestScanner } from '@undermoon/resp';

/** The index of the first packed command, after `UMCTL TRANSACTION`. */
const PACKED_FROM = 2;

const CR = 13;
const LF = 10;
const DOLLAR = 36;
const ZERO = 48;
/** Maximum RESP framing overhead per command: the header "$1073741824" and two CRLFs. */
const FRAME_BYTES_MAX = 15;
/** Commands up to this length are copied byte by byte, which is faster than calling `Buffer#copy`. */
const COPIED_BY_BYTE_MAX = 64;

/**
 * Packs commands into one UMCTL TRANSACTION request. There may be 100,000 of them, so nothing is allocated per
 * command.
 * @param body The concatenated commands.
 * @param ends The end offset of each command in `body`.
 */
export function packTransaction(body: Buffer, ends: readonly number[]): Buffer {
  const head = `*${ends.length + PACKED_FROM}\r\n$5\r\nUMCTL\r\n$11\r\nTRANSACTION\r\n`;
  const packed = Buffer.allocUnsafe(head.length + body.length + ends.length * FRAME_BYTES_MAX);
  let at = packed.write(head, 'latin1');
  let start = 0;
  for (const end of ends) {
    at = writeLength(packed, at, end - start);
    if (end - start > COPIED_BY_BYTE_MAX) at += body.copy(packed, at, start, end);
    else for (let i = start; i < end; i++) packed[at++] = body[i] ?? 0;
    packed[at++] = CR;
    packed[at++] = LF;
    start = end;
  }
  return packed.subarray(0, at);
}

/** Writes a bulk string header and returns the offset after it. */
function writeLength(bytes: Buffer, at: number, length: number): number {
  let digits = 1;
  for (let rest = length; rest >= 10; rest = Math.floor(rest / 10)) digits++;
  bytes[at] = DOLLAR;
  for (let i = at + digits, rest = length; i > at; i--, rest = Math.floor(rest / 10)) {
    bytes[i] = ZERO + (rest % 10);
  }
  bytes[at + digits + 1] = CR;
  bytes[at + digits + 2] = LF;
  return at + digits + 3;
}

interface Framed {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
}

/** One command inside a UMCTL TRANSACTION request. */
export interface PackedCommand extends Framed {
  /** The 1-based position in the transaction. */
  readonly number: number;
}

/** The commands inside a UMCTL TRANSACTION request. They are not validated here. */
export class PackedCommands {
  readonly count: number;
  /** The complete request. */
  readonly frame: Framed;
  /** The offsets of each command in the buffer that was scanned. */
  readonly #starts: Int32Array;
  readonly #ends: Int32Array;
  /** The amount to subtract from scanned offsets if the request was copied. */
  readonly #shift: number;

  /**
   * @param frame The request that was scanned last.
   * @param shouldCopy Copies the request, so that its commands can be read after the input buffer is reused.
   */
  constructor({ argc, argStart, argEnd }: RequestScanner, frame: Framed, shouldCopy: boolean) {
    this.count = argc - PACKED_FROM;
    // Scanning an inner command overwrites the scanner's offsets, so copy them.
    this.#starts = argStart.slice(PACKED_FROM, argc);
    this.#ends = argEnd.slice(PACKED_FROM, argc);
    this.#shift = shouldCopy ? frame.start : 0;
    this.frame = shouldCopy ? copyFrame(frame) : frame;
  }

  /** Returns the command at a zero-based index. */
  at(index: number): PackedCommand {
    const start = (this.#starts[index] ?? 0) - this.#shift;
    const end = (this.#ends[index] ?? 0) - this.#shift;
    return { bytes: this.frame.bytes, start, end, number: index + 1 };
  }
}

function copyFrame({ bytes, start, end }: Framed): Framed {
  return { bytes: Buffer.from(bytes.subarray(start, end)), start: 0, end: end - start };
}

/** Checks that the bytes are exactly one non-empty command. On success, the scanner holds its argument offsets. */
export function isOneCommand(
  scanner: RequestScanner,
  { bytes, start, end }: PackedCommand,
): boolean {
  return scanner.scan(bytes, start, end) === end && scanner.argc > 0;
}
