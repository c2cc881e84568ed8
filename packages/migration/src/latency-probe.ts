import { type Clock, sleep } from '@undermoon/runtime';
import type { TransferLimits } from './transfer-types.ts';
import { ServerLink, type TransferEndpoint, type LinkOptions } from './server-link.ts';

const PAUSE_MS = 2;

/** Estimates the latency that a server's clients see by sending PINGs over a dedicated connection. */
export class LatencyProbe {
  readonly #connect: () => ServerLink;
  readonly #clock: Clock;
  #link: ServerLink | null = null;
  #isProbing = false;
  #isStopped = false;
  #totalMs = 0;
  #count = 0;

  /** `connect` is not called until `open`. */
  constructor(connect: () => ServerLink, clock: Clock) {
    this.#connect = connect;
    this.#clock = clock;
  }

  get sentCount(): number {
    return this.#link?.sentCount ?? 0;
  }

  /** Connects in advance, so that the handshake does not delay the first probe. */
  async open(): Promise<void> {
    if (this.#isStopped) return;
    this.#link = this.#connect();
    await this.#link.open();
  }

  /** Sends PINGs for `durationMs`. Does nothing without a connection. */
  async run(durationMs: number): Promise<void> {
    const link = this.#link;
    // Do not add load while an earlier PING is still in flight.
    if (link === null || this.#isProbing) return;
    this.#isProbing = true;
    const until = this.#clock.monotonicMs() + durationMs;
    while (link.isUp && this.#clock.monotonicMs() < until) {
      const sentAt = this.#clock.monotonicMs();
      await link.call(['PING']);
      this.#totalMs += this.#clock.monotonicMs() - sentAt;
      this.#count += 1;
      await sleep(this.#clock, PAUSE_MS);
    }
    this.#isProbing = false;
  }

  /** Returns the mean latency since the last call, or 0 if there were no samples. */
  takeMeanLatencyMs(): number {
    const mean = this.#count === 0 ? 0 : this.#totalMs / this.#count;
    this.#totalMs = 0;
    this.#count = 0;
    return mean;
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
