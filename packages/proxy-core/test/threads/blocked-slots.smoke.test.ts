import { once } from 'node:events';
import net from 'node:net';
import { parseNodeAddress, parseSetCluster } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { stringKeySlot, SLOT_COUNT } from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  buildRoutingTable,
  EMPTY_TABLE,
  type RoutingTable,
} from '../../src/routing/routing-table.ts';
import { resolveOptions } from '../../src/options/options.ts';
import { LocalAdmin } from '../../src/control/local-admin.ts';
import { chooseTransports } from '../../src/sockets/choose-transports.ts';
import { DataLoop } from '../../src/event-loop/data-loop.ts';
import { ControlSignal } from '../../src/event-loop/control-signal.ts';
import { LoopCounters } from '../../src/stats/loop-counters.ts';
import { ServingLoop } from '../../src/serving/serving-loop.ts';
import { createControl } from '../control/control-fixture.ts';
import { createNetwork } from '../../src/serving/network.ts';

const BLOCKED = 'held';
const FREE = 'free';

/** An event loop that serves all slots from one Redis server, with a listening port. */
class LoopFixture {
  readonly redis: RedisServer;
  readonly serving: ServingLoop;
  readonly signal: ControlSignal;
  readonly #server: net.Server;
  readonly #clients: RawClient[] = [];

  private constructor(
    redis: RedisServer,
    loop: { serving: ServingLoop; signal: ControlSignal; server: net.Server },
  ) {
    this.redis = redis;
    this.serving = loop.serving;
    this.signal = loop.signal;
    this.#server = loop.server;
  }

  static async start(): Promise<LoopFixture> {
    const redis = await startRedis();
    const options = resolveOptions({ backendConnNum: 1, backendConnNumLarge: 1 });
    const loop = new DataLoop(options);
    loop.transports = await chooseTransports('raw-handle', loop.arena);
    const signal: ControlSignal = new ControlSignal(new Int32Array(1), () => {
      signal.seen = signal.sequence[0] ?? 0;
      serving.holdSlots(buildBlockedSlotMask());
    });
    const serving: ServingLoop = new ServingLoop({
      options,
      network: createNetwork(options),
      addresses: {
        address: options.address,
        standaloneAddress: null,
        replicaAddress: null,
        sentinelAddress: null,
        readerAddress: null,
        singleNodeAddress: null,
      },
      loop,
      admin: new LocalAdmin(createControl('127.0.0.1:6000')),
      loops: null,
      counters: new LoopCounters(1).of(0),
      logger: silentLogger,
      signal,
      loopCount: 1,
      loopIndex: 0,
    });
    serving.useTable(buildTable(redis.address));
    const server = net.createServer({ pauseOnConnect: true });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    let nextId = 1;
    loop.transports.acceptFrom(server, (connection) =>
      serving.accept(connection, 'cluster', nextId++),
    );
    return new LoopFixture(redis, { serving, signal, server });
  }

  async connect(): Promise<RawClient> {
    const address = this.#server.address();
    if (address === null || typeof address === 'string')
      throw new Error('the server is not listening');
    const client = await RawClient.connect({ port: address.port });
    this.#clients.push(client);
    return client;
  }

  /** Installs a routing table, which unblocks all slots even if it is unchanged. */
  release(): void {
    this.serving.useTable(buildTable(this.redis.address));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    this.serving.destroy();
    this.#server.close();
    await this.redis.stop();
  }
}

function buildTable(address: string, range = '0-16383'): RoutingTable {
  const args = ['v2', '1', 'NOFLAG', 'test', address, '1', range];
  const parsed = parseSetCluster(args);
  if (!parsed.ok) throw new Error(parsed.message);
  return buildRoutingTable(parsed.value, parseNodeAddress('127.0.0.1:6000'));
}

function buildBlockedSlotMask(): Uint8Array {
  const marks = new Uint8Array(SLOT_COUNT);
  marks[stringKeySlot(BLOCKED)] = 1;
  return marks;
}

function pipeline(...commands: readonly (readonly string[])[]): Buffer {
  return Buffer.concat(commands.map((command) => encodeCommand(command)));
}

let fixture: LoopFixture;
beforeAll(async () => {
  fixture = await LoopFixture.start();
});
afterAll(() => fixture.stop());

