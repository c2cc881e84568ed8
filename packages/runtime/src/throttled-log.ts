import type { LogFields, Logger } from './logger.ts';

const PERIOD_MS = 10_000;
const KEYS_MAX = 16;

/** A warning that others can trigger at will. Every 10 seconds, it is logged once per key, for a few keys. */
export class ThrottledLog {
  readonly #logger: Logger;
  readonly #message: string;
  readonly #keys = new Set<string>();
  #periodEndsAt = 0;

  constructor(logger: Logger, message: string) {
    this.#logger = logger;
    this.#message = message;
  }

  /** Logs the warning, unless it has been logged for this key, or for too many others, in the current period. */
  warn(key: string, fields: LogFields): void {
    const now = performance.now();
    if (now >= this.#periodEndsAt) {
      this.#periodEndsAt = now + PERIOD_MS;
      this.#keys.clear();
    }
    if (this.#keys.has(key) || this.#keys.size >= KEYS_MAX) return;
    this.#keys.add(key);
    this.#logger.warn(fields, this.#message);
  }
}
