import { withDeadline } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { BROKER_ROUTES } from '../routes.ts';
import { isConnectFailure } from './connection.ts';
import { BrokerClientError } from './errors.ts';
import type { BrokerExchange, ExchangeResponse, ExchangeRequest } from './exchange.ts';
import { checkBrokers } from './options.ts';

/** How long the next broker has to respond to a check before the one after it is preferred. */
const CHECK_MS = 500;

/**
 * Routes all requests to the current broker, and switches to the next one when it is unreachable or cannot reach
 * the shared storage. Requests are not load-balanced, because a standby broker must not be written to while the
 * primary is alive.
 */
export class BrokerList {
  #brokers: readonly string[];
  #current = 0;
  /** The check of a broker that has just become current. Requests wait for it. */
  #check: Promise<void> | null = null;
  readonly #exchange: BrokerExchange;

  constructor(exchange: BrokerExchange, brokers: readonly string[]) {
    this.#exchange = exchange;
    this.#brokers = brokers;
  }

  get brokers(): readonly string[] {
    return this.#brokers;
  }

  replace(brokers: readonly string[]): void {
    const preferred = this.#brokers[this.#current];
    this.#brokers = checkBrokers(brokers);
    // Keep the current broker if it is still in the list.
    this.#current = Math.max(0, preferred === undefined ? 0 : this.#brokers.indexOf(preferred));
  }

  /**
   * Sends a request, trying each broker in turn until one is reachable. Only GET requests are retried once they may
   * have reached a broker.
   */
  async send(request: ExchangeRequest): Promise<ExchangeResponse> {
    const tried = new Set<string>();
    let failure = new BrokerClientError('BROKER_UNREACHABLE', 'no brokers configured');
    for (;;) {
      if (this.#check !== null) await this.#check;
      const broker = [...this.#brokers.slice(this.#current), ...this.#brokers].find(
        (each) => !tried.has(each),
      );
      if (broker === undefined) break;
      tried.add(broker);
      try {
        return await this.#exchange.send(broker, request);
      } catch (error) {
        if (!(error instanceof BrokerClientError) || !isBrokerUnavailable(error)) throw error;
        // The caller aborted, so the broker is not at fault.
        if (request.signal?.aborted === true) throw error;
        failure = error;
        const isTimeout = error.code === 'BROKER_TIMEOUT' || error.code === 'EXTERNAL_TIMEOUT';
        if (this.#advancePast(broker) && isTimeout && this.#brokers.length > 2)
          this.#check = this.#skipUnresponsive().finally(() => (this.#check = null));
        if (request.method !== 'GET' && mayHaveArrived(error)) break;
      }
    }
    throw failure;
  }

  // Advance only if the failed broker is still current, so that concurrent failures advance once.
  #advancePast(broker: string): boolean {
    if (this.#brokers[this.#current] !== broker) return false;
    this.#current = (this.#current + 1) % this.#brokers.length;
    return true;
  }

  // A follower times out while its leader is lost. That leader may be next in the list, and would cost another timeout.
  async #skipUnresponsive(): Promise<void> {
    const [next = '', other = ''] = [...this.#brokers.slice(this.#current), ...this.#brokers];
    if (!(await this.#isResponsive(next)) && (await this.#isResponsive(other)))
      this.#advancePast(next);
  }

  #isResponsive(broker: string): Promise<boolean> {
    const { method, path } = BROKER_ROUTES.version;
    const sent = this.#exchange.send(broker, { method, path }).then(
      () => true,
      () => false,
    );
    return withDeadline(systemClock, CHECK_MS, sent, () => false);
  }
}

/** Checks whether a request failed because the broker is unreachable, is not running, or cannot read its shared storage. */
export function isBrokerUnavailable({ code }: BrokerClientError): boolean {
  return (
    code === 'BROKER_UNREACHABLE' ||
    code === 'BROKER_TIMEOUT' ||
    code === 'BROKER_TLS_FAILED' ||
    code === 'NOT_RUNNING' ||
    code === 'STORE_TOO_NEW' ||
    code === 'EXTERNAL' ||
    code === 'EXTERNAL_TIMEOUT'
  );
}

function mayHaveArrived(error: BrokerClientError): boolean {
  if (error.code === 'BROKER_TLS_FAILED' || error.code === 'NOT_RUNNING') return false;
  return !isConnectFailure(error.cause);
}
