import type { Clock } from '@undermoon/runtime';
import type { CopyLimits } from './copy-types.ts';
import { ServerLink, type CopyServer, type LinkOptions } from './server-link.ts';

const PAUSE_MS = 2;

/** Asks a server small questions over a connection of its own, and so learns how long its clients wait. */
export class ServerPulse {
  readonly #connect: () => ServerLink;
  readonly #clock: Clock;
  #link: ServerLink | null = null;
  #isAsking = false;
  #isStopped = false;
  #totalMs = 0;
  #count = 0;

  /** `connect` is only called when somebody wants to know. */
  constructor(connect: () => ServerLink, clock: Clock) {
    this.#connect = connect;
    this.#clock = clock;
  }

  get sentCount(): number {
    return this.#link?.sentCount ?? 0;
  }

  /** Connects, so that the first `ask` need not. */
  async open(): Promise<void> {
    if (this.#isStopped) return;
    this.#link = this.#connect();
    await this.#link.open();
  }

  /** Asks one question after another for so long. Without a connection there are only no answers to tell of. */
  async ask(forMs: number): Promise<void> {
    const link = this.#link;
    // If the last answer has not come yet, the server is asked enough.
    if (link === null || this.#isAsking) return;
    this.#isAsking = true;
    const until = this.#clock.monotonicMs() + forMs;
    while (link.isUp && this.#clock.monotonicMs() < until) {
      const askedAt = this.#clock.monotonicMs();
      await link.ask(['PING']);
      this.#totalMs += this.#clock.monotonicMs() - askedAt;
      this.#count += 1;
      await new Promise<void>((resolve) => this.#clock.after(PAUSE_MS, resolve));
    }
    this.#isAsking = false;
  }

  /** How long an answer took on average since the last call; 0: there was none. */
  take(): number {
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

/** The copy goes on if this connection is lost. */
export function pulseOf(
  server: CopyServer,
  { name, clock, limits }: Pick<LinkOptions, 'name' | 'clock'> & { readonly limits: CopyLimits },
): ServerPulse {
  const options = { ...limits, server, name, clock, onDown: () => undefined };
  return new ServerPulse(() => new ServerLink(options), clock);
}
