import type { CancelTimer, Clock } from '@undermoon/runtime';

/** The period between the start of a proxy and its first metadata, limited to `limitMs`. */
export class StartupWait {
  /** Resolves when the period ends. `null` once it has ended. */
  pending: Promise<void> | null = null;
  #resolve: (() => void) | null = null;
  #cancelTimer: CancelTimer | null = null;

  constructor(clock: Clock, limitMs: number) {
    if (limitMs === 0) return;
    this.pending = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    this.#cancelTimer = clock.after(limitMs, () => this.stop());
  }

  stop(): void {
    this.pending = null;
    this.#cancelTimer?.();
    this.#resolve?.();
  }
}
