import { type Clock, sleep } from '@undermoon/runtime';
import type { TransferLimits } from '../transfer-types.ts';
import { ServerLink, type TransferEndpoint, type LinkOptions } from '../protocol/server-link.ts';

const PAUSE_MS = 20;
/** The idle round trip is the shortest one in this many measurements, so that it follows a change of route. */
const HISTORY_LENGTH = 120;

/** Estimates the queueing delay that a server's clients see by sending PINGs over a dedicated connection. */
export class LatencyProbe {
  readonly #connect: () => ServerLink;
  readonly #clock: Clock;
  #link: ServerLink | null = null;
  #isStopped = false;
  readonly #samplesMs: number[] = [];
  #shortestMs: readonly number[] = [];

  /** `connect` is not called until `run`. */
  constructor(connect: () => ServerLink, clock: Clock) {
    this.#connect = connect;
    this.#clock = clock;
  }

  get sentCount(): number {
    return this.#link?.sentCount ?? 0;
  }

  /** Sends one PING at a time, until `stop` is called or the connection fails. */
  async run(): Promise<void> {
    if (this.#isStopped) return;
    const link = (this.#link = this.#connect());
    await link.open();
    while (link.isUp) {
      const sentAt = this.#clock.monotonicMs();
      await link.call(['PING']);
      this.#samplesMs.push(this.#clock.monotonicMs() - sentAt);
      await sleep(this.#clock, PAUSE_MS);
    }
  }

  /**
   * Returns the median latency since the last call minus the idle round trip, or `Infinity` if there was no reply. The
   * median ignores single stalls, such as a fork or a garbage collection, which a lower pace would not prevent.
   */
  takeDelayMs(): number {
    const sorted = this.#samplesMs.splice(0).toSorted((left, right) => left - right);
    const [shortest, median] = [sorted[0], sorted[sorted.length >> 1]];
    if (shortest === undefined || median === undefined) return Infinity;
    this.#shortestMs = [...this.#shortestMs, shortest].slice(-HISTORY_LENGTH);
    return median - Math.min(...this.#shortestMs);
  }

  stop(): void {
    this.#isStopped = true;
    this.#link?.destroy();
  }
}

/** Creates a probe whose connection failures do not affect the transfer. */
export function createLatencyProbe(
  server: TransferEndpoint,
  {
    name,
    clock,
    limits,
  }: Pick<LinkOptions, 'name' | 'clock'> & { readonly limits: TransferLimits },
): LatencyProbe {
  const options = { ...limits, server, name, clock, onDown: () => undefined };
  return new LatencyProbe(() => new ServerLink(options), clock);
}
