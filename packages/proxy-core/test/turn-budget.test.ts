// The proxy's clock jumps whenever it is read, so its budget runs out after the same work on every machine.
import { encodeCommand } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import type { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { ClientOutput } from '../src/event-loop/output-batch.ts';
import { TurnBudget } from '../src/event-loop/turn-budget.ts';
import type { Client } from '../src/request/context.ts';
import { ParkedClients } from '../src/serving/parked-clients.ts';
import { Arena } from '../src/sockets/slab.ts';
import { ALL_SLOTS, startFixture } from './fixture.ts';
import { replyToString, replyToStrings } from './standalone-fixture.ts';

const CLIENTS = 40;
const PASSWORDS = { password: 'secret', controlPassword: 'control-secret' };
const NUMBERS = Array.from({ length: 500 }, (_, i) => `${i + 1}`);

const nextTurn = () => new Promise<false>((resolve) => setImmediate(resolve, false));

function createClock() {
  let nowMs = 0;
  return { ...systemClock, monotonicMs: () => (nowMs += 25) };
}

async function start(options = {}) {
  const fixture = await startFixture([ALL_SLOTS], { clock: createClock(), threads: 1, ...options });
  onTestFinished(() => fixture.stop());
  const clients = await Promise.all(Array.from({ length: CLIENTS }, () => fixture.connect()));
  await Promise.all(clients.map((client) => client.command('PING')));
  return { proxy: fixture.proxy, clients, connect: () => fixture.connect() };
}

function sendPipeline(client: RawClient, getArgs: (number: string) => string[]): Promise<void> {
  return client.send(Buffer.concat(NUMBERS.map((number) => encodeCommand(getArgs(number)))));
}

function readReplies(clients: readonly RawClient[]) {
  return Promise.all(clients.map((client) => client.replies(NUMBERS.length)));
}

/** Returns the largest share of a counter's growth that falls into one turn, until `work` is done. */
async function measureLargestShare(read: () => number, work: Promise<unknown>): Promise<number> {
  const values = [read()];
  const done = work.then(() => true);
  while (!(await Promise.race([done, nextTurn()]))) values.push(read());
  values.push(read());
  const steps = values.slice(1).map((value, i) => value - values[i]!);
  return steps.reduce((a, b) => Math.max(a, b)) / (read() - values[0]!);
}

test.for(['arrive', 'resume'])('spreads pipelines that %s at once over turns', async (mode) => {
  const { proxy, clients, connect } = await start();
  await using admin = await connect();
  if (mode === 'resume') await admin.command('CLIENT', 'PAUSE', '1000000000', 'WRITE');
  const replies = readReplies(clients);
  const share = measureLargestShare(() => proxy.stats().commands.processedTotal, replies);
  await Promise.all(clients.map((client, i) => sendPipeline(client, () => ['INCR', `key:${i}`])));
  if (mode === 'resume') {
    await expect.poll(() => proxy.stats().clients.blocked, { timeout: 20_000 }).toBe(CLIENTS);
    await admin.command('CLIENT', 'UNPAUSE');
  }
  expect(await share).toBeLessThan(0.4);
  for (const own of await replies) expect(own.map(replyToString)).toEqual(NUMBERS);
});

test.for([0, 4000])('runs one command of %i more bytes ahead of queued pipelines', async (size) => {
  const { clients, connect } = await start();
  await using light = await connect();
  await light.command('INCR', 'key');
  await Promise.all(clients.map((client) => sendPipeline(client, () => ['INCR', 'key'])));
  const position = Number(
    replyToString(await light.command('GETSET', 'key', '0'.repeat(size + 1))),
  );
  expect(position).toBeLessThan((CLIENTS * NUMBERS.length) / 2);
});

test('interrupts one pipeline of local commands', async () => {
  const { proxy, connect } = await start();
  await using client = await connect();
  const replies = readReplies([client]);
  const share = measureLargestShare(() => proxy.stats().commands.processedTotal, replies);
  await sendPipeline(client, (number) => ['ECHO', number]);
  expect(await share).toBeLessThan(0.9);
  expect((await replies).flat().map(replyToString)).toEqual(NUMBERS);
});

test('interrupts a short pipeline of messages that are matched against many patterns', async () => {
  const { proxy, clients } = await start();
  await clients[0]!.command('PSUBSCRIBE', ...NUMBERS);
  const replies = clients[1]!.replies(20);
  const share = measureLargestShare(() => proxy.stats().commands.processedTotal, replies);
  await clients[1]!.send(`PUBLISH ${'x'.repeat(100)} message\r\n`.repeat(20));
  expect(await share).toBeLessThan(0.5);
});

test('spreads unauthenticated pipelines over turns', async () => {
  const { proxy, clients } = await start(PASSWORDS);
  const replies = readReplies(clients);
  const share = measureLargestShare(() => proxy.stats().commands.processedTotal, replies);
  await Promise.all(clients.map((client) => sendPipeline(client, (number) => ['ECHO', number])));
  expect(await share).toBeLessThan(0.4);
});

test('applies the limit for unauthenticated input once that has had its turn', async () => {
  const { clients } = await start(PASSWORDS);
  const large = encodeCommand(['SET', 'key', 'x'.repeat(40_000)]);
  const inputs = [Buffer.concat([encodeCommand(['AUTH', 'secret']), large]), large.subarray(0, -9)];
  await Promise.all(clients.map((client, i) => client.send(inputs[i % 2]!)));
  for (const [i, client] of clients.entries())
    expect(replyToString(await client.reply())).toMatch(i % 2 === 0 ? 'OK' : 'unauthenticated');
});

test('spreads a burst of messages over turns, and keeps their order', async () => {
  const { proxy, clients, connect } = await start();
  await Promise.all(clients.map((client) => client.command('SUBSCRIBE', 'news')));
  await using publisher = await connect();
  const messages = readReplies(clients);
  const share = measureLargestShare(() => proxy.stats().network.outputBytesTotal, messages);
  const script = `for i = 1, ${NUMBERS.length} do redis.call('PUBLISH', 'news', i) end`;
  expect(await publisher.command('EVAL', script, '1', 'key')).toEqual({ type: 'null' });
  expect(await share).toBeLessThan(0.4);
  for (const own of await messages)
    expect(own.map((message) => replyToStrings(message)[2])).toEqual(NUMBERS);
});

test('spreads a burst of keyspace notifications for one subscriber over turns', async () => {
  const { proxy, clients } = await start();
  const [subscriber, writer] = [clients[0]!, clients[1]!];
  await writer.command('CONFIG', 'SET', 'notify-keyspace-events', 'E$');
  await subscriber.command('SUBSCRIBE', '__keyevent@0__:set');
  const messages = readReplies([subscriber]);
  const share = measureLargestShare(() => proxy.stats().network.outputBytesTotal, messages);
  const script = `for i = 1, ${NUMBERS.length} do redis.call('SET', KEYS[1], i) end`;
  await writer.command('EVAL', script, '1', 'key');
  expect(await share).toBeLessThan(0.8);
});

test('resumes parked clients over several turns, in order', async () => {
  const budget = new TurnBudget(createClock());
  const parked = new ParkedClients(() => {}, { budget, output: new ClientOutput(new Arena()) });
  const resumed: string[] = [];
  for (const number of NUMBERS) {
    const unpark = () => {
      budget.charge(1000);
      resumed.push(number);
    };
    parked.park({ park() {}, unpark } as Client);
  }
  parked.retry();
  expect(resumed.length).toBeLessThan(100);
  while (resumed.length < NUMBERS.length) await nextTurn();
  expect(resumed).toEqual(NUMBERS);
});
