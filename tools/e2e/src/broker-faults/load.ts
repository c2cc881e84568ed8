import { setTimeout as wait } from 'node:timers/promises';
import type { SeededRandom } from '@undermoon/testkit';
import { brokerEpoch } from '../broker-http.ts';
import type { Ledger, Mutation, Outcome } from './ledger.ts';

export interface LoadOptions {
  readonly ledger: Ledger;
  readonly random: SeededRandom;
  /** Broker URLs (`http://host:port`). Each change goes to a random one. */
  readonly brokers: readonly string[];
  readonly writers: number;
  /** Also reads from every broker, and fails if an epoch is below one that was read before. Default: false. */
  readonly hasReaders?: boolean;
}

const REQUEST_TIMEOUT_MS = 6000;
const REFUSED_PAUSE_MS = 10;

/** Writers that request changes continuously until stopped. */
export class Load {
  readonly #options: LoadOptions;
  readonly #working: Promise<unknown>;
  #isStopped = false;
  #watchers: (() => void)[] = [];
  #requestedAt = 0;
  #epochMax = 0;
  #failure: Error | null = null;

  constructor(options: LoadOptions) {
    this.#options = options;
    const writers = Array.from({ length: options.writers }, () => this.#write());
    const readers = options.hasReaders ? options.brokers.map((url) => this.#read(url)) : [];
    this.#working = Promise.all([...writers, ...readers]);
  }

  /** Resolves once `count` changes that were requested after this call have been applied. */
  async made(count: number): Promise<void> {
    const startedAt = performance.now();
    let left = count;
    while (left > 0) {
      if (this.#failure !== null) throw this.#failure;
      if (performance.now() - startedAt > 60_000)
        throw new Error('no change was made for a minute');
      const requestedAt = await this.#nextMade();
      if (requestedAt >= startedAt) left -= 1;
    }
  }

  /** Stops the writers and waits for changes in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#working;
    if (this.#failure !== null) throw this.#failure;
  }

  async #nextMade(): Promise<number> {
    await Promise.race([
      new Promise<void>((resolve) => this.#watchers.push(resolve)),
      wait(1000, undefined, { ref: false }),
    ]);
    return this.#requestedAt;
  }

  async #write(): Promise<void> {
    const { ledger, random, brokers } = this.#options;
    while (!this.#isStopped && this.#failure === null) {
      const mutation = ledger.next(random);
      const requestedAt = performance.now();
      try {
        const outcome = await send(random.pick(brokers), mutation);
        ledger.settle(mutation, outcome);
        if (outcome === 'made') this.#notify(requestedAt);
        else await wait(REFUSED_PAUSE_MS);
      } catch (error) {
        this.#failure = error instanceof Error ? error : new Error(String(error));
      }
    }
  }

  async #read(broker: string): Promise<void> {
    while (!this.#isStopped && this.#failure === null) {
      const known = this.#epochMax;
      // A read may fail during a fault, but must never be stale.
      const epoch = await brokerEpoch(broker).catch(() => null);
      if (epoch === null) await wait(REFUSED_PAUSE_MS);
      else if (epoch >= known) this.#epochMax = Math.max(this.#epochMax, epoch);
      else this.#failure = new Error(`${broker} returned epoch ${epoch} after ${known} was read`);
    }
  }

  #notify(requestedAt: number): void {
    this.#requestedAt = requestedAt;
    for (const watcher of this.#watchers.splice(0)) watcher();
  }
}

/** Requests a change without retrying. Throws on a response that a broker must never give. */
export async function send(broker: string, { kind, address }: Mutation): Promise<Outcome> {
  const host = address.slice(0, address.indexOf(':'));
  const body = { proxy_address: address, nodes: [`${host}:7001`, `${host}:7002`], host };
  let status: number;
  let text: string;
  try {
    const response = await fetch(
      `${broker}/api/v3/proxies/meta${kind === 'add' ? '' : `/${address}`}`,
      {
        method: kind === 'add' ? 'POST' : 'DELETE',
        signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
        ...(kind === 'add'
          ? { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
          : {}),
      },
    );
    status = response.status;
    text = await response.text();
  } catch (error) {
    return isNeverConnected(error) ? 'refused' : 'unknown';
  }
  if (status === 200) return 'made';
  for (const [pattern, outcome] of OUTCOMES) if (pattern.test(`${status} ${text}`)) return outcome;
  throw new Error(`${kind} ${address} got an unexpected response: ${status} ${text}`);
}

const OUTCOMES: readonly (readonly [RegExp, Outcome])[] = [
  [/^409 .*"RETRY"/, 'refused'],
  [/^500 .*"PERSISTENCE_IO_ERROR"/, 'refused'],
  [/^503 /, 'refused'],
  [/^504 /, 'unknown'],
  [/^500 .*"EXTERNAL"/, 'unknown'],
];

function isNeverConnected(error: unknown): boolean {
  const cause = error instanceof Error ? error.cause : null;
  return cause instanceof Error && 'code' in cause && cause.code === 'ECONNREFUSED';
}

/** Fetches the complete metadata of a broker. */
export async function fetchDump(broker: string): Promise<unknown> {
  const response = await fetch(`${broker}/api/v3/metadata`, {
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  if (response.status !== 200)
    throw new Error(`cannot fetch metadata: ${response.status} ${await response.text()}`);
  return response.json();
}
