// Runs the commands and services of all machines in virtual time. Only one process runs at a time, until it sleeps or
// exits, so the order of their effects does not depend on the speed of real I/O.

const RUN_MS_MAX = 600_000;

/** After `kill`, every request of the process fails, so its `finally` blocks have no effect, as with SIGKILL. */
export class FakeProcess {
  readonly name: string;
  /** What it last reported. */
  step = '';
  isKilled = false;
  /** What the kernel releases. */
  readonly resources = new Set<() => void>();

  constructor(name: string) {
    this.name = name;
  }

  kill(): void {
    this.isKilled = true;
    for (const release of this.resources) release();
    this.resources.clear();
  }

  throwIfKilled(): void {
    if (this.isKilled) throw new Error('killed');
  }
}

export class Scheduler {
  nowMs = 0;
  current: FakeProcess | null = null;
  readonly #sleepers: { process: FakeProcess; wakeAt: number; wake: () => void }[] = [];
  readonly #timers = new Set<{
    process: FakeProcess;
    dueAt: number;
    intervalMs: number;
    callback: () => void;
  }>();
  readonly #betweenTurns: () => void;
  #endTurn: () => void = () => undefined;

  /** @param betweenTurns Called before and after each turn. It throws to fail the test. */
  constructor(betweenTurns: () => void) {
    this.#betweenTurns = betweenTurns;
  }

  /** `onExit` is called within the last turn of the process, so that it can start a successor. */
  spawn<T>(
    process: FakeProcess,
    main: () => Promise<T>,
    onExit: (result: PromiseSettledResult<T>) => void,
  ): void {
    const run = async (): Promise<void> => {
      const [result] = await Promise.allSettled([main()]);
      onExit(result);
      this.#endTurn();
    };
    this.#sleepers.push({ process, wakeAt: this.nowMs, wake: () => void run() });
  }

  async sleep(process: FakeProcess, delayMs: number): Promise<void> {
    process.throwIfKilled();
    const wakeAt = this.nowMs + delayMs;
    await new Promise<void>((wake) => {
      this.#sleepers.push({ process, wakeAt, wake });
      this.#endTurn();
    });
    process.throwIfKilled();
  }

  repeat(process: FakeProcess, intervalMs: number, callback: () => void): () => void {
    const timer = { process, dueAt: this.nowMs + intervalMs, intervalMs, callback };
    const cancel = (): void => void this.#timers.delete(timer);
    this.#timers.add(timer);
    process.resources.add(cancel);
    return cancel;
  }

  /** Delays a sleeping process and its timers, like SIGSTOP and a later SIGCONT. */
  suspend(process: FakeProcess, durationMs: number): void {
    for (const each of this.#sleepers) if (each.process === process) each.wakeAt += durationMs;
    for (const each of this.#timers) if (each.process === process) each.dueAt += durationMs;
  }

  /** Throws if the condition does not hold within ten minutes. */
  async runUntil(isDone: () => boolean): Promise<void> {
    const deadline = this.nowMs + RUN_MS_MAX;
    while (!isDone()) {
      if (await this.#runTurn(deadline)) continue;
      const states = this.#sleepers.map(({ process }) => `${process.name}: ${process.step}`);
      throw new Error(`no progress:\n${states.join('\n')}`);
    }
  }

  async runFor(durationMs: number): Promise<void> {
    const deadline = this.nowMs + durationMs;
    while (await this.#runTurn(deadline));
    this.#advance(deadline);
  }

  async #runTurn(deadline: number): Promise<boolean> {
    const [next] = this.#sleepers.toSorted((a, b) => a.wakeAt - b.wakeAt);
    if (next === undefined || next.wakeAt > deadline) return false;
    this.#sleepers.splice(this.#sleepers.indexOf(next), 1);
    this.#advance(next.wakeAt);
    this.current = next.process;
    await new Promise<void>((resolve) => {
      this.#endTurn = resolve;
      next.wake();
    });
    this.current = null;
    this.#betweenTurns();
    return true;
  }

  #advance(time: number): void {
    for (const timer of this.#timers) {
      for (; timer.dueAt <= time; timer.dueAt += timer.intervalMs) {
        this.nowMs = timer.dueAt;
        timer.callback();
      }
    }
    this.nowMs = time;
    this.#betweenTurns();
  }
}