test("blocks commands for blocked slots and the same client's later commands, but no others", async () => {
  const client = await fixture.connect();
  const other = await fixture.connect();
  await client.command('SET', BLOCKED, '1');
  fixture.serving.holdSlots(buildBlockedSlotMask());
  await client.send(
    pipeline(['SET', FREE, 'a'], ['PING'], ['INCR', BLOCKED], ['GET', FREE], ['INCR', BLOCKED]),
  );
  expect(await client.replies(2)).toMatchObject([{ value: 'OK' }, { value: 'PONG' }]);
  expect(await other.command('SET', FREE, 'b')).toMatchObject({ value: 'OK' });
  fixture.release();
  expect(await client.replies(3)).toMatchObject([
    { value: 2 },
    { value: Buffer.from('b') },
    { value: 3 },
  ]);
});

test('resumes clients in the order in which they were blocked', async () => {
  fixture.serving.holdSlots(buildBlockedSlotMask());
  const clients: RawClient[] = [];
  for (const name of ['a', 'b', 'c', 'd']) {
    const client = await fixture.connect();
    // The reply to PING shows that the next command has been read and is blocked.
    await client.send(pipeline(['PING'], ['RPUSH', `{${BLOCKED}}:order`, name]));
    await client.reply();
    clients.push(client);
  }
  fixture.release();
  await Promise.all(clients.map((client) => client.reply()));
  const order = await clients[0]?.command('LRANGE', `{${BLOCKED}}:order`, '0', '-1');
  expect(order).toMatchObject({
    items: ['a', 'b', 'c', 'd'].map((name) => ({ value: Buffer.from(name) })),
  });
});

test('stops reading from a blocked client', async () => {
  fixture.serving.holdSlots(buildBlockedSlotMask());
  const client = await fixture.connect();
  const value = 'v'.repeat(1000);
  const count = 20_000;
  const replies = client.replies(count);
  const sent = client.send(
    Buffer.concat(Array.from({ length: count }, () => pipeline(['SET', BLOCKED, value]))),
  );
  const other = await fixture.connect();
  const before = process.memoryUsage().arrayBuffers;
  for (let i = 0; i < 200; i++) await other.command('PING');
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(4 * 1024 * 1024);
  fixture.release();
  expect((await replies).every((reply) => 'value' in reply && reply.value === 'OK')).toBe(true);
  await sent;
});

test('also blocks inline commands, transactions and half-closed clients', async () => {
  const inline = await fixture.connect();
  const transaction = await fixture.connect();
  const ending = await fixture.connect();
  await inline.command('SET', BLOCKED, '5');
  await transaction.send(pipeline(['MULTI'], ['INCR', BLOCKED]));
  expect(await transaction.replies(2)).toMatchObject([{ value: 'OK' }, { value: 'QUEUED' }]);
  fixture.serving.holdSlots(buildBlockedSlotMask());
  await inline.send(`PING\r\nINCR ${BLOCKED}\r\nPING\r\n`);
  await inline.reply();
  await transaction.send(pipeline(['PING'], ['EXEC'], ['PING']));
  await ending.send(pipeline(['PING'], ['INCR', BLOCKED], ['PING']));
  ending.end();
  await ending.reply();
  fixture.release();
  expect(await inline.replies(2)).toMatchObject([{ value: 6 }, { value: 'PONG' }]);
  await ending.closed;
  expect(ending.receivedBytes.toString()).toMatch(/^\+PONG\r\n:\d\r\n\+PONG\r\n$/);
  const replies = await transaction.replies(3);
  expect(replies[0]).toMatchObject({ value: 'QUEUED' });
});

test.each([
  ['DBSIZE'],
  ['CONFIG', 'SET', 'notify-keyspace-events', ''],
  ['CONFIG', 'GET', 'notify-keyspace-events'],
  ['SCRIPT', 'LOAD', 'return 1'],
  ['FUNCTION', 'LIST'],
  ['PUBLISH', 'news', 'text'],
  ['EVAL', 'return 1', '0'],
  ['WAIT', '0', '0'],
])('blocks the server-wide command %s %s while any slot is blocked', async (...args) => {
  const client = await fixture.connect();
  fixture.serving.holdSlots(buildBlockedSlotMask());
  await client.send(pipeline(['PING'], args, ['PING']));
  await client.reply();
  // If it had been forwarded, the server would have executed it by the loop's next reply.
  await using server = await RawClient.connect(fixture.redis.address);
  await server.command('PING');
  const other = await fixture.connect();
  await other.command('GET', FREE);
  expect(client.receivedBytes.toString()).toBe('+PONG\r\n');
  fixture.release();
  expect((await client.replies(2)).map(({ type }) => type)).not.toContain('error');
  await Promise.all([client.close(), other.close()]);
});

