// A reply that is larger than all that may wait for one client.
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { jumpingClock, RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { ALL_SLOTS, type Fixture, startFixture } from './fixture.ts';

const VALUE = Buffer.alloc(20_000_000, 'v');
const OUTPUT_BYTES_MAX = 2_000_000;
/** No other client of the server is answered meanwhile. */
const BUSY_FOR_A_SECOND = `
  local function now() local t = redis.call('TIME'); return t[1] * 1000 + t[2] / 1000 end
  local start = now()
  while now() < start + 1000 do end`;
const KINDS = ['raw-handle', 'shared-buffer', 'data-events'] as const;

/** One server with one connection, which all clients share. */
async function startShared(options: ProxyServerOptions = {}): Promise<Fixture> {
  const fixture = await startFixture([ALL_SLOTS], {
    backendConnNum: 1,
    backendConnNumLarge: 1,
    outputBytesMax: OUTPUT_BYTES_MAX,
    outputSharedBytesMax: 0,
    ...options,
  });
  await using client = await fixture.connect();
  await client.command('SET', 'large', VALUE);
  await client.command('SET', 'small', 's');
  return fixture;
}

function isLarge(reply: RespValue): boolean {
  return reply.type === 'bulk' && VALUE.equals(reply.value);
}

async function outputOf(asker: RawClient): Promise<number> {
  const reply = await asker.command('CLIENT', 'LIST');
  const text = 'value' in reply ? String(reply.value) : '';
  return Math.max(...[...text.matchAll(/ omem=(\d+)/g)].map(([, bytes]) => Number(bytes)));
}

/** Asks for the large value and reads nothing, until as much of it waits as may. */
async function askWithoutReading(fixture: Fixture, asker: RawClient): Promise<RawClient> {
  const slow = await fixture.connect();
  slow.pause();
  await slow.send(encodeCommand(['GET', 'large']));
  await expect.poll(() => outputOf(asker)).toBeGreaterThan((OUTPUT_BYTES_MAX * 7) / 8);
  return slow;
}

test.each(KINDS)(
  'it is kept for a client on a slow line, and nobody waits: %s',
  async (sockets) => {
    const fixture = await startShared({
      sockets,
      outputSharedBytesMax: 20_000_000,
      outputWaitMs: 0,
    });
    const other = await fixture.connect();
    // Again and again, since what was lent comes back, also from a client that goes away.
    for (const isReset of [true, false, false]) {
      const slow = await askWithoutReading(fixture, other);
      expect(await other.command('GET', 'small')).toMatchObject({ value: Buffer.from('s') });
      await expect.poll(() => outputOf(other)).toBeGreaterThan(15_000_000);
      if (isReset) slow.reset();
      else {
        const value = slow.reply();
        slow.resume();
        expect(isLarge(await value)).toBe(true);
        await slow.close();
      }
      await expect.poll(() => fixture.proxy.clientCount).toBe(1);
    }
    await other.close();
    await fixture.stop();
  },
);

test.each(KINDS)('it comes as fast as the client takes it: %s', async (sockets) => {
  const fixture = await startShared({ sockets, backendTimeoutMs: 60_000, outputWaitMs: 60_000 });
  const other = await fixture.connect();
  const slow = await askWithoutReading(fixture, other);
  const behind = other.command('GET', 'small');
  const value = slow.reply();
  slow.resume();
  expect(isLarge(await value)).toBe(true);
  expect(await behind).toMatchObject({ value: Buffer.from('s') });
  // Again, since each reply has a time of its own.
  expect(isLarge(await slow.command('GET', 'large'))).toBe(true);
  await Promise.all([slow.close(), other.close()]);
  await fixture.stop();
});

test('while a server waits for a client, the others use another connection', async () => {
  const options = { backendConnNum: 2, backendConnNumLarge: 2, outputWaitMs: 60_000 };
  const fixture = await startShared(options);
  const others = await Promise.all([1, 2, 3, 4].map(() => fixture.connect()));
  const slow = await askWithoutReading(fixture, others[0]!);
  for (const other of others) {
    expect(await other.command('GET', 'small')).toMatchObject({ value: Buffer.from('s') });
  }
  await Promise.all([slow, ...others].map((client) => client.close()));
  await fixture.stop();
});

test('nobody waits for a slow client, even if a script blocks the other connection', async () => {
  const options = { backendConnNum: 2, backendConnNumLarge: 2, outputWaitMs: 60_000 };
  const fixture = await startShared(options);
  const server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await server.command('CONFIG', 'SET', 'lua-time-limit', '300');
  const others = await Promise.all([1, 2, 3, 4].map(() => fixture.connect()));
  const slow = await askWithoutReading(fixture, others[0]!);
  const script = await fixture.connect();
  const ended = script.command('EVAL', BUSY_FOR_A_SECOND, '0');
  const value = async (client: RawClient, command: string[]): Promise<string> => {
    const reply = await client.command(...command);
    return 'value' in reply ? String(reply.value) : reply.type;
  };
  await expect.poll(() => value(others[0]!, ['PING']), { timeout: 10_000 }).toContain('BUSY');
  for (const other of others) {
    await expect.poll(() => value(other, ['GET', 'small']), { timeout: 10_000 }).toBe('s');
  }
  await ended;
  await Promise.all([slow, script, server, ...others].map((client) => client.close()));
  await fixture.stop();
});

test('who asks while a server makes many large replies does not wait for all of them', async () => {
  const options = { backendConnNumLarge: 2, outputBytesMax: 2 * VALUE.length };
  const fixture = await startShared(options);
  const server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  const lazy = await Promise.all(Array.from({ length: 30 }, () => fixture.connect()));
  for (const client of lazy) client.pause();
  let isBusy = true;
  void server.command('EVAL', BUSY_FOR_A_SECOND, '0').then(() => (isBusy = false));
  await Promise.all(lazy.map((client) => client.send(encodeCommand(['GET', 'large']))));
  const others: RawClient[] = [];
  const replies: Promise<RespValue>[] = [];
  const askOnceMore = async (): Promise<boolean> => {
    const other = await fixture.connect();
    others.push(other);
    replies.push(other.command('GET', 'small'));
    return isBusy;
  };
  await expect.poll(askOnceMore, { interval: 20 }).toBe(false);
  const first = await Promise.race(replies);
  expect(first).toMatchObject({ value: Buffer.from('s') });
  expect(await outputOf(server)).toBeGreaterThan(VALUE.length);
  await Promise.all(replies);
  await Promise.all([server, ...others, ...lazy].map((client) => client.close()));
  await fixture.stop();
});

test('whoever takes too long is closed, and the others go on', async () => {
  const clock = jumpingClock();
  const fixture = await startShared({ clock, outputWaitMs: 30_000 });
  const other = await fixture.connect();
  const slow = await askWithoutReading(fixture, other);
  const behind = other.command('GET', 'small');
  clock.jumpMs = 31_000;
  expect(await behind).toMatchObject({ value: Buffer.from('s') });
  slow.resume();
  await slow.closed;
  expect(fixture.proxy.clientCount).toBe(1);
  await other.close();
  await fixture.stop();
});

test('a client that goes away lets the others go on', async () => {
  const fixture = await startShared({ backendTimeoutMs: 60_000, outputWaitMs: 60_000 });
  const other = await fixture.connect();
  const slow = await askWithoutReading(fixture, other);
  const behind = other.command('GET', 'small');
  slow.reset();
  expect(await behind).toMatchObject({ value: Buffer.from('s') });
  await other.close();
  await fixture.stop();
});

test('the time in which the proxy waits is not held against the server', async () => {
  const fixture = await startShared({ backendTimeoutMs: 300, outputWaitMs: 1000 });
  const other = await fixture.connect();
  const slow = await askWithoutReading(fixture, other);
  expect(await other.command('GET', 'small')).toMatchObject({ value: Buffer.from('s') });
  slow.resume();
  await slow.closed;
  await other.close();
  await fixture.stop();
});

test('without a time to wait the client is closed at once', async () => {
  const fixture = await startShared({ outputWaitMs: 0 });
  const slow = await fixture.connect();
  slow.pause();
  await slow.send(encodeCommand(['GET', 'large']));
  await expect.poll(() => fixture.proxy.clientCount).toBe(0);
  slow.resume();
  await slow.closed;
  await fixture.stop();
});
