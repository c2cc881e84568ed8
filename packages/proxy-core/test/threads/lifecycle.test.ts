import { readdirSync } from 'node:fs';
import net from 'node:net';
import { encodeCommand } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { freePort, RawClient, startRedis, until } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { expect, test } from 'vitest';
import { createProxyServer } from '../program-proxy.ts';
import { resolveOptions } from '../../src/options/options.ts';
import { chooseTransports } from '../../src/sockets/choose-transports.ts';
import { DataLoop } from '../../src/event-loop/data-loop.ts';
import type { LoopThread } from '../../src/threads/loop-thread.ts';
import { findLoopWorker, terminateThreads, startThreads } from '../../src/threads/start-threads.ts';
import { RecordingLogger } from '../control/control-fixture.ts';
import { ALL_SLOTS, setCluster, startFixture } from '../fixture.ts';
import { buildMetadata } from './metadata.ts';

const WAIT = { timeoutMs: 30_000 };

function textOf(reply: Awaited<ReturnType<RawClient['command']>>): string {
  return 'value' in reply ? String(reply.value) : reply.type;
}

function processedIn(info: string): number {
  return Number(/total_commands_processed:(\d+)/.exec(info)?.[1]);
}

function clientAt(clients: readonly RawClient[], index: number): RawClient {
  const client = clients[index];
  if (client === undefined) throw new RangeError(`there is no client ${index}`);
  return client;
}

test.each([2, 3])(
  'spreads clients over %i event loops and aggregates their statistics',
  async (threads) => {
    const logger = new RecordingLogger();
    const fixture = await startFixture([ALL_SLOTS], { threads, logger });
    expect(logger.lines).toContainEqual({
      level: 'info',
      message: 'proxy listening',
      fields: {
        address: fixture.proxy.address,
        controlAddress: fixture.proxy.controlAddress,
        sockets: 'raw-handle',
        tls: 'disabled',
        loops: threads,
      },
    });
    const clients = await Promise.all(Array.from({ length: 9 }, () => fixture.connect()));
    const ids = await Promise.all(clients.map((client) => client.command('CLIENT', 'ID')));
    expect(new Set(ids.map(textOf)).size).toBe(9);
    expect(textOf(await clientAt(clients, 1).command('CLIENT', 'INFO'))).toContain(
      ` laddr=${fixture.proxy.address} `,
    );
    for (const client of clients) await client.command('INCR', 'n');
    const before = processedIn(textOf(await clientAt(clients, 2).command('INFO')));
    for (const client of clients) await client.command('INCR', 'n');
    for (const client of clients) {
      const text = textOf(await client.command('INFO'));
      expect(text).toContain('connected_clients:9');
      expect(processedIn(text)).toBeGreaterThanOrEqual(before + 10);
    }
    expect(await clients[1]?.command('GET', 'n')).toMatchObject({ value: Buffer.from('18') });
    await clients[3]?.command('CONFIG', 'RESETSTAT');
    expect(textOf(await clientAt(clients, 4).command('INFO'))).toMatch(
      /commands_processed:[1-9]\r/,
    );
    await Promise.all(clients.map((client) => client.close()));
    await expect.poll(() => fixture.proxy.clientCount).toBe(0);
    await fixture.stop();
  },
);

test('assigns each new client to the event loop with the fewest clients', async () => {
  const fixture = await startFixture([ALL_SLOTS], { threads: 3 });
  const getCounts = () => fixture.proxy.stats().threads.map(({ clients }) => clients);
  const connect = async () => {
    const client = await fixture.connect();
    await client.command('PING');
    return client;
  };
  await expect.poll(getCounts).toEqual([0, 0, 0]);
  const clients = [await connect(), await connect(), await connect(), await connect()];
  expect(getCounts()).toEqual([2, 1, 1]);
  await clients[2]?.close();
  await expect.poll(getCounts).toEqual([2, 1, 0]);
  clients.push(await connect());
  expect(getCounts()).toEqual([2, 1, 1]);
  await Promise.all(clients.map((client) => client.close()));
  await fixture.stop();
});

