import { getOrCreate } from '@undermoon/runtime';
import { hash } from './server-permits.ts';

/** Rows are never freed. Once all are taken, shards share them, which can only make a write wait needlessly. */
const ROW_COUNT = 4096;
const FREE = 0;

/** The connections of one event loop to one shard. See `backend/arrival-order.ts`. */
export interface ShardQueue {
  /** By event loop, the wall-clock time at which its oldest unanswered command arrived, or `Infinity`. */
  readonly times: Float64Array;
  /** The connections whose `oldestMs` is finite. */
  readonly busy: { readonly oldestMs: number }[];
  /** The connections with a write that waits. */
  readonly waiters: Set<{ sendHeld(): void }>;
  /** The shard's usual latency, and the wall-clock time of its last sample. */
  latencyMs: number;
  sampledMs: number;
}

/** Allocates the table that all threads share. A row has the key of its shard, and then its `times`. */
export function allocateOldestCommands(loopCount: number): Float64Array {
  const bytes = ROW_COUNT * (1 + loopCount) * Float64Array.BYTES_PER_ELEMENT;
  const memory = new Float64Array(new SharedArrayBuffer(bytes)).fill(Infinity);
  for (let row = 0; row < ROW_COUNT; row++) memory[row * (1 + loopCount)] = FREE;
  return memory;
}

/** One event loop's view of the table. */
export class OldestCommands {
  /** The position of this event loop in `times`. It is the only one that the loop may write. */
  readonly loopIndex: number;
  readonly #memory: Float64Array;
  readonly #queues = new Map<number, ShardQueue>();

  constructor(memory: Float64Array = allocateOldestCommands(1), loopIndex = 0) {
    this.#memory = memory;
    this.loopIndex = loopIndex;
  }

  /** Every thread gets the same row for a name, by open addressing. */
  getQueue(name: string): ShardQueue {
    const [keys, key] = [new BigInt64Array(this.#memory.buffer), BigInt(hash(name))];
    const rowLength = keys.length / ROW_COUNT;
    let at = Number(key % BigInt(ROW_COUNT)) * rowLength;
    for (let tried = 0; tried < ROW_COUNT; tried++, at = (at + rowLength) % keys.length)
      if ([BigInt(FREE), key].includes(Atomics.compareExchange(keys, at, BigInt(FREE), key))) break;
    const times = this.#memory.subarray(at + 1, at + rowLength);
    return getOrCreate(this.#queues, at, () => ({
      times,
      busy: [],
      waiters: new Set(),
      latencyMs: 0,
      sampledMs: 0,
    }));
  }
}
