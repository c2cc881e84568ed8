import { Queue, QueueEvents, Worker } from 'bullmq';
import { Cluster, Redis } from 'ioredis';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { type StandalonePair, startStandalonePair } from './standalone-fixture.ts';

let pair: StandalonePair;

beforeAll(async () => {
  pair = await startStandalonePair();
});

afterAll(() => pair.stop());

type Client = Redis | Cluster;

function getAddress(text: string | null | undefined): { host: string; port: number } {
  const [host = '', port = ''] = (text ?? '').split(':');
  return { host, port: Number(port) };
}

// Workers block indefinitely, so requests must not have a retry limit.
const OPTIONS = { maxRetriesPerRequest: null };

const CLIENTS: readonly (readonly [name: string, connect: () => Client])[] = [
  [
    'ioredis on the standalone port',
    () => new Redis({ ...getAddress(pair.proxies[0]?.standaloneAddress), ...OPTIONS }),
  ],
  [
    'ioredis Cluster on the cluster port',
    () => new Cluster([getAddress(pair.proxies[0]?.address)], { redisOptions: OPTIONS }),
  ],
];

// The two hash tags map to different proxies.
const CASES = CLIENTS.flatMap(([name, connect]) =>
  ['{jobs}', '{b}'].map((prefix) => [name, prefix, connect] as const),
);

describe.each(CASES)('BullMQ over %s, with the prefix %s', (_, prefix, connect) => {
  const clients: Client[] = [];
  const open: { close(): Promise<unknown> }[] = [];
  let queue: Queue;
  let events: QueueEvents;

  function connection(): Client {
    const client = connect();
    clients.push(client);
    return client;
  }

  /** Processes jobs until the test ends. */
  function startWorker(work: (name: string, attempt: number) => unknown): Worker {
    const worker = new Worker('work', (job) => Promise.resolve(work(job.name, job.attemptsMade)), {
      connection: connection(),
      prefix,
      concurrency: 4,
    });
    open.push(worker);
    return worker;
  }

  beforeEach(async () => {
    queue = new Queue('work', { connection: connection(), prefix });
    events = new QueueEvents('work', { connection: connection(), prefix });
    open.push(queue, events);
    queue.setMaxListeners(0);
    await Promise.all([queue.waitUntilReady(), events.waitUntilReady()]);
    await queue.obliterate({ force: true });
  });

  afterEach(async () => {
    await Promise.all(open.splice(0).map((one) => one.close()));
    for (const client of clients.splice(0)) client.disconnect();
  });

  test('processes single and bulk jobs and reports their results', async () => {
    startWorker((name) => `done ${name}`);
    const single = await queue.add('single', { a: 1 });
    const jobs = await queue.addBulk(
      Array.from({ length: 30 }, (__, i) => ({
        name: `job-${i}`,
        data: { i },
        opts: { priority: 1 + (i % 3) },
      })),
    );
    const results = await Promise.all(
      [single, ...jobs].map((job) => job.waitUntilFinished(events)),
    );
    expect(results).toEqual(['done single', ...jobs.map(({ name }) => `done ${name}`)]);
    expect(await queue.getJobCounts('completed', 'failed', 'waiting', 'active')).toEqual({
      completed: 31,
      failed: 0,
      waiting: 0,
      active: 0,
    });
  });

  test('retries a failed job after a delay and keeps one that always fails', async () => {
    startWorker((name, attempt) => {
      if (name === 'hopeless' || attempt < 2) throw new Error(`no luck with ${name}`);
      return attempt;
    });
    const opts = { attempts: 3, backoff: { type: 'fixed', delay: 20 } };
    const [lucky, hopeless] = await queue.addBulk([
      { name: 'lucky', data: {}, opts },
      { name: 'hopeless', data: {}, opts },
    ]);
    expect(await lucky?.waitUntilFinished(events)).toBe(2);
    await expect(hopeless?.waitUntilFinished(events)).rejects.toThrow('no luck with hopeless');
    expect((await queue.getFailed()).map(({ name }) => name)).toEqual(['hopeless']);
  });

  test('runs delayed and repeated jobs on time', async () => {
    const seen: string[] = [];
    const worker = startWorker((name) => void seen.push(name));
    const delayed = await queue.add('delayed', {}, { delay: 60 });
    expect(await queue.getDelayedCount()).toBeLessThanOrEqual(1);
    await delayed.waitUntilFinished(events);
    const repeated = new Promise<void>((resolve) => {
      worker.on('completed', () => {
        if (seen.filter((name) => name === 'repeated').length >= 2) resolve();
      });
    });
    await queue.upsertJobScheduler('often', { every: 40 }, { name: 'repeated' });
    await repeated;
    expect(await queue.removeJobScheduler('often')).toBe(true);
    expect(seen[0]).toBe('delayed');
  });

  test('pauses, drains and resumes a queue', async () => {
    await queue.pause();
    await queue.addBulk(Array.from({ length: 5 }, (__, i) => ({ name: `${i}`, data: {} })));
    startWorker((name) => name);
    expect(await queue.isPaused()).toBe(true);
    expect(await queue.count()).toBe(5);
    await queue.drain();
    expect(await queue.count()).toBe(0);
    const last = await queue.add('last', {});
    await queue.resume();
    expect(await last.waitUntilFinished(events)).toBe('last');
  });
});
