import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import {
  CheckedWriter,
  findProgram,
  type RawClient,
  type RedisServer,
  sizeForTier,
  slotTags,
  until,
  type WriterClient,
} from '@undermoon/testkit';
import { expect, test, vi } from 'vitest';
import type { ProxyServer } from '../../src/index.ts';
import { useBackgroundClients } from './helpers.ts';
import {
  call,
  callNode,
  countErrors,
  PATIENT,
  type Plain,
  pipeline,
  toPlain,
  useRedisCluster,
} from './redis-cluster-fixture.ts';
import { PRODUCTION_DEFAULTS } from '../program-proxy.ts';

vi.setConfig({ testTimeout: sizeForTier({ full: 90_000, long: 600_000 }) });
const fixture = useRedisCluster({ hasReplicas: true });
const RESHARDED_SLOTS = sizeForTier({ full: 40, long: 2000 });
const BATCH_ROUNDS = 25;
const SCRIPT = "redis.call('incr', KEYS[2]) return redis.call('incr', KEYS[1])";
const cli = findProgram('redis-cli') ?? findProgram('valkey-cli');

async function startWriter(proxy: ProxyServer, prefix: string): Promise<CheckedWriter> {
  useBackgroundClients(proxy);
  const client = await fixture.connect(proxy);
  const send: WriterClient['send'] = async (_, args) => {
    const reply = await call(client, ...args);
    if (typeof reply === 'string' && reply.startsWith('-')) throw new Error(reply.slice(1));
    return reply;
  };
  const writer = new CheckedWriter({ clients: [{ send }], prefix, workers: 6, paceMs: 2 });
  await writer.waitForWrites(0, PATIENT.timeoutMs);
  return writer;
}

/**
 * Increments counters in deep pipelines, with every kind of command, until the returned function is called. Each
 * reply is the number of increments sent before it, unless a command was lost, repeated or overtaken.
 */
function startCounting(client: RawClient, keys: readonly string[]): () => Promise<void> {
  const stopped = new AbortController();
  const counts = new Map<string, number>();
  const runBatch = async (batch: number): Promise<void> => {
    const commands: (string | string[])[] = [];
    const expected: Plain[] = [];
    for (let i = 0; i < BATCH_ROUNDS; i++) {
      const key = keys[(batch + (i % 5)) % keys.length] ?? '';
      const count = counts.get(key) ?? 0;
      counts.set(key, count + 4);
      commands.push(`INCR ${key}`, `INCR ${key}`);
      if (batch % 3 === 0) commands.push(`INCR ${key}`);
      else if (batch % 3 === 1) commands.push(['EVAL', SCRIPT, '2', key, `${key}:other`]);
      else
        commands.push(
          'MULTI',
          `INCR ${key}:other`,
          `INCRBY ${key} 0`,
          'DISCARD',
          'MULTI',
          `INCR ${key}`,
          'EXEC',
        );
      commands.push(`INCR ${key}`);
      expected.push(count + 1, count + 2, count + 3, count + 4);
    }
    const replies = await pipeline(client, commands);
    expect(replies.flat().filter((reply) => reply !== 'OK' && reply !== 'QUEUED')).toEqual(
      expected,
    );
  };
  const running = (async () => {
    // Two batches are in flight, so that the pipeline never drains by itself.
    let previous = Promise.resolve();
    for (let batch = 0; !stopped.signal.aborted; batch++) {
      const current = runBatch(batch);
      current.catch(() => undefined);
      await previous;
      previous = current;
    }
    await previous;
  })();
  running.catch(() => undefined);
  return () => {
    stopped.abort();
    return running;
  };
}

async function waitUntilMaster(node: RedisServer): Promise<void> {
  await until(
    'the replica is promoted',
    async () => (await callNode(node, 'ROLE')).startsWith('master'),
    PATIENT,
  );
}

test.skipIf(cli === null)(
  'redis-cli --cluster reshard causes no error and keeps the order',
  async () => {
    const proxy = await fixture.startProxy({ ...PRODUCTION_DEFAULTS, threads: 2 });
    const tags = slotTags();
    const clients = [await fixture.connect(proxy), await fixture.connect(proxy)];
    const stops = clients.map((client, index) =>
      startCounting(
        client,
        tags.slice(0, RESHARDED_SLOTS).map((tag) => `{${tag}}reshard${index}`),
      ),
    );
    await using writer = await startWriter(proxy, 'reshard');
    const [from = '', to = ''] = await Promise.all(
      [0, 2].map((i) => callNode(fixture.node(i), 'CLUSTER', 'MYID')),
    );
    const args = [
      '--cluster-from',
      from,
      '--cluster-to',
      to,
      '--cluster-slots',
      `${RESHARDED_SLOTS}`,
    ];
    const reshard = ['--cluster', 'reshard', fixture.node(0).address, ...args, '--cluster-yes'];
    await promisify(execFile)(cli ?? '', reshard, { maxBuffer: 2 ** 26 });
    await writer.waitForWrites(performance.now(), PATIENT.timeoutMs, 10);
    await Promise.all(stops.map((stop) => stop()));
    await writer.verify();
    expect(writer.getErrors()).toEqual([]);
    expect(await callNode(fixture.node(2), 'CLUSTER', 'COUNTKEYSINSLOT', 0)).not.toBe('0');
  },
);

