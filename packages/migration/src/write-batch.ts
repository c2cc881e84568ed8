import type { Buffer } from 'node:buffer';
import { viewOf } from './key-frames.ts';
import type { BatchValues } from './read-batch.ts';

/** The most that a command takes besides its key and its value. */
const COMMAND_BYTES_MAX = 96;
const SET = '*3\r\n$3\r\nSET\r\n';
const SET_EXPIRING = '*5\r\n$3\r\nSET\r\n';
const RESTORE = '*6\r\n$7\r\nRESTORE\r\n';
const RESTORE_TAIL = '$7\r\nREPLACE\r\n$6\r\nABSTTL\r\n';

/** Commands for the destination. */
export interface WriteFrame {
  /** They take the first `length` bytes. */
  readonly bytes: Buffer;
  readonly length: number;
  readonly commands: number;
  /** Keys that these commands leave alone, because they are no strings. They may have another value. */
  readonly otherKeys: readonly string[];
}

/**
 * The commands that write the values of a batch. Strings without an expiry are written by MSET, which costs both
 * sides least. `take`: returns a buffer of at least that size.
 */
export function writeBatch(values: BatchValues, take: (size: number) => Buffer): WriteFrame {
  const { frames, starts, expiries } = values;
  const out = new Output(values, take);
  const missing: number[] = [];
  const lasting: number[] = [];
  for (let i = 0; i < frames.count; i++) {
    const expiry = expiries?.[i] ?? -1;
    if ((starts[i] ?? -1) < 0) missing.push(i);
    else if (values.form === 'dumps') out.restore(i, expiry);
    else if (expiry < 0) lasting.push(i);
    else {
      out.setAll(lasting.splice(0));
      out.set(i, expiry);
    }
  }
  out.setAll(lasting);
  if (values.form === 'dumps' && missing.length > 0) out.delete(missing);
  const otherKeys = values.form === 'strings' ? missing.map((index) => frames.key(index)) : [];
  return { bytes: out.bytes, length: out.at, commands: out.commands, otherKeys };
}

/**
 * All values are copied at once, behind the room that keys and commands can take, and then moved to their places. A copy between two
 * buffers makes an object, which costs more than a small value. So values have to be written in their order, or one would overwrite another.
 */
class Output {
  readonly bytes: Buffer;
  at = 0;
  commands = 0;
  readonly #view: DataView;
  readonly #values: BatchValues;
  /** From the place of a value in the answer to that of its copy. */
  readonly #shift: number;

  constructor(values: BatchValues, take: (size: number) => Buffer) {
    const { frames, bytes, starts, ends } = values;
    const end = ends.at(-1) ?? 0;
    const start = starts.find((at) => at >= 0) ?? end;
    const room = frames.end + (frames.count + 1) * COMMAND_BYTES_MAX;
    this.bytes = take(room + end - start);
    bytes.copy(this.bytes, room, start, end);
    this.#view = viewOf(this.bytes);
    this.#shift = room - start;
    this.#values = values;
  }

  set(index: number, expiry: number): void {
    this.#text(SET_EXPIRING);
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
    const when = String(Math.max(expiry, 0));
    this.#text(RESTORE);
    this.#key(index);
    this.#text(`$${when.length}\r\n${when}\r\n`);
    this.#value(index);
    this.#text(RESTORE_TAIL);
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

  #text(text: string): void {
    this.at += this.bytes.write(text, this.at, 'latin1');
  }
}
