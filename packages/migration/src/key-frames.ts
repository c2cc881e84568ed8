import { Buffer } from 'node:buffer';
import { keySlot } from '@undermoon/slots';
import type { Batch } from './copy-order.ts';

const BYTES = 4 * 1024;
const CR = 13;
const LF = 10;

/**
 * Keys as they stand in commands: `$length`, the key, and a line end after each. They are copied from the source's
 * list into questions and writes in this form, so that few of them ever become strings.
 */
export class KeyFrames implements Batch {
  readonly kind: Batch['kind'];
  bytes: Buffer;
  /** Where the frame of each key ends and the next begins. */
  readonly ends: number[] = [];
  #view: DataView;
  #strings: readonly string[] | null = null;

  /** `bytes`: how many the keys will probably take. */
  constructor(kind: Batch['kind'] = 'listed', bytes: number = BYTES) {
    this.kind = kind;
    this.bytes = Buffer.allocUnsafeSlow(bytes);
    this.#view = viewOf(this.bytes);
  }

  /** Makes one from a batch whose keys are strings. */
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
    return this.startOf(this.ends.length);
  }

  get keys(): readonly string[] {
    this.#strings ??= this.ends.map((_, index) => this.key(index));
    return this.#strings;
  }

  /** The same keys in one batch for each slot. */
  bySlot(): readonly KeyFrames[] {
    const batches = new Map<number, KeyFrames>();
    for (const [index, end] of this.ends.entries()) {
      const start = this.startOf(index);
      const slot = keySlot(this.bytes, this.bytes.indexOf(LF, start) + 1, end - 2);
      let batch = batches.get(slot);
      if (batch === undefined) batches.set(slot, (batch = new KeyFrames(this.kind)));
      batch.add(this.#view, start, end);
    }
    return batches.size > 1 ? [...batches.values()] : [this];
  }

  /** The keys from one index up to another, which is left out. */
  slice(from: number, to: number): KeyFrames {
    const part = new KeyFrames(this.kind, this.startOf(to) - this.startOf(from));
    for (let i = from; i < to; i++) part.add(this.#view, this.startOf(i), this.startOf(i + 1));
    return part;
  }

  startOf(index: number): number {
    return index === 0 ? 0 : (this.ends[index - 1] ?? 0);
  }

  key(index: number): string {
    const start = this.bytes.indexOf(LF, this.startOf(index)) + 1;
    return this.bytes.toString('latin1', start, (this.ends[index] ?? 0) - 2);
  }

  /** Adds the key whose frame is `source[start, end)`. */
  add(source: DataView, start: number, end: number): void {
    const at = this.#reserve(end - start);
    this.ends.push(copyFrame(source, start, end, this.#view, at));
  }

  /** Writes the frame of a key to `target` at `at`, and returns where it ends there. */
  copyTo(index: number, target: DataView, at: number): number {
    return copyFrame(this.#view, this.startOf(index), this.ends[index] ?? 0, target, at);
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
      this.#view = viewOf(larger);
    }
    return end;
  }
}

export function viewOf({ buffer, byteOffset, byteLength }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}

/** Four bytes at a time, which is faster than any call. A frame has six at least, so the last four may overlap the others. */
function copyFrame(from: DataView, start: number, end: number, to: DataView, at: number): number {
  const last = end - start - 4;
  for (let i = 0; i < last; i += 4) to.setInt32(at + i, from.getInt32(start + i, true), true);
  to.setInt32(at + last, from.getInt32(start + last, true), true);
  return at + last + 4;
}