test('keeps control commands in pipeline order on every event loop', async () => {
  const fixture = await startFixture([ALL_SLOTS], { threads: 3 });
  const clients = await Promise.all(Array.from({ length: 3 }, () => fixture.connect()));
  for (const client of clients) {
    await client.send(
      Buffer.concat(
        [
          ['SET', 'a', '1'],
          ['UMCTL', 'GETEPOCH'],
          ['INCR', 'a'],
          ['CLUSTER', 'KEYSLOT', 'foo'],
          ['CONFIG', 'GET', 'maxclients'],
          ['PING'],
          ['CLUSTER', 'NOSUCH'],
          ['GET', 'a'],
        ].map((command) => encodeCommand(command)),
      ),
    );
    const replies = await client.replies(8);
    expect(replies).toMatchObject([
      { value: 'OK' },
      { value: 1 },
      { value: 2 },
      { value: 12_182 },
      { type: 'array' },
      { value: 'PONG' },
      { type: 'error' },
      { value: Buffer.from('2') },
    ]);
  }
  await Promise.all(clients.map((client) => client.close()));
  await fixture.stop();
});

test('applies the client limit across all event loops', async () => {
  const fixture = await startFixture([ALL_SLOTS], { threads: 2, clientsMax: 4 });
  // The connection that sent the metadata counts until the proxy sees it close.
  await expect.poll(() => fixture.proxy.clientCount).toBe(0);
  const clients = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()));
  for (const client of clients) await client.command('PING');
  const refused = await fixture.connect();
  expect(await refused.reply()).toMatchObject({ value: 'ERR max number of clients reached' });
  await refused.closed;
  await clients[1]?.close();
  await expect.poll(() => fixture.proxy.clientCount).toBe(3);
  const next = await fixture.connect();
  expect(await next.command('PING')).toMatchObject({ value: 'PONG' });
  await Promise.all([...clients, next].map((client) => client.close()));
  await fixture.stop();
});

test.each(['close', 'destroy'] as const)(
  'releases all event loops on %s, and drains received commands only on close',
  async (stop) => {
    const count = (): number =>
      process.getActiveResourcesInfo().filter((name) => !/^(Pipe|TTY|Process)/.test(name)).length;
    const redis = await startRedis();
    const before = count();
    const descriptors = readdirSync('/proc/self/fd').length;
    const proxy = createProxyServer({
      address: '127.0.0.1:0',
      threads: 3,
    });
    await proxy.listen();
    await setCluster(proxy, [[redis.address, ALL_SLOTS]]);
    const clients = await Promise.all(
      Array.from({ length: 6 }, () => RawClient.connect(proxy.address)),
    );
    const commands = Array.from({ length: 300 }, (_, i) => encodeCommand(['SET', 'k', `${i}`]));
    for (const client of clients) {
      await client.command('PING');
      await client.send(Buffer.concat(commands));
      // The first reply shows that the whole batch, sent in one write, has been read.
      await client.reply();
    }
    if (stop === 'destroy') proxy.destroy();
    await Promise.all([proxy.close(), proxy.close()]);
    await Promise.all(clients.map((client) => client.closed));
    for (const client of stop === 'close' ? clients : []) {
      expect(client.receivedBytes.toString().match(/\+OK/g)?.length).toBe(300);
    }
    // `expect.poll` has a timer of its own, which would be counted.
    await until('all handles are closed', () => count() <= before, { timeoutMs: 30_000 });
    await expect
      .poll(() => readdirSync('/proc/self/fd').length)
      .toBeLessThanOrEqual(descriptors + 2);
    await redis.stop();
  },
);

test('closes connections that are being handed to an event loop on shutdown', async () => {
  for (const stop of ['close', 'destroy'] as const) {
    const proxy = createProxyServer({
      address: '127.0.0.1:0',
      threads: 2,
    });
    await proxy.listen();
    const [host = '', port = ''] = proxy.address.split(':');
    const sockets = Array.from({ length: 40 }, () => net.connect(Number(port), host));
    const ends = sockets.map(
      (socket) =>
        new Promise((resolve) => {
          socket.on('error', resolve);
          socket.on('close', resolve);
          socket.resume();
        }),
    );
    await expect.poll(() => proxy.clientCount).toBeGreaterThan(0);
    await proxy[stop]();
    await Promise.all(ends);
    expect(proxy.clientCount).toBe(0);
  }
});

