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
  #strings: readonly string[] | null = null;

  /** `bytes`: how many the keys will probably take. */
  constructor(kind: Batch['kind'] = 'listed', bytes: number = BYTES) {
    this.kind = kind;
    this.bytes = Buffer.allocUnsafeSlow(bytes);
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
      batch.add(this.bytes, start, end);
    }
    return batches.size > 1 ? [...batches.values()] : [this];
  }

  startOf(index: number): number {
    return index === 0 ? 0 : (this.ends[index - 1] ?? 0);
  }

  key(index: number): string {
    const start = this.bytes.indexOf(LF, this.startOf(index)) + 1;
    return this.bytes.toString('latin1', start, (this.ends[index] ?? 0) - 2);
  }

  /** Adds the key whose frame is `source[start, end)`. */
  add(source: Uint8Array, start: number, end: number): void {
    let at = this.#reserve(end - start);
    const { bytes } = this;
    for (let from = start; from < end; from++) bytes[at++] = source[from] ?? 0;
    this.ends.push(at);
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
    }
    return end;
  }
}
