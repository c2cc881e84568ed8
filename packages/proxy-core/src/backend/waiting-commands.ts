import type { CommandBatch, RetainedCommands } from './resend-rules.ts';

/** A batch of commands waiting for a connection. */
export interface WaitingBatch {
  readonly bytes: Buffer;
  readonly count: number;
  /** The `DataLoop.runningMs` at which a reply to these commands was first lost, or -1 if none was. */
  readonly lostAtMs: number;
  /** True if the commands may already have been executed on an earlier connection. */
  readonly wasSent: boolean;
  /** The `DataLoop.runningMs` at which the commands fail if there is still no connection. */
  readonly deadlineMs: number;
}

/** The offline queue: commands for a server that is currently disconnected, in order. */
export class WaitingCommands {
  /** Total size of the waiting commands. */
  bytes = 0;
  #batches: WaitingBatch[] = [];
  /** The index of the oldest batch that still waits. Those before it have expired. */
  #first = 0;

  get isEmpty(): boolean {
    return this.#first === this.#batches.length;
  }

  /** Copies and enqueues commands that have never been sent. */
  add(bytes: Buffer, count: number, deadlineMs: number): void {
    this.push({ bytes: Buffer.from(bytes), count, lostAtMs: -1, wasSent: false }, deadlineMs);
  }

  push(commands: Omit<WaitingBatch, 'deadlineMs'>, deadlineMs: number): void {
    const { bytes, count, lostAtMs, wasSent } = commands;
    this.#batches.push({ bytes, count, lostAtMs, wasSent, deadlineMs });
    this.bytes += bytes.length;
  }

  /** Checks whether the oldest batch has passed its deadline. */
  isLate(nowMs: number): boolean {
    const oldest = this.#batches[this.#first];
    return oldest !== undefined && oldest.deadlineMs <= nowMs;
  }

  /** Removes and returns the batches that have passed their deadline. */
  takeLate(nowMs: number): readonly WaitingBatch[] {
    const start = this.#first;
    while (this.isLate(nowMs)) this.#first++;
    const late = this.#batches.slice(start, this.#first);
    for (const { bytes } of late) this.bytes -= bytes.length;
    // Free the expired entries.
    if (this.isEmpty) this.takeAll();
    return late;
  }

  /** Removes all batches and returns them in the form that `planResend` expects. */
  remains(): RetainedCommands {
    const batches = this.takeAll().map(({ bytes, lostAtMs, wasSent }): CommandBatch => {
      return { bytes, sentBytes: 0, lostAtMs, wasSent };
    });
    return { batches, repliedCount: 0 };
  }

  takeAll(): readonly WaitingBatch[] {
    const batches = this.#batches.slice(this.#first);
    this.#batches = [];
    this.#first = 0;
    this.bytes = 0;
    return batches;
  }
}