test('replies to UMCTL SHUTDOWN on any event loop and stops the proxy', async () => {
  for (const which of [0, 1]) {
    const proxy = createProxyServer({
      address: '127.0.0.1:0',
      threads: 2,
    });
    await proxy.listen();
    const clients = [
      await RawClient.connect(proxy.address),
      await RawClient.connect(proxy.address),
    ];
    expect(await clients[which]?.command('UMCTL', 'SHUTDOWN')).toMatchObject({ value: 'OK' });
    await Promise.all(clients.map((client) => client.closed));
    await proxy.close();
  }
});

test('closes idle sessions on every event loop', async () => {
  const fixture = await startFixture([ALL_SLOTS], { threads: 2, sessionTimeoutMs: 300 });
  const clients = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()));
  await Promise.all(clients.map((client) => client.closed));
  await expect.poll(() => fixture.proxy.clientCount).toBe(0);
  await fixture.stop();
});

test('times out a hung server on every event loop', async () => {
  const fixture = await startFixture([ALL_SLOTS], {
    threads: 2,
    backendTimeoutMs: 200,
    failureTimeoutMs: 200,
  });
  const clients = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()));
  for (const client of clients) await client.command('SET', 'a', '1');
  await fixture.redis[0]?.kill('SIGSTOP');
  const replies = await Promise.all(clients.map((client) => client.command('GET', 'a')));
  for (const reply of replies) expect(textOf(reply)).toContain('no reply from');
  await fixture.redis[0]?.kill('SIGCONT');
  await Promise.all(clients.map((client) => client.close()));
  await fixture.stop();
});

test('falls back to one event loop with a warning when sockets cannot be transferred', async () => {
  const logger = new RecordingLogger();
  const fixture = await startFixture([ALL_SLOTS], { threads: 2, sockets: 'data-events', logger });
  expect(logger.lines.map(({ message }) => message)).toContain(
    'multiple event loops need raw socket handles and the main thread',
  );
  const client = await fixture.connect();
  expect(await client.command('PING')).toMatchObject({ value: 'PONG' });
  await client.close();
  await fixture.stop();
});

test('falls back to one event loop when a worker fails to start, and reports a later crash', async () => {
  const logger = new RecordingLogger();
  const options = resolveOptions({ threads: 2, logger });
  const transports = await chooseTransports('raw-handle', new DataLoop(options).arena);
  let report: (dead: readonly [LoopThread, Error]) => void = () => undefined;
  const death = new Promise<readonly [LoopThread, Error]>((resolve) => {
    report = resolve;
  });
  const events = {
    onAdminRequest: () => undefined,
    onBroadcast: () => undefined,
    onResponse: () => undefined,
    onBlocked: () => undefined,
    reportsClients: new Int32Array(1),
    onClient: () => undefined,
    onDeath: (thread: LoopThread, error: Error) => report([thread, error]),
  };
  const start = (file: string): ReturnType<typeof startThreads> =>
    startThreads(options, transports, events, new URL(file, import.meta.url));
  expect((await start('./broken-worker.mjs')).threads).toEqual([]);
  expect(logger.lines).toContainEqual({
    level: 'warn',
    message: 'event loop thread failed to start',
    fields: { reason: 'broken on purpose' },
  });
  // The first message after startup tells the worker to listen.
  const dyingWorker = `
    import { parentPort } from 'node:worker_threads';
    await import(${JSON.stringify(findLoopWorker().href)});
    parentPort.once('message', () => { throw new Error('dies on purpose'); });`;
  const { threads } = await start(`data:text/javascript,${encodeURIComponent(dyingWorker)}`);
  const { address } = options;
  threads[0]?.send({
    kind: 'listening',
    address,
    standaloneAddress: null,
    replicaAddress: null,
    sentinelAddress: null,
    readerAddress: null,
    singleNodeAddress: null,
  });
  const [thread, error] = await death;
  expect(threads).toEqual([thread]);
  expect(error.message).toBe('dies on purpose');
  await terminateThreads(threads);
});