test('WAIT does not count a replica that lacks the write', async () => {
  const client = await fixture.connect();
  const [key, replica] = [fixture.createTag(2), fixture.node(5)];
  expect(await pipeline(client, [`INCR ${key}`, 'WAIT 1 0'])).toEqual([1, 1]);
  expect(String(await pipeline(client, ['INFO replication']))).toContain('connected_slaves:1');
  await replica.kill('SIGSTOP');
  // A new proxy has new connections, on which no command has advanced the replication offset.
  const replies = await pipeline(await fixture.connect(), [`INCR ${key}`, 'WAIT 1 50']);
  await replica.kill('SIGCONT');
  expect(replies).toEqual([2, 0]);
});

test('CLUSTER FAILOVER causes no error and keeps blocked clients and subscribers', async () => {
  const proxy = await fixture.startProxy(PRODUCTION_DEFAULTS);
  const [blocked, subscriber, client] = [
    await fixture.connect(proxy),
    await fixture.connect(proxy),
    await fixture.connect(proxy),
  ];
  const [master, replica] = [fixture.node(1), fixture.node(4)];
  const list = fixture.createTag(1);
  await call(subscriber, 'SUBSCRIBE', 'news');
  const popped = call(blocked, 'BLPOP', list, 0);
  const isBlocked = async () =>
    (await callNode(master, 'INFO', 'clients')).includes('blocked_clients:1');
  await until('the client is blocked', isBlocked, PATIENT);
  const stop = startCounting(
    await fixture.connect(proxy),
    [1, 1, 1, 2, 0].map((i) => fixture.createTag(i)),
  );
  await using writer = await startWriter(proxy, 'failover');
  // A manual failover is abandoned if it does not finish within five seconds.
  const failOver = async (): Promise<boolean> => {
    await callNode(replica, 'CLUSTER', 'FAILOVER').catch(() => undefined);
    const isMaster = async () => (await callNode(replica, 'ROLE')).startsWith('master');
    return until('the replica is promoted', isMaster, { timeoutMs: 6000 });
  };
  await until('the failover succeeds', failOver, PATIENT);
  await writer.waitForWrites(performance.now(), PATIENT.timeoutMs, 10);
  await stop();
  await writer.verify();
  expect(writer.getErrors()).toEqual([]);
  await call(client, 'RPUSH', list, 'job');
  expect(await popped).toEqual([list, 'job']);
  await call(client, 'PUBLISH', 'news', 'hello');
  expect(toPlain(await subscriber.reply())).toEqual(['message', 'news', 'hello']);
});

test('serves the replica of a killed master that was its only seed', async () => {
  const [master, replica] = [fixture.node(0), fixture.node(3)];
  const proxy = await fixture.startProxy({
    ...PRODUCTION_DEFAULTS,
    upstream: { cluster: [`redis://${master.address}`] },
  });
  const [subscriber, client] = [await fixture.connect(proxy), await fixture.connect(proxy)];
  useBackgroundClients(proxy);
  const key = fixture.createTag(0);
  await call(subscriber, 'SUBSCRIBE', 'news');
  expect(await call(client, 'INCR', key)).toBe(1);
  const isReplicated = async () => (await callNode(replica, 'KEYS', key)) === key;
  await until('the write is replicated', isReplicated, PATIENT);
  await master.kill();
  await callNode(replica, 'CLUSTER', 'FAILOVER', 'TAKEOVER');
  await waitUntilMaster(replica);
  await until('the replica is used', async () => (await call(client, 'GET', key)) === '1', PATIENT);
  expect(await call(client, 'INCR', key)).toBe(2);
  expect(await countErrors(replica, 'READONLY')).toBe(0);
  expect(await call(client, 'PUBLISH', 'news', 'hello')).toBe(1);
  expect(toPlain(await subscriber.reply())).toEqual(['message', 'news', 'hello']);
});
