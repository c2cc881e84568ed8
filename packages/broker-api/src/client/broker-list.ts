import { isConnectFailure } from './connector.ts';
import { BrokerClientError } from './errors.ts';
import type { BrokerExchange, ExchangeResponse, ExchangeRequest } from './exchange.ts';
import { checkBrokers } from './options.ts';

/**
 * Routes all requests to the current broker, and switches to the next one when it is unreachable or cannot reach
 * the shared storage. Requests are not load-balanced, because a standby broker must not be written to while the
 * primary is alive.
 */
export class BrokerList {
  #brokers: readonly string[];
  #current = 0;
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
    const brokers = this.#brokers;
    let failure = new BrokerClientError('BROKER_UNREACHABLE', 'no brokers configured');
    const first = this.#current;
    for (let attempt = 0; attempt < brokers.length; attempt++) {
      const broker = brokers[(first + attempt) % brokers.length];
      if (broker === undefined) break;
      try {
        return await this.#exchange.send(broker, request);
      } catch (error) {
        if (!(error instanceof BrokerClientError) || !isBrokerUnavailable(error)) throw error;
        // The caller aborted, so the broker is not at fault.
        if (request.signal?.aborted === true) throw error;
        failure = error;
        this.#advancePast(broker);
        if (request.method !== 'GET' && mayHaveArrived(error)) break;
      }
    }
    throw failure;
  }

  // Advance only if the failed broker is still current, so that concurrent failures advance once.
  #advancePast(broker: string): void {
    if (this.#brokers[this.#current] !== broker) return;
    this.#current = (this.#current + 1) % this.#brokers.length;
  }
}

/** Checks whether a request failed because the broker is unreachable, is not running, or cannot reach its shared storage. */
export function isBrokerUnavailable({ code }: BrokerClientError): boolean {
  return (
    code === 'BROKER_UNREACHABLE' ||
    code === 'BROKER_TIMEOUT' ||
    code === 'BROKER_TLS_FAILED' ||
    code === 'NOT_RUNNING' ||
    code === 'EXTERNAL' ||
    code === 'EXTERNAL_TIMEOUT'
  );
}

function mayHaveArrived(error: BrokerClientError): boolean {
  if (error.code === 'BROKER_TLS_FAILED' || error.code === 'NOT_RUNNING') return false;
  return !isConnectFailure(error.cause);
}