test('a thread that hangs closes the ready port, and then stops the proxy', async () => {
  // The proxy checks its thread once a second. The test fires those timers.
  const timers: (() => void)[] = [];
  const passSecond = (): void => timers.splice(0).forEach((callback) => callback());
  const clock: Clock = {
    ...systemClock,
    after: (ms, callback) => {
      if (ms !== 1000) return systemClock.after(ms, callback);
      timers.push(callback);
      return () => undefined;
    },
  };
  await using redis = await startRedis();
  const readyAddress = `127.0.0.1:${await freePort()}`;
  await using proxy = await createProxyServer({
    address: '127.0.0.1:0',
    upstream: `redis://${redis.address}`,
    plugins: [new URL('hanging-plugin.mjs', import.meta.url)],
    threads: 2,
    readyAddress,
    clock,
  }).listen();
  const errors: Error[] = [];
  proxy.on('error', (error) => errors.push(error));
  const probe = (): Promise<number> =>
    fetch(`http://${readyAddress}/`).then(
      ({ status }) => status,
      () => 0,
    );
  await until('the proxy is ready', async () => (await probe()) === 200, WAIT);

  // One of two connections goes to the worker thread.
  const clients = [await RawClient.connect(proxy.address), await RawClient.connect(proxy.address)];
  const replies = clients.map((client) => client.command('test.hang').catch(() => null));
  await Promise.any(replies);
  const isUnready = async (): Promise<boolean> => {
    passSecond();
    return (await probe()) === 0;
  };
  await until('the ready port is closed', isUnready, { ...WAIT, intervalMs: 100 });
  expect(errors).toEqual([]);
  for (let i = 0; i < 60; i++) passSecond();
  await until('the proxy has failed', () => errors.length > 0, WAIT);
  expect(String(errors)).toContain('has not run for 60 seconds');
});

test('swaps the routing table without a late event loop and logs it', async () => {
  const logger = new RecordingLogger();
  const fixture = await startFixture([ALL_SLOTS], { threads: 2, loopHoldTimeoutMs: 1, logger });
  const next = await startRedis();
  const first = await fixture.connect();
  const busy = await fixture.connect();
  const isLate = (): boolean =>
    logger.lines.some(({ message }) => message.includes('timed out waiting for event loops'));
  // Parsing such a long line takes milliseconds, and a read is never interrupted.
  const lines = `PING${' x'.repeat(30_000)}\r\n`.repeat(20);
  for (let epoch = 2; !isLate(); epoch++) {
    const begun = busy.reply();
    const replies = busy.replies(19);
    void busy.send(lines);
    await begun;
    const server = epoch % 2 === 0 ? next : (fixture.redis[0] ?? next);
    fixture.proxy.setMetadata(buildMetadata(fixture.proxy, server, epoch));
    await first.command('SET', 'where', `${epoch}`);
    await replies;
    expect(await busy.command('GET', 'where')).toMatchObject({ value: Buffer.from(`${epoch}`) });
  }
  await Promise.all([first.close(), busy.close()]);
  await fixture.stop();
  await next.stop();
});

test('serves a cluster client library on several event loops', async () => {
  const fixture = await startFixture([ALL_SLOTS], { threads: 3 });
  const [host = '', port = ''] = fixture.proxy.address.split(':');
  const clients = Array.from({ length: 4 }, () => new Cluster([{ host, port: Number(port) }]));
  await Promise.all(
    clients.map(async (client, i) => {
      for (let n = 0; n < 50; n++) await client.set(`key:${i}:${n}`, `${n}`);
      const pipeline = client.pipeline();
      for (let n = 0; n < 50; n++) pipeline.get(`{key:${i}}:${n}`);
      await pipeline.exec();
      expect(await client.get(`key:${i}:49`)).toBe('49');
    }),
  );
  await Promise.all(clients.map((client) => client.quit()));
  await fixture.stop();
});
