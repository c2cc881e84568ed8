import { Buffer } from 'node:buffer';
import { keySlot } from '@undermoon/slots';
import type { Batch } from '../ordering/write-sequencer.ts';

const BYTES = 4 * 1024;
const CR = 13;
const LF = 10;

/**
 * A batch of keys encoded as RESP bulk strings. Keys are copied in this form from SCAN replies into read and write
 * commands, so most are never decoded to strings.
 */
export class KeyFrames implements Batch {
  readonly kind: Batch['kind'];
  bytes: Buffer;
  /** End offset of each key's frame in `bytes`. */
  readonly ends: number[] = [];
  #view: DataView;
  #strings: readonly string[] | null = null;

  /** @param bytes Initial capacity. */
  constructor(kind: Batch['kind'] = 'scanned', bytes: number = BYTES) {
    this.kind = kind;
    this.bytes = Buffer.allocUnsafeSlow(bytes);
    this.#view = createView(this.bytes);
  }

  /** Encodes a batch of string keys. */
  static of(batch: Batch): KeyFrames {
    const frames = new KeyFrames(batch.kind);
    for (const key of batch.keys) frames.addKey(key);
    frames.#strings = batch.keys;
    return frames;
  }

  get count(): number {
    return this.ends.length;
  }

  get end(): number {
    return this.getStart(this.ends.length);
  }

  get keys(): readonly string[] {
    this.#strings ??= this.ends.map((_, index) => this.key(index));
    return this.#strings;
  }

  /** Splits the keys into one batch per slot of a Redis Cluster, which has no prefix rules. */
  bySlot(): readonly KeyFrames[] {
    const batches = new Map<number, KeyFrames>();
    for (const [index, end] of this.ends.entries()) {
      const start = this.getStart(index);
      const slot = keySlot(this.bytes, this.bytes.indexOf(LF, start) + 1, end - 2);
      let batch = batches.get(slot);
      if (batch === undefined) batches.set(slot, (batch = new KeyFrames(this.kind)));
      batch.add(this.#view, start, end);
    }
    return batches.size > 1 ? [...batches.values()] : [this];
  }

  /** Returns the keys from index `from` up to, but not including, `to`. */
  slice(from: number, to: number): KeyFrames {
    const part = new KeyFrames(this.kind, this.getStart(to) - this.getStart(from));
    for (let i = from; i < to; i++) part.add(this.#view, this.getStart(i), this.getStart(i + 1));
    return part;
  }

  getStart(index: number): number {
    return index === 0 ? 0 : (this.ends[index - 1] ?? 0);
  }

  key(index: number): string {
    const start = this.bytes.indexOf(LF, this.getStart(index)) + 1;
    return this.bytes.toString('latin1', start, (this.ends[index] ?? 0) - 2);
  }

  /** Appends the encoded key at `source[start, end)`. */
  add(source: DataView, start: number, end: number): void {
    const at = this.#reserve(end - start);
    this.ends.push(copyFrame(source, start, end, this.#view, at));
  }

  /** Copies a key's frame to `target` at offset `at` and returns the end offset. */
  copyTo(index: number, target: DataView, at: number): number {
    return copyFrame(this.#view, this.getStart(index), this.ends[index] ?? 0, target, at);
  }

  /** Writes one command per key to `target` at offset `at`, each `head` and then the key. Returns the end offset. */
  writeCommands(head: DataView, target: DataView, at: number): number {
    let end = at;
    for (let i = 0; i < this.count; i++) end = this.copyTo(i, target, copyText(head, target, end));
    return end;
  }

  /** Like `writeCommands`, for a command such as MGET, each of which gets up to `keysMax` keys. */
  writeMultiKeyCommands(name: string, keysMax: number, target: Buffer, at: number): number {
    let end = at;
    for (let from = 0; from < this.count; from += keysMax) {
      const to = Math.min(from + keysMax, this.count);
      end += target.write(`*${to - from + 1}\r\n$${name.length}\r\n${name}\r\n`, end, 'latin1');
      end += this.bytes.copy(target, end, this.getStart(from), this.getStart(to));
    }
    return end;
  }

  addKey(key: string): void {
    const header = `$${key.length}\r\n`;
    let at = this.#reserve(header.length + key.length + 2);
    at += this.bytes.write(header, at, 'latin1');
    at += this.bytes.write(key, at, 'latin1');
    this.bytes[at++] = CR;
    this.bytes[at++] = LF;
    this.ends.push(at);
  }

  #reserve(count: number): number {
    const { end } = this;
    if (end + count > this.bytes.length) {
      const larger = Buffer.allocUnsafeSlow(2 * (end + count));
      this.bytes.copy(larger, 0, 0, end);
      this.bytes = larger;
      this.#view = createView(larger);
    }
    return end;
  }
}

export function createView({ buffer, byteOffset, byteLength }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}

/** Encodes a constant part of a command, of at least four bytes, for `copyText`. */
export function encodeText(text: string): DataView {
  return createView(Buffer.from(text, 'latin1'));
}

/** Copies the result of `encodeText` to `target` at offset `at`, and returns the end offset. */
export function copyText(text: DataView, target: DataView, at: number): number {
  return copyFrame(text, 0, text.byteLength, target, at);
}

/**
 * Copies four bytes at a time, which beats a native call for short keys. A frame has at least six bytes, so the
 * last four may overlap.
 */
function copyFrame(from: DataView, start: number, end: number, to: DataView, at: number): number {
  const last = end - start - 4;
  for (let i = 0; i < last; i += 4) to.setInt32(at + i, from.getInt32(start + i, true), true);
  to.setInt32(at + last, from.getInt32(start + last, true), true);
  return at + last + 4;
}
