import { setTimeout as wait } from 'node:timers/promises';
import { ClusterClient, slotTags, until } from '@undermoon/testkit';
import { type Connect, connectToDatabase, type Dial } from '../databases.ts';

const JOBS = 200;
/** Spread so that two of the lists are on different hosts in any cluster. */
const SLOTS = [2000, 6000, 10_000, 14_000];
const PAUSE_MS = 100;
const TIMEOUT_MS = 2000;

let instances = 0;

/**
 * The reliable queue pattern on the standalone port: workers pass jobs from list to list with RPOPLPUSH and BLMOVE,
 * across shards. Whatever fails, each job must be in one of the lists afterwards. It may be there twice.
 */
export class JobQueue {
  /** Number of moves that were acknowledged. */
  moves = 0;
  readonly #addresses: readonly string[];
  readonly #connect: Connect;
  readonly #keys: readonly string[];
  readonly #workers: Promise<void>[] = [];
  readonly #stopping = new AbortController();

  /** @param addresses The standalone ports. Each gets one worker. */
  constructor(addresses: readonly string[], database: number, dial?: Dial) {
    instances += 1;
    this.#addresses = addresses;
    this.#connect = connectToDatabase(database, TIMEOUT_MS, dial);
    this.#keys = SLOTS.map((slot) => `{${slotTags()[slot]}}jobs:${instances}`);
  }

  /** Creates the jobs and starts the workers. */
  async start(timeoutMs: number): Promise<void> {
    await this.#withClient(async (client) => {
      for (const [list, key] of this.#keys.entries()) {
        const jobs = listJobs().filter((job) => Number(job) % SLOTS.length === list);
        const push = (): Promise<unknown> => client.send(key, ['RPUSH', key, ...jobs]);
        await until(`${key} is filled`, push, { timeoutMs });
      }
    });
    for (const [index, address] of this.#addresses.entries()) {
      this.#workers.push(this.#work(address, index));
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#workers);
  }

  /** Throws unless every job is in a list within `timeoutMs`. A proxy needs time to complete an interrupted move. */
  async verify(timeoutMs: number): Promise<void> {
    const isComplete = async (client: ClusterClient): Promise<boolean> => {
      const missing = new Set(listJobs());
      for (const key of this.#keys) {
        const jobs = (await client.send(key, ['LRANGE', key, '0', '-1'])) as readonly string[];
        for (const job of jobs) missing.delete(job);
      }
      if (missing.size > 0) throw new Error(`missing: ${[...missing].join(', ')}`);
      return true;
    };
    await this.#withClient((client) =>
      until('every job is in a list', () => isComplete(client), { timeoutMs, intervalMs: 500 }),
    );
  }

  async #work(address: string, firstStep: number): Promise<void> {
    const client = this.#createClient([address]);
    for (let step = firstStep; !this.#stopping.signal.aborted; step += 1) {
      const [from = '', to = ''] = [step, step + 1].map((at) => this.#keys[at % SLOTS.length]);
      const command =
        step % 3 === 0 ? ['BLMOVE', from, to, 'RIGHT', 'LEFT', '0.1'] : ['RPOPLPUSH', from, to];
      // Any command may fail during a fault.
      const reply = await client.command(...command).catch(() => null);
      if (reply?.type === 'bulk') this.moves += 1;
      await wait(PAUSE_MS);
    }
    await client.close();
  }

  #createClient(seeds: readonly string[]): ClusterClient {
    return new ClusterClient({ seeds, connect: this.#connect, timeoutMs: TIMEOUT_MS });
  }

  async #withClient(use: (client: ClusterClient) => Promise<unknown>): Promise<void> {
    const client = this.#createClient(this.#addresses);
    try {
      await use(client);
    } finally {
      await client.close();
    }
  }
}

function listJobs(): string[] {
  return Array.from({ length: JOBS }, (_, job) => `${job}`);
}
