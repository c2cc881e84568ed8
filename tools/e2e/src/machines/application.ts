import { once } from 'node:events';
import { setTimeout as wait } from 'node:timers/promises';
import type { WriterClient } from '@undermoon/testkit';
import { Cluster } from 'ioredis';

const CLIENT_LIFETIME_MS = 500;
/** Long enough never to expire on a busy machine. */
const TIMEOUT_MS = 30_000;

/** How an application connects. */
export interface Login {
  readonly password: string;
  readonly ca: string;
}

/** An application that keeps replacing its ioredis client, so that it notices at once if its login stops working. */
export class Application implements WriterClient {
  /** Failures to connect to any node. */
  readonly errors: string[] = [];
  readonly #listSeeds: () => readonly string[];
  readonly #running: Promise<void>;
  readonly #login: Login;
  #client: Cluster;
  #inFlight = new Set<Promise<unknown>>();
  #isStopped = false;

  constructor(listSeeds: () => readonly string[], login: Login) {
    this.#listSeeds = listSeeds;
    this.#login = login;
    this.#client = this.#createClient();
    this.#running = this.#run();
  }

  send(_key: string, [name = '', ...rest]: readonly string[]): Promise<unknown> {
    const inFlight = this.#inFlight;
    const reply = this.#client.call(name, ...rest).finally(() => inFlight.delete(reply));
    inFlight.add(reply);
    return reply;
  }

  #createClient(): Cluster {
    const { ca, password } = this.#login;
    const client = new Cluster(
      this.#listSeeds().map((seed) => `redis://${seed}`),
      {
        slotsRefreshTimeout: TIMEOUT_MS,
        redisOptions: { password, connectTimeout: TIMEOUT_MS, tls: { ca } },
      },
    );
    return client.on('error', ({ message }: Error) => this.errors.push(message));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    this.#client.disconnect();
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      await this.#replaceClient();
      await wait(CLIENT_LIFETIME_MS);
    }
  }

  async #replaceClient(): Promise<void> {
    const fresh = this.#createClient();
    try {
      await once(fresh, 'ready');
    } catch {
      // The error has been recorded.
      return fresh.disconnect();
    }
    const [previous, inFlight] = [this.#client, this.#inFlight];
    [this.#client, this.#inFlight] = [fresh, new Set()];
    await Promise.allSettled(inFlight);
    return previous.disconnect();
  }
}
