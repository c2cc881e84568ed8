import type { Buffer } from 'node:buffer';
import { KeyFrames, createView } from '../protocol/key-frames.ts';
import type { KeySelector } from '../protocol/key-selector.ts';
import { ScanPartitions, type ScanPartition } from './scan-partitions.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';

/** Filters SCAN replies by slot and collects the matching keys into batches. */
export class ScannedKeys {
  /** Number of keys scanned so far, in all slots. */
  scannedCount = 0;
  /** Number of those that are in the moving slots. */
  selectedCount = 0;
  readonly partitions: ScanPartitions;
  readonly #isMoving: KeySelector;
  readonly #batches: KeyFrames[] = [];

  /** @param keyCount The server's key count if it scans in Redis' order, or 0 to disable partitioning. */
  constructor(isMoving: KeySelector, keyCount: number) {
    this.#isMoving = isMoving;
    this.partitions = new ScanPartitions(keyCount);
  }

  get batchCount(): number {
    return this.#batches.length;
  }

  /** Consumes a complete SCAN reply. `keysMax` is the maximum batch size. */
  onPage(partition: ScanPartition, bytes: Buffer, start: number, keysMax: number): void {
    const reply = new ReplyReader(bytes, start);
    reply.header();
    this.partitions.onPage(partition, reply.text());
    const count = reply.header();
    this.scannedCount += count;
    let batch = this.#batches.at(-1);
    const view = createView(bytes);
    for (let i = 0; i < count; i++) {
      const frameStart = reply.at;
      const length = reply.integer();
      const keyStart = reply.at;
      const end = keyStart + length;
      reply.at = end + 2;
      if (!this.#isMoving(bytes, keyStart, end)) continue;
      this.selectedCount += 1;
      if (batch === undefined || batch.count >= keysMax) {
        // Size the buffer after the previous batch.
        batch = new KeyFrames('scanned', batch && batch.end + (batch.end >> 4));
        this.#batches.push(batch);
      }
      batch.add(view, frameStart, end + 2);
    }
  }

  /** Returns the next full batch, or the remainder after the last page. */
  next(): KeyFrames | null {
    if (this.#batches.length < 2 && !this.partitions.isEnded) return null;
    return this.#batches.shift() ?? null;
  }
}
