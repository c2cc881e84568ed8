import { setTimeout as wait } from 'node:timers/promises';
import { getErrorMessage } from '@undermoon/runtime';
import { type SeededRandom, until, within } from '@undermoon/testkit';
import { type Connection, createIoredis } from '../linearizability/connections.ts';

export const ACCOUNTS: readonly string[] = Array.from({ length: 24 }, (_, i) => `account:${i}`);
export const BALANCE = 1000;
export const TOTAL: number = ACCOUNTS.length * BALANCE;

/** One client sets each of these in turn to the number of its round, and waits for each reply. They are on several shards. */
export const STEPS: readonly string[] = ['step:{a}', 'step:{b}', 'step:{c}', 'step:{d}'];

const TIMEOUT_MS = 5000;
const PAUSE_MS_MAX = 10;
const RETRY_PAUSE_MS = 100;
const TURNS_MIN = 20;
const SCRIPT = `local amount = math.min(ARGV[1], redis.call('GET', KEYS[1]))
redis.call('DECRBY', KEYS[1], amount)
return redis.call('INCRBY', KEYS[2], amount)`;

const RAISE = `return redis.call('SET', KEYS[1], math.max(ARGV[1], redis.call('GET', KEYS[1]) or 0))`;

/** Resolves with `null` if it has transferred nothing. */
type Transfer = (client: Connection, from: string, to: string, amount: number) => Promise<unknown>;

const TRANSFERS: Readonly<Record<string, Transfer>> = {
  MULTI: (client, from, to, amount) =>
    client.transact('', [
      ['DECRBY', from, `${amount}`],
      ['INCRBY', to, `${amount}`],
    ]),
  EVAL: (client, from, to, amount) => client.send('', ['EVAL', SCRIPT, '2', from, to, `${amount}`]),
  async WATCH(client, from, to, amount) {
    await client.send('', ['WATCH', from, to]);
    const [source, destination] = (await client.send('', ['MGET', from, to])) as string[];
    return client.transact('', [
      ['SET', from, `${Number(source) - amount}`],
      ['SET', to, `${Number(destination) + amount}`],
    ]);
  },
};

export function sumBalances(balances: readonly unknown[]): number {
  return balances.reduce<number>((sum, balance) => sum + Number(balance), 0);
}

/** Checks that no step is there without the one that was acknowledged before it. */
export function isInOrder(values: readonly unknown[]): boolean {
  const rounds = values.map((value) => Number(value ?? 0));
  const isFalling = rounds.every((round, i) => round <= (rounds[i - 1] ?? round));
  return isFalling && (rounds[0] ?? 0) - (rounds.at(-1) ?? 0) <= 1;
}

/** Clients that transfer between the accounts on standalone ports, and others that add them up. */
export class Bank {
  /** The successful turns of each kind of client. */
  readonly counts: Map<string, number> = new Map();
  /** The sums that were not `TOTAL`, with their times. */
  readonly wrongTotals: string[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #listAddresses: () => readonly string[];
  readonly #random: SeededRandom;
  #lastError = '';
  #isRunning = true;

  /** The accounts must exist. */
  constructor(listAddresses: () => readonly string[], random: SeededRandom) {
    this.#listAddresses = listAddresses;
    this.#random = random;
    for (let copy = 0; copy < 2; copy++) {
      this.#start('MGET', (client) => this.#audit(client));
      for (const [name, transfer] of Object.entries(TRANSFERS)) {
        this.#start(name, (client) => {
          const from = random.pick(ACCOUNTS);
          const to = random.pick(ACCOUNTS.filter((account) => account !== from));
          return transfer(client, from, to, 1 + random.int(50));
        });
      }
    }
  }

  /** Adds the client that writes `STEPS`. It repeats a step until that is acknowledged. */
  startSteps(): void {
    let count = 0;
    this.#start('steps', async (client) => {
      for (const end = count + 5 * STEPS.length; count < end; count++) {
        const round = 1 + Math.floor(count / STEPS.length);
        // A step that has timed out may still run, and must not undo a later one.
        await client.send('', ['EVAL', RAISE, '1', STEPS[count % STEPS.length] ?? '', `${round}`]);
      }
    });
  }

  /** Waits until each kind of client has made progress. An audit needs every account to be unlocked. */
  async untilServed(): Promise<void> {
    const before = new Map(this.counts);
    const isServed = (): true => {
      for (const [name, count] of this.counts)
        if (count < (before.get(name) ?? 0) + TURNS_MIN)
          throw new Error(`${name}: ${this.#lastError}`);
      return true;
    };
    await until('every client is served', isServed, { timeoutMs: 60_000 });
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  async #audit(client: Connection): Promise<number> {
    const total = sumBalances((await client.send('', ['MGET', ...ACCOUNTS])) as unknown[]);
    if (total !== TOTAL) this.wrongTotals.push(`${total} at ${new Date().toISOString()}`);
    return total;
  }

  #start(name: string, takeTurn: (client: Connection) => Promise<unknown>): void {
    this.counts.set(name, 0);
    this.#loops.push(this.#run(name, takeTurn));
  }

  /** A client is replaced after every failure, because one that reconnects would lose its WATCH. */
  async #run(name: string, takeTurn: (client: Connection) => Promise<unknown>): Promise<void> {
    while (this.#isRunning) {
      const client = createIoredis(this.#random.pick(this.#listAddresses()), false);
      try {
        await within('a connection', client.connect(), TIMEOUT_MS);
        while (this.#isRunning) {
          if ((await within(name, takeTurn(client), TIMEOUT_MS)) !== null)
            this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
          await wait(this.#random.int(PAUSE_MS_MAX));
        }
      } catch (error) {
        this.#lastError = getErrorMessage(error);
        await wait(RETRY_PAUSE_MS);
      } finally {
        client.close();
      }
    }
  }
}