test('defers the validation of options for a blocked slot until the next routing table', async () => {
  const client = await fixture.connect();
  const other = await fixture.connect();
  fixture.serving.holdSlots(buildBlockedSlotMask());
  await client.send(pipeline(['PING'], ['COPY', BLOCKED, BLOCKED, 'DB', '16']));
  await client.reply();
  expect(await other.command('COPY', FREE, FREE, 'DB', '16')).toMatchObject({ type: 'error' });
  expect(client.receivedBytes.toString()).toBe('+PONG\r\n');
  fixture.serving.useTable(buildTable(fixture.redis.address, '0-1'));
  expect(await client.reply()).toMatchObject({
    type: 'error',
    value: 'CLUSTERDOWN Hash slot not served',
  });
  fixture.serving.useTable(buildTable(fixture.redis.address));
});

test('delays command discovery until the first routing table', async () => {
  await using unserved = await LoopFixture.start();
  unserved.serving.useTable(EMPTY_TABLE);
  const client = await unserved.connect();
  unserved.serving.holdSlots(buildBlockedSlotMask());
  await client.send(pipeline(['PING'], ['NOSUCH', FREE]));
  await client.reply();
  unserved.release();
  await client.reply();
  expect(client.receivedBytes.toString()).toMatch(/^\+PONG\r\n-ERR unknown command 'NOSUCH'/);
});

test('forgets a blocked client that disconnects', async () => {
  const client = await fixture.connect();
  await client.command('SET', BLOCKED, '1');
  fixture.serving.holdSlots(buildBlockedSlotMask());
  await client.send(pipeline(['PING'], ['INCR', BLOCKED]));
  await client.reply();
  client.reset();
  const other = await fixture.connect();
  await other.command('PING');
  await expect.poll(() => fixture.serving.clientCount).toBeLessThan(20);
  fixture.release();
  expect(await other.command('PING')).toMatchObject({ value: 'PONG' });
});

test('checks the control signal before processing each read', async () => {
  const client = await fixture.connect();
  await client.command('SET', BLOCKED, '1');
  fixture.signal.sequence[0] = 1;
  await client.send(pipeline(['PING'], ['INCR', BLOCKED]));
  await client.reply();
  fixture.release();
  expect(await client.reply()).toMatchObject({ value: 2 });
});

test('applies a block that arrives while clients are resuming to the following routing table', async () => {
  const first = await fixture.connect();
  const second = await fixture.connect();
  await first.command('SET', BLOCKED, '1');
  fixture.serving.holdSlots(buildBlockedSlotMask());
  for (const client of [first, second]) {
    await client.send(pipeline(['PING'], ['INCR', BLOCKED]));
    await client.reply();
  }
  // The first client to resume checks the signal and finds the next block.
  fixture.signal.sequence[0] = fixture.signal.seen + 1;
  fixture.release();
  const other = await fixture.connect();
  expect(await other.command('SET', FREE, 'a')).toMatchObject({ value: 'OK' });
  expect(await other.command('GET', FREE)).toMatchObject({ type: 'bulk' });
  await using server = await RawClient.connect(fixture.redis.address);
  expect(await server.command('GET', BLOCKED)).toMatchObject({ value: Buffer.from('1') });
  fixture.release();
  expect(await first.reply()).toMatchObject({ value: 2 });
  expect(await second.reply()).toMatchObject({ value: 3 });
});

test('does not start a queued blocking command while its slot is blocked', async () => {
  const client = await fixture.connect();
  const other = await fixture.connect();
  await using server = await RawClient.connect(fixture.redis.address);
  const list = `{${BLOCKED}}:list`;
  await server.command('RPUSH', list, 'v');
  await fixture.redis.kill('SIGSTOP');
  await client.send(pipeline(['GET', FREE], ['BLPOP', list, '0']));
  // The proxy replies to PING itself, after it has read the first client's input.
  expect(await other.command('PING')).toMatchObject({ value: 'PONG' });
  fixture.serving.holdSlots(buildBlockedSlotMask());
  await fixture.redis.kill('SIGCONT');
  expect(await client.reply()).toMatchObject({ type: 'bulk' });
  expect(await other.command('GET', FREE)).toMatchObject({ type: 'bulk' });
  expect(await server.command('LLEN', list)).toMatchObject({ value: 1 });
  fixture.release();
  expect(await client.reply()).toMatchObject({ type: 'array' });
});
