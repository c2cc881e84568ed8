import assert from 'node:assert/strict';
import { setTimeout as wait } from 'node:timers/promises';
import type { LocalCluster } from '@undermoon/local-cluster';
import { buildSlowScript, seededRandom } from '@undermoon/testkit';
import { Cluster } from 'ioredis';

/** Gets a fifth of all commands. */
export const HOT_KEY = 'product:4711';
/** Would run a script if the console rendered it as HTML. */
export const HOSTILE_KEY = 'search:<img src=x onerror=alert(1)>';
/** The largest value. */
export const BIG_KEY = 'catalog:export';

const PREFIXES = ['session', 'session', 'product', 'cart'];
const KEYS_PER_PREFIX = 10_000;
const VALUE = 'v'.repeat(600);
const BATCH_SIZE = 60;
const BATCH_INTERVAL_MS = 15;
const SLOW_SCRIPT = buildSlowScript(80);

/** The skewed traffic of an online shop, a few thousand commands per second, until disposed. */
export class ShopTraffic {
  readonly #redis: Cluster;
  readonly #random = seededRandom(1);
  readonly #sending: Promise<void>;
  #isRunning = true;

  private constructor(redis: Cluster) {
    this.#redis = redis;
    this.#sending = this.#send();
  }

  /** Fills the cluster and starts the traffic. */
  static async start({ seeds, clientOptions }: LocalCluster): Promise<ShopTraffic> {
    const redis = new Cluster(seeds, { redisOptions: clientOptions });
    // The scenarios kill hosts, and the client reconnects by itself.
    redis.on('error', () => {});
    for (const prefix of new Set(PREFIXES)) {
      const keys = Array.from({ length: KEYS_PER_PREFIX }, (_, index) => `${prefix}:${index}`);
      await Promise.all(keys.map((key) => redis.set(key, VALUE)));
    }
    await redis.set(BIG_KEY, 'v'.repeat(2_000_000));
    return new ShopTraffic(redis);
  }

  /** Runs a script that is slow enough for the slow log. */
  async runSlowCommand(): Promise<void> {
    await this.#redis.eval(SLOW_SCRIPT, 1, BIG_KEY);
  }

  /** Sends a command that Redis rejects with WRONGTYPE. */
  async runFailingCommand(): Promise<void> {
    await assert.rejects(this.#redis.lpush(BIG_KEY, 'v'), /WRONGTYPE/);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isRunning = false;
    this.#redis.disconnect();
    await this.#sending;
  }

  async #send(): Promise<void> {
    while (this.#isRunning) {
      const batch = Array.from({ length: BATCH_SIZE }, () => this.#sendCommand());
      // Commands for a killed host must not hold up the others for long.
      await Promise.race([Promise.allSettled(batch), wait(500)]);
      await wait(BATCH_INTERVAL_MS);
    }
  }

  #sendCommand(): Promise<unknown> {
    const random = this.#random;
    if (random.chance(0.2)) return this.#redis.get(HOT_KEY);
    if (random.chance(0.08)) return this.#redis.get(HOSTILE_KEY);
    // A log-uniform rank approximates Zipf's law with the exponent 1.
    const rank = Math.floor(KEYS_PER_PREFIX ** (random.int(1_000_000) / 1_000_000));
    const key = `${random.pick(PREFIXES)}:${rank}`;
    return random.chance(0.2) ? this.#redis.set(key, VALUE) : this.#redis.get(key);
  }
}
