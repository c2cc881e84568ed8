// Cooperative scheduling. Timers, leases and heartbeats run only between the turns of the event loop, and one turn
// handles every socket that is ready. So work that clients can multiply is charged here, and continues in a later turn
// once this one has lasted too long.
import type { Clock } from '@undermoon/runtime';

/** The clock is read once per this much work. The unit is the cost of routing one byte of pipelined commands. */
const COST_PER_CHECK = 32_768;

/** The cost of a system call, or of a command on the slow path. */
export const STEP_COST = 256;

/** The deferred work of one kind. In every turn, the ready sockets and each queue get one slice of time. */
export interface WorkQueue {
  readonly sliceMs: number;
  readonly waiting: (() => void)[];
}

/** Limits the time that a turn, which is one iteration of an event loop, spends on clients. */
export class TurnBudget {
  /** Short input, which costs little more to run than to defer. */
  readonly light: WorkQueue = { sliceMs: 25, waiting: [] };
  /** Pub/Sub messages. A long slice lets many of them share one write. */
  readonly pushes: WorkQueue = { sliceMs: 25, waiting: [] };
  /**
   * The rest of pipelines that have begun. Each of their commands may wait, and must not queue behind all of `bulk`
   * again.
   */
  readonly resumed: WorkQueue = { sliceMs: 25, waiting: [] };
  /**
   * Long pipelines and large commands that have just arrived. The short slice keeps the queues at the servers short.
   */
  readonly bulk: WorkQueue = { sliceMs: 5, waiting: [] };
  readonly #queues = [this.light, this.pushes, this.resumed, this.bulk];
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The cost that may still be charged before the clock is read again. */
  #untilCheck = COST_PER_CHECK;
  /** The first reading of the clock in this slice, or NaN. */
  #startMs = Number.NaN;
  /** How long the current slice had lasted at the last reading of the clock. */
  #elapsedMs = 0;
  /** True from scheduling `#endTurn` until it has finished. */
  #isScheduled = false;
  /** True while deferred work runs, which must not be deferred again just because its queue is not empty. */
  #isRunningQueue = false;
  readonly #onTurnEnd = (): void => this.#endTurn();

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Announces work, so that it is timed if it is large and the first of its turn. */
  expect(cost: number): void {
    if (cost >= COST_PER_CHECK && Number.isNaN(this.#startMs)) this.#check();
  }

  /** Records work that has been done. */
  charge(cost: number): void {
    this.#untilCheck -= cost;
    if (this.#untilCheck <= 0) this.#check();
  }

  /** Checks whether work has to be deferred, because the time is up or other work of its kind is ahead of it. */
  isSpent({ sliceMs, waiting }: WorkQueue): boolean {
    return this.#elapsedMs >= sliceMs || (waiting.length > 0 && !this.#isRunningQueue);
  }

  /** Queues work behind that of its kind. The budget is not spent when it starts, so it always makes progress. */
  defer(queue: WorkQueue, work: () => void): void {
    queue.waiting.push(work);
    this.#schedule();
  }

  #check(): void {
    this.#untilCheck = COST_PER_CHECK;
    const nowMs = this.#clock.monotonicMs();
    if (Number.isNaN(this.#startMs)) this.#startMs = nowMs;
    this.#elapsedMs = Math.floor(nowMs - this.#startMs);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#onTurnEnd);
  }

  /** Gives each queue its slice, and resets the budget for the next turn. */
  #endTurn(): void {
    this.#isRunningQueue = true;
    try {
      for (const queue of this.#queues) this.#runQueue(queue);
    } finally {
      this.#isRunningQueue = false;
      this.#isScheduled = false;
      this.#startMs = Number.NaN;
      this.#elapsedMs = 0;
      if (this.#queues.some(hasWork)) this.#schedule();
    }
  }

  /** Runs a queue's work until its slice is used up. Work that is added meanwhile waits for the next turn. */
  #runQueue({ sliceMs, waiting }: WorkQueue): void {
    if (waiting.length === 0) return;
    this.#startMs = Number.NaN;
    this.#check();
    for (let left = waiting.length; left > 0 && this.#elapsedMs < sliceMs; left--) {
      waiting.shift()?.();
      this.#check();
    }
  }
}

function hasWork({ waiting }: WorkQueue): boolean {
  return waiting.length > 0;
}
