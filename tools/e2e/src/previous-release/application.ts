// An application on the standalone port of one host. Its commands span shards, so its proxy has to work with the others.
import assert from 'node:assert/strict';
import { setTimeout as wait } from 'node:timers/promises';
import { getErrorMessage } from '@undermoon/runtime';
import { slotTags, until, within } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { WAIT } from './mixed-cluster.ts';

const PACE_MS = 20;
const CHANNEL = 'news';

/** Each uses two keys that do not exist, in different shards, and checks what Redis would reply. */
const STEPS: Readonly<Record<string, (redis: Redis, a: string, b: string) => Promise<void>>> = {
  'MSET and MGET': async (redis, a, b) => {
    await redis.mset(a, '1', b, '2');
    assert.deepEqual(await redis.mget(a, b), ['1', '2']);
    assert.equal(await redis.exists(a, b), 2);
  },
  MSETNX: async (redis, a, b) => {
    assert.deepEqual([await redis.msetnx(a, 1, b, 1), await redis.msetnx(a, 2, b, 2)], [1, 0]);
  },
  transaction: async (redis, a, b) => {
    assert.deepEqual((await redis.multi().incr(a).incrby(b, 2).exec())?.flat(), [null, 1, null, 2]);
  },
  'SINTER and SUNIONSTORE': async (redis, a, b) => {
    await Promise.all([redis.sadd(a, 'x', 'y'), redis.sadd(b, 'y', 'z')]);
    assert.deepEqual(await redis.sinter(a, b), ['y']);
    assert.equal(await redis.sunionstore(a, a, b), 3);
  },
  'RENAME, LMOVE and BLPOP': async (redis, a, b) => {
    await redis.rpush(a, 'x', 'y');
    await redis.rename(a, b);
    assert.equal(await redis.lmove(b, a, 'LEFT', 'LEFT'), 'x');
    assert.deepEqual(await redis.blpop(a, b, 0), [a, 'x']);
  },
  'script and WAIT': async (redis, a) => {
    const sha = String(await redis.script('LOAD', "return redis.call('incr', KEYS[1])"));
    assert.equal(await redis.evalsha(sha, 1, a), 1);
    assert.equal(typeof (await redis.wait(0, 100)), 'number');
  },
};

export class Application {
  readonly errors: string[] = [];
  /** The acknowledged messages. */
  readonly published: string[] = [];
  readonly received: Set<string> = new Set();
  rounds = 0;
  readonly #address: string;
  #connections: Redis[] = [];
  #work: Promise<void> = Promise.resolve();

  constructor(address: string) {
    this.#address = address;
  }

  async start(): Promise<void> {
    const [redis, subscriber] = [this.#connect(), this.#connect()];
    subscriber.on('message', (_channel, message: string) => this.received.add(message));
    await subscriber.subscribe(CHANNEL);
    this.#connections = [redis, subscriber];
    this.#work = this.#run(redis);
  }

  /** Finishes the round and disconnects, as an application does before its host restarts. */
  async stop(): Promise<void> {
    const connections = this.#connections.splice(0);
    await this.#work;
    for (const each of connections) each.disconnect();
  }

  async waitForRounds(count: number): Promise<void> {
    const target = this.rounds + count;
    await until(`${this.#address} serves commands`, () => this.rounds >= target, WAIT);
  }

  #connect(): Redis {
    const redis = new Redis(`redis://${this.#address}`);
    return redis.on('error', (error) => this.errors.push(`${this.#address}: ${error.message}`));
  }

  async #run(redis: Redis): Promise<void> {
    const tags = slotTags();
    for (; this.#connections.length > 0; this.rounds++) {
      // Half of the slots apart, and at other slots in every round.
      const slot = (this.rounds * 1237) % tags.length;
      const [a = '', b = ''] = [slot, (slot + tags.length / 2) % tags.length].map(
        (each) => `${this.#address}:{${tags[each]}}`,
      );
      for (const [name, step] of Object.entries(STEPS)) {
        await this.#attempt(name, () => step(redis, a, b));
        await this.#attempt('DEL and PUBLISH', async () => {
          await redis.del(a, b);
          const message = `${this.#address} ${this.rounds} ${name}`;
          await redis.publish(CHANNEL, message);
          this.published.push(message);
        });
        await wait(PACE_MS);
      }
    }
  }

  async #attempt(name: string, step: () => Promise<void>): Promise<void> {
    await within(name, step(), WAIT.timeoutMs).catch((error: unknown) =>
      this.errors.push(`${this.#address}: ${name}: ${getErrorMessage(error)}`),
    );
  }
}
