import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { seededRandom } from '@undermoon/testkit';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import type { LoadDestination } from '../load.ts';

/** One of the independent instances of an application: a queue with its worker, or a cache client. */
export interface AppInstance {
  /** Runs one operation. Rejects if its result is wrong. */
  operate(): Promise<void>;
  /** Checks the final state. */
  verify?(): Promise<void>;
  stop(): Promise<void>;
}

export interface Application {
  readonly name: string;
  readonly title: string;
  /** Operations per sample. */
  readonly operations: number;
  readonly instanceCount: number;
  /** Operations in flight per instance. */
  readonly concurrency: number;
  start(destination: LoadDestination, index: number): Promise<AppInstance>;
}

/** One hash tag in each quarter of the slots, so that every shard has a queue. */
const QUEUE_TAGS = ['b', 'c', 'd', 'a'];
const JOBS_PER_QUEUE = 12;
const CACHE_KEYS = 200;

export const BULLMQ: Application = {
  name: 'bullmq',
  title: 'BullMQ job',
  operations: 1500,
  instanceCount: QUEUE_TAGS.length,
  concurrency: JOBS_PER_QUEUE,
  start: startQueue,
};

/** One client, which sends one request at a time. */
const ALONE = { operations: 300, instanceCount: 1, concurrency: 1 } as const;

const GET = {
  ...ALONE,
  name: 'get',
  title: '`GET`',
  start: repeat((redis, key) => redis.get(key)),
};
const SET = {
  ...ALONE,
  name: 'set',
  title: '`SET`',
  start: repeat((redis, key) => redis.set(key, key)),
};

export const APPLICATIONS: readonly Application[] = [
  GET,
  SET,
  {
    ...ALONE,
    name: 'transaction',
    title: 'transaction with two keys',
    start: repeat((redis, key) => redis.multi().incr(`${key}:a`).incr(`${key}:b`).exec()),
  },
  { ...ALONE, name: 'lookup', title: 'cache lookup of 10 keys', start: startCache },
  BULLMQ,
  {
    name: 'cache',
    title: 'cache lookup of 10 keys',
    operations: 6000,
    instanceCount: 50,
    concurrency: 1,
    start: startCache,
  },
];

/** For clients next to a master whose replica is in another zone. A plain server needs `WAIT` to confirm a write. */
export function listZoneApplications(
  isPlain: (destination: LoadDestination) => boolean,
): Application[] {
  const setAndWait = repeat(async (redis, key) => {
    const replies = await redis.pipeline().set(key, key).wait(1, 0).exec();
    assert.deepEqual(replies, [
      [null, 'OK'],
      [null, 1],
    ]);
  });
  const start: Application['start'] = (destination, index) =>
    (isPlain(destination) ? setAndWait : SET.start)(destination, index);
  return [
    { ...GET, name: 'zone-get' },
    { ...SET, name: 'zone-set', start },
  ];
}

/** An operation sends a request for the next of many keys. */
function repeat(send: (redis: Redis, key: string) => Promise<unknown>): Application['start'] {
  return (destination) => {
    const redis = new Redis(toConnectionOptions(destination));
    let count = 0;
    return Promise.resolve({
      operate: async () => void (await send(redis, `key:${count++ % CACHE_KEYS}`)),
      stop: () => Promise.resolve(redis.disconnect()),
    });
  };
}

function toConnectionOptions({
  host = '127.0.0.1',
  port,
  database = 0,
  login,
  caFile,
}: LoadDestination) {
  return {
    host,
    port,
    db: database,
    // A lost connection fails the run.
    retryStrategy: () => null,
    ...(login && { username: login.user, password: login.password }),
    ...(caFile !== undefined && { tls: { ca: readFileSync(caFile) } }),
  };
}

/** An operation adds a job and waits until the worker has completed it. */
async function startQueue(destination: LoadDestination, index: number): Promise<AppInstance> {
  const options = {
    connection: toConnectionOptions(destination),
    prefix: `{${QUEUE_TAGS[index]}}`,
  };
  const runCounts: number[] = [];
  const work = ({ data }: { data: number }): Promise<number> => {
    runCounts[data] = (runCounts[data] ?? 0) + 1;
    return Promise.resolve(2 * data);
  };
  const queue = new Queue<number, number>('jobs', options);
  const worker = new Worker<number, number>('jobs', work, {
    ...options,
    concurrency: JOBS_PER_QUEUE,
  });
  const errors: Error[] = [];
  const events = new EventEmitter()
    .setMaxListeners(0)
    .on('error', (error: Error) => errors.push(error));
  queue.on('error', (error) => events.emit('error', error));
  worker.on('error', (error) => events.emit('error', error));
  worker.on('failed', (_, error) => events.emit('error', error));
  worker.on('completed', ({ data }) => events.emit(`${data}`));
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  return {
    async operate() {
      const data = runCounts.push(0) - 1;
      await Promise.all([once(events, `${data}`), queue.add('double', data)]);
    },
    async verify() {
      assert.deepEqual(errors, []);
      const jobs = await queue.getCompleted();
      assert.equal(jobs.length, runCounts.length, 'wrong number of completed jobs');
      for (const { data, returnvalue } of jobs) {
        assert.equal(runCounts[data], 1, `job ${data} did not run exactly once`);
        assert.equal(returnvalue, 2 * data, `job ${data} has a wrong result`);
      }
    },
    stop: async () => void (await Promise.all([worker.close(true), queue.close()])),
  };
}

/**
 * An operation reads 10 keys and fills the misses. Every fifth one also invalidates 5 keys, so about 9% of the reads
 * miss. Each client has its own keys, and therefore knows what every reply must be.
 */
async function startCache(destination: LoadDestination, index: number): Promise<AppInstance> {
  const redis = new Redis(toConnectionOptions(destination));
  const random = seededRandom(index + 1);
  const cached = new Map<string, string>();
  let version = 0;
  let operations = 0;
  const getKey = (id: number): string => `cache:${index}:${id}`;
  const pickKeys = (length: number): string[] =>
    Array.from({ length }, () => getKey(random.int(CACHE_KEYS)));
  const fill = async (keys: readonly string[]): Promise<void> => {
    const pipeline = redis.pipeline();
    for (const key of keys) {
      const value = `${key}:${version++}`.padEnd(256, '.');
      cached.set(key, value);
      pipeline.set(key, value, 'EX', 86_400);
    }
    for (const [error] of (await pipeline.exec()) ?? []) assert.ifError(error);
  };
  await fill(Array.from({ length: CACHE_KEYS }, (_, id) => getKey(id)));
  return {
    async operate() {
      const keys = pickKeys(10);
      const expected = keys.map((key) => cached.get(key) ?? null);
      assert.deepEqual(await redis.mget(keys), expected);
      const misses = keys.filter((key) => !cached.has(key));
      if (misses.length > 0) await fill(misses);
      if (++operations % 5 !== 0) return;
      const stale = pickKeys(5);
      assert.equal(await redis.del(stale), stale.filter((key) => cached.delete(key)).length);
    },
    stop: () => Promise.resolve(redis.disconnect()),
  };
}
