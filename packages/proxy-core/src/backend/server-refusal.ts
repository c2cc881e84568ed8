import { UNEXPECTED_RUN } from './backend-handshake.ts';

const PROBE_INTERVAL_MS = 100;
/**
 * How long an error is remembered. Longer than the interval between two connection attempts, each of which renews the
 * error.
 */
const VALID_MS = 2000;
const REFUSAL = /^-(?:BUSY|LOADING) /;
const BUSY_REPLIES = /^(?:-BUSY \w+ is busy [^\r\n]*\r\n)+$/;

export interface ServerRefusalOptions {
  readonly nowMs: () => number;
  /** Sends PING even if the server has no lease. `callback` gets the raw reply, or `null` if it was lost. */
  readonly ping: (callback: (reply: string | null) => void) => void;
  /** Called whenever the server replies to that with BUSY. */
  readonly onBusy: () => void;
}

/**
 * Remembers the BUSY or LOADING error with which a server refuses all commands. Such a server fails the handshake and
 * loses its lease, so commands never reach it, and the proxy replies with that error in its place.
 */
export class ServerRefusal {
  readonly #options: ServerRefusalOptions;
  /** The error that the server gave at `#seenAtMs`, or `null` if it gave none. */
  #reply: Buffer | null = null;
  #seenAtMs = 0;
  /** The earliest time of the next PING, or `Infinity` while one is in flight. */
  #nextProbeAtMs = 0;

  constructor(options: ServerRefusalOptions) {
    this.#options = options;
  }

  /** The server's own error reply, or `null` if it has not refused a command recently. */
  get reply(): Buffer | null {
    return this.#options.nowMs() - this.#seenAtMs < VALID_MS ? this.#reply : null;
  }

  /** Records why a handshake has failed. Returns `true` if the server is busy. */
  onHandshakeFailure(reason: string): boolean {
    if (REFUSAL.test(`-${reason}`)) return this.#record(`-${reason}`);
    // A restarted server fails the handshake with its new `run_id`. Only PING shows whether it is still loading.
    if (reason === UNEXPECTED_RUN) this.probe();
    return false;
  }

  /** Remembers the reply if it is a refusal, and otherwise forgets the last one. Returns `true` for BUSY. */
  #record(text: string | null): boolean {
    this.#reply = text !== null && REFUSAL.test(text) ? Buffer.from(`${text}\r\n`, 'latin1') : null;
    this.#seenAtMs = this.#options.nowMs();
    return text?.startsWith('-BUSY ') === true;
  }

  /** Asks the server, unless it was asked very recently or has not replied yet. */
  probe(): void {
    const { nowMs, ping, onBusy } = this.#options;
    if (nowMs() < this.#nextProbeAtMs) return;
    this.#nextProbeAtMs = Infinity;
    ping((text) => {
      this.#nextProbeAtMs = nowMs() + PROBE_INTERVAL_MS;
      if (this.#record(text)) onBusy();
    });
  }
}

// Cold path: only for replies that begin with BUSY.
/** Checks whether the bytes are nothing but complete BUSY errors. */
export function areBusyReplies(buffer: Buffer, length: number): boolean {
  return BUSY_REPLIES.test(buffer.toString('latin1', 0, length));
}
