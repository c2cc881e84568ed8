import type { Buffer } from 'node:buffer';
import { keySlot } from '@undermoon/slots';
import { KeyFrames, viewOf } from './key-frames.ts';
import { ScanParts, type ScanPart } from './scan-parts.ts';
import { Replies } from './whole-replies.ts';

/** Picks the keys that move out of the answers to SCAN, and collects them in batches. */
export class ListedKeys {
  /** How many keys SCAN has listed so far, of all slots. */
  listedCount = 0;
  readonly parts: ScanParts;
  readonly #isMoving: (slot: number) => boolean;
  readonly #batches: KeyFrames[] = [];

  /** `dividedKeys`: how many keys the server has, if it lists them in the order of Redis; else 0. */
  constructor(isMoving: (slot: number) => boolean, dividedKeys: number) {
    this.#isMoving = isMoving;
    this.parts = new ScanParts(dividedKeys);
  }

  get batchCount(): number {
    return this.#batches.length;
  }

  /** Takes a whole answer to SCAN. `keysMax`: the most keys in a batch. */
  onPage(part: ScanPart, bytes: Buffer, start: number, keysMax: number): void {
    const reply = new Replies(bytes, start);
    reply.header();
    this.parts.onPage(part, reply.text());
    const count = reply.header();
    this.listedCount += count;
    let batch = this.#batches.at(-1);
    const view = viewOf(bytes);
    for (let i = 0; i < count; i++) {
      const frameStart = reply.at;
      const length = reply.integer();
      const keyStart = reply.at;
      const end = keyStart + length;
      reply.at = end + 2;
      if (!this.#isMoving(keySlot(bytes, keyStart, end))) continue;
      if (batch === undefined || batch.count >= keysMax) {
        // The next keys take about as much as the last ones.
        batch = new KeyFrames('listed', batch && batch.end + (batch.end >> 4));
        this.#batches.push(batch);
      }
      batch.add(view, frameStart, end + 2);
    }
  }

  /** The next full batch. After the last page it is what remains. */
  next(): KeyFrames | null {
    if (this.#batches.length < 2 && !this.parts.isEnded) return null;
    return this.#batches.shift() ?? null;
  }
}
