/** How long a wait may last without progress. */
const STALL_MS = 60_000;
const SAMPLE_INTERVAL_MS = 1000;
/** This share of the time always counts, so that a wait ends even on a machine that stays overloaded. */
const COUNTED_SHARE_MIN = 0.1;

/** Options of a `Deadline`. */
export interface DeadlineOptions {
  /** A fixed limit. Without one, the wait lasts for as long as there is progress. */
  readonly timeoutMs?: number | undefined;
  readonly signal: AbortSignal;
  /** Returns the total time that each process has waited for a CPU, by process ID. */
  readonly readCpuWaitsMs: () => Map<number, number>;
}

/**
 * Decides when to stop waiting: at a fixed limit, or else after a minute without progress. Time that a process has
 * spent waiting for a CPU does not count towards that minute.
 */
export class Deadline {
  readonly signal: AbortSignal;
  readonly #options: DeadlineOptions;
  readonly #startedAt = performance.now();
  readonly #records = new Map<string, number>();
  #progressAt = this.#startedAt;
  #sampledAt = this.#startedAt;
  #cpuWaitsMs = new Map<number, number>();
  #stalledMs = 0;

  constructor(options: DeadlineOptions) {
    this.signal = options.signal;
    this.#options = options;
  }

  /** The time until the fixed limit, or `Infinity`. */
  get remainingMs(): number {
    const { timeoutMs = Infinity } = this.#options;
    return Math.max(0, Math.ceil(this.#startedAt + timeoutMs - performance.now()));
  }

  /** Notes that `step` has been reached, or has advanced to `amount`. Only a record counts, so flapping is no progress. */
  noteProgress(step: string, amount: number = 0): void {
    if (amount <= (this.#records.get(step) ?? -Infinity)) return;
    this.#records.set(step, amount);
    this.#progressAt = this.#sampledAt = performance.now();
    this.#cpuWaitsMs.clear();
    this.#stalledMs = 0;
  }

  isExpired(): boolean {
    if (this.#options.timeoutMs !== undefined) return this.remainingMs === 0;
    const now = performance.now();
    const elapsedMs = now - this.#sampledAt;
    if (elapsedMs >= SAMPLE_INTERVAL_MS) {
      this.#sampledAt = now;
      this.#stalledMs += Math.max(
        elapsedMs - this.#sampleCpuWaitMs(),
        elapsedMs * COUNTED_SHARE_MIN,
      );
    }
    return this.#stalledMs >= STALL_MS;
  }

  /** Says how long the wait has lasted, as in `after 75 s, the last 60 s without progress`. */
  describe(): string {
    const formatSince = (at: number): string => `${Math.round((performance.now() - at) / 1000)} s`;
    const total = `after ${formatSince(this.#startedAt)}`;
    if (this.#options.timeoutMs !== undefined) return total;
    return `${total}, the last ${formatSince(this.#progressAt)} without progress`;
  }

  /** Returns the longest time that any one process has waited for a CPU since the last sample. */
  #sampleCpuWaitMs(): number {
    const previous = this.#cpuWaitsMs;
    this.#cpuWaitsMs = this.#options.readCpuWaitsMs();
    return Math.max(0, ...[...this.#cpuWaitsMs].map(([pid, ms]) => ms - (previous.get(pid) ?? ms)));
  }
}
