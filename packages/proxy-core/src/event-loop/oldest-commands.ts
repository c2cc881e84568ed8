import { getOrCreate } from '@undermoon/runtime';
import { hash } from './server-permits.ts';

/** Rows are never freed. Once all are taken, shards share them, which can only make a write wait needlessly. */
const ROW_COUNT = 4096;
const FREE = 0;
/** No timeout is shorter. Clients that close without waiting for their replies thus cost a healthy shard nothing. */
const TIMEOUT_MS_MIN = 5;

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

/** Allocates the table that all threads share. A row has the key of its shard, and then its `times`. One more has the barrier. */
export function allocateOldestCommands(loopCount: number): Float64Array {
  const bytes = (ROW_COUNT + 1) * (1 + loopCount) * Float64Array.BYTES_PER_ELEMENT;
  const memory = new Float64Array(new SharedArrayBuffer(bytes)).fill(Infinity);
  for (let row = 0; row < ROW_COUNT; row++) memory[row * (1 + loopCount)] = FREE;
  memory[memory.length - 1] = 0;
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

  /** The commands that have arrived until this wall-clock time must be answered before any later write is sent. */
  get barrierMs(): number {
    return this.#memory[this.#memory.length - 1] ?? 0;
  }

  /** Called when a client closes its connection before it has all replies. */
  raiseBarrier(nowMs: number): void {
    this.#memory[this.#memory.length - 1] = nowMs - TIMEOUT_MS_MIN;
  }

  /** Every thread gets the same row for a name, by open addressing. */
  getQueue(name: string): ShardQueue {
    const [keys, key] = [new BigInt64Array(this.#memory.buffer), BigInt(hash(name))];
    const rowLength = keys.length / (ROW_COUNT + 1);
    let at = Number(key % BigInt(ROW_COUNT)) * rowLength;
    for (let tried = 0; tried < ROW_COUNT; tried++, at = (at + rowLength) % (ROW_COUNT * rowLength))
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
