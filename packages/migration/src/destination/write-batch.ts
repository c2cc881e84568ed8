import type { Buffer } from 'node:buffer';
import { copyText, createView, encodeText } from '../protocol/key-frames.ts';
import type { BatchValues } from '../source/read-batch.ts';

/** Maximum size of a command, excluding its key and value. */
const COMMAND_BYTES_MAX = 96;
const SET = '*3\r\n$3\r\nSET\r\n';
const SET_EXPIRING = encodeText('*5\r\n$3\r\nSET\r\n');
const RESTORE = encodeText('*6\r\n$7\r\nRESTORE\r\n');
const RESTORE_TAIL = encodeText('$7\r\nREPLACE\r\n$6\r\nABSTTL\r\n');
const NO_EXPIRY = encodeText('$1\r\n0\r\n');

/** Encoded commands for the destination. */
export interface WriteFrame {
  /** Only the first `length` bytes are used. */
  readonly bytes: Buffer;
  readonly length: number;
  readonly commands: number;
  /** Keys for which MGET returned null. They may hold another type, so these commands do not touch them. */
  readonly otherKeys: readonly string[];
}

/**
 * Encodes the commands that write a batch. Strings without a TTL use MSET, which is cheapest for both sides.
 * @param allocate Returns a buffer of at least the given size.
 * @param admit Returns `false` for a key that must be left alone. Default: all keys are written.
 */
export function writeBatch(
  values: BatchValues,
  allocate: (size: number) => Buffer,
  admit?: (key: string, write: 'value' | 'delete') => boolean,
): WriteFrame {
  const { frames, starts, expiries } = values;
  const out = new Output(values, allocate);
  const missing: number[] = [];
  const persistent: number[] = [];
  for (let i = 0; i < frames.count; i++) {
    const expiry = expiries?.[i] ?? -1;
    const isMissing = (starts[i] ?? -1) < 0;
    const isWritten = !isMissing || values.form === 'dumps';
    if (isWritten && admit?.(frames.key(i), isMissing ? 'delete' : 'value') === false) continue;
    if (isMissing) missing.push(i);
    else if (values.form === 'dumps') out.restore(i, expiry);
    else if (expiry < 0) persistent.push(i);
    else {
      out.setAll(persistent.splice(0));
      out.set(i, expiry);
    }
  }
  out.setAll(persistent);
  if (values.form === 'dumps' && missing.length > 0) out.delete(missing);
  const otherKeys = values.form === 'strings' ? missing.map((index) => frames.key(index)) : [];
  return { bytes: out.bytes, length: out.at, commands: out.commands, otherKeys };
}

/**
 * Copies all values in one call to the end of the output buffer, then moves each into position. Copying between two
 * buffers allocates an object, which costs more than a small value. Values must be written in order, or one would
 * overwrite another.
 */
class Output {
  readonly bytes: Buffer;
  at = 0;
  commands = 0;
  readonly #view: DataView;
  readonly #values: BatchValues;
  /** Distance from a value's offset in the reply to its offset in `bytes`. */
  readonly #shift: number;

  constructor(values: BatchValues, allocate: (size: number) => Buffer) {
    const { frames, bytes, starts, ends } = values;
    const end = ends.at(-1) ?? 0;
    const start = starts.find((at) => at >= 0) ?? end;
    const headroom = frames.end + (frames.count + 1) * COMMAND_BYTES_MAX;
    this.bytes = allocate(headroom + end - start);
    bytes.copy(this.bytes, headroom, start, end);
    this.#view = createView(this.bytes);
    this.#shift = headroom - start;
    this.#values = values;
  }

  set(index: number, expiry: number): void {
    this.#constant(SET_EXPIRING);
    this.#key(index);
    this.#value(index);
    this.#text(`$4\r\nPXAT\r\n$${String(expiry).length}\r\n${expiry}\r\n`);
    this.commands += 1;
  }

  setAll(indexes: readonly number[]): void {
    if (indexes.length === 0) return;
    this.#text(indexes.length === 1 ? SET : `*${2 * indexes.length + 1}\r\n$4\r\nMSET\r\n`);
    for (const index of indexes) {
      this.#key(index);
      this.#value(index);
    }
    this.commands += 1;
  }

  restore(index: number, expiry: number): void {
    this.#constant(RESTORE);
    this.#key(index);
    if (expiry <= 0) this.#constant(NO_EXPIRY);
    else this.#text(`$${String(expiry).length}\r\n${expiry}\r\n`);
    this.#value(index);
    this.#constant(RESTORE_TAIL);
    this.commands += 1;
  }

  delete(indexes: readonly number[]): void {
    this.#text(`*${indexes.length + 1}\r\n$6\r\nUNLINK\r\n`);
    for (const index of indexes) this.#key(index);
    this.commands += 1;
  }

  #key(index: number): void {
    this.at = this.#values.frames.copyTo(index, this.#view, this.at);
  }

  #value(index: number): void {
    const start = this.#values.starts[index] ?? 0;
    const end = this.#values.ends[index] ?? 0;
    this.bytes.copyWithin(this.at, start + this.#shift, end + this.#shift);
    this.at += end - start;
  }

  #constant(text: DataView): void {
    this.at = copyText(text, this.#view, this.at);
  }

  #text(text: string): void {
    this.at += this.bytes.write(text, this.at, 'latin1');
  }
}
