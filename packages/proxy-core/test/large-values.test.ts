// Replies that exceed a client's output buffer limit.
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { jumpingClock, RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { RawTransport } from '../src/sockets/raw-transport.ts';
import { BACKEND_READ_BYTES, SLAB_BYTES } from '../src/sockets/slab.ts';
import { ALL_SLOTS, type Fixture, startFixture } from './fixture.ts';

const VALUE = Buffer.alloc(20_000_000, 'v');
const OUTPUT_BYTES_MAX = 2_000_000;
/** A script that blocks the server for all other clients. */
const BUSY_FOR_A_SECOND = `
  local function now() local t = redis.call('TIME'); return t[1] * 1000 + t[2] / 1000 end
  local start = now()
  while now() < start + 1000 do end`;
const KINDS = ['raw-handle', 'shared-buffer', 'data-events'] as const;

/** Starts one server with a single backend connection that all clients share. */
async function startShared(options: ProxyServerOptions = {}): Promise<Fixture> {
  const fixture = await startFixture([ALL_SLOTS], {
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

async function fetchOutputBytes(caller: RawClient): Promise<number> {
  const reply = await caller.command('CLIENT', 'LIST');
  const text = 'value' in reply ? String(reply.value) : '';
  return Math.max(...[...text.matchAll(/ omem=(\d+)/g)].map(([, bytes]) => Number(bytes)));
}

/** Requests the large value without reading, until the client's output buffer is full. */
async function requestWithoutReading(fixture: Fixture, caller: RawClient): Promise<RawClient> {
  const slow = await fixture.connect();
  slow.pause();
  await slow.send(encodeCommand(['GET', 'large']));
  await expect
    .poll(() => fetchOutputBytes(caller))
    .toBeGreaterThanOrEqual(OUTPUT_BYTES_MAX - BACKEND_READ_BYTES);
  return slow;
}

test.each(KINDS)(
  'buffers a large reply for a slow client without blocking others: %s',
  async (sockets) => {
    const fixture = await startShared({
      sockets,
      outputSharedBytesMax: 20_000_000,
      outputWaitMs: 0,
    });
    const other = await fixture.connect();
    // Repeat to check that borrowed memory is returned, also when the client disconnects.
    for (const isReset of [true, false, false]) {
      const slow = await requestWithoutReading(fixture, other);
      expect(await other.command('GET', 'small')).toMatchObject({ value: Buffer.from('s') });
      await expect.poll(() => fetchOutputBytes(other)).toBeGreaterThan(15_000_000);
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

test.each(KINDS)('streams a large reply as fast as the client reads it: %s', async (sockets) => {
  const fixture = await startShared({ sockets, backendTimeoutMs: 60_000, outputWaitMs: 60_000 });
  const other = await fixture.connect();
  const slow = await requestWithoutReading(fixture, other);
  const behind = other.command('GET', 'small');
  const value = slow.reply();
  slow.resume();
  expect(isLarge(await value)).toBe(true);
  expect(await behind).toMatchObject({ value: Buffer.from('s') });
  // Repeat to check that each reply gets its own deadline.
  expect(isLarge(await slow.command('GET', 'large'))).toBe(true);
  await Promise.all([slow.close(), other.close()]);
  await fixture.stop();
});

test('writes a large reply from the read buffer, in parts that exceed a slab', async () => {
  const fixture = await startShared({ sockets: 'raw-handle', outputBytesMax: 2 * VALUE.length });
  const tryWrite = vi.spyOn(RawTransport.prototype, 'tryWrite');
  onTestFinished(() => tryWrite.mockRestore());
  const client = await fixture.connect();
  expect(isLarge(await client.command('GET', 'large'))).toBe(true);
  const sizes = tryWrite.mock.calls.map(([, start, end]) => end - start);
  expect(Math.max(...sizes)).toBeGreaterThan(SLAB_BYTES);
  expect(tryWrite.mock.results.some(({ value }) => value > 0)).toBe(true);
  await client.close();
  await fixture.stop();
});

test('moves other clients to another connection while one is paused for a slow client', async () => {
  const options = { backendConnNum: 2, backendConnNumLarge: 2, outputWaitMs: 60_000 };
  const fixture = await startShared(options);
  const others = await Promise.all([1, 2, 3, 4].map(() => fixture.connect()));
  const slow = await requestWithoutReading(fixture, others[0]!);
  for (const other of others) {
    expect(await other.command('GET', 'small')).toMatchObject({ value: Buffer.from('s') });
  }
  await Promise.all([slow, ...others].map((client) => client.close()));
  await fixture.stop();
});

test('does not block clients behind a slow one, even if a script occupies the other connection', async () => {
  const options = { backendConnNum: 2, backendConnNumLarge: 2, outputWaitMs: 60_000 };
  const fixture = await startShared(options);
  const server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await server.command('CONFIG', 'SET', 'lua-time-limit', '300');
  const others = await Promise.all([1, 2, 3, 4].map(() => fixture.connect()));
  const slow = await requestWithoutReading(fixture, others[0]!);
  const script = await fixture.connect();
  const ended = script.command('EVAL', BUSY_FOR_A_SECOND, '0');
  const value = async (client: RawClient, command: string[]): Promise<string> => {
    const reply = await client.command(...command);
    return 'value' in reply ? String(reply.value) : reply.type;
  };
  await expect.poll(() => value(others[0]!, ['PING'])).toContain('BUSY');
  for (const other of others) {
    await expect.poll(() => value(other, ['GET', 'small'])).toBe('s');
  }
  await ended;
  await Promise.all([slow, script, server, ...others].map((client) => client.close()));
  await fixture.stop();
});

test('does not queue a new request behind a long run of large replies', async () => {
  const fixture = await startShared({
    backendConnNumLarge: 2,
    outputBytesMax: 2 * VALUE.length,
    // The server is stopped for a second, and then buffers 600 MB of replies before it sends any.
    backendTimeoutMs: 60_000,
  });
  const server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  const lazy = await Promise.all(Array.from({ length: 30 }, () => fixture.connect()));
  // The proxy must read their requests in one turn, or it may spread them over both connections.
  await Promise.all(lazy.map((client) => client.command('ECHO', 'accepted')));
  for (const client of lazy) client.pause();
  // Not a script: in newer servers, TIME stands still until the script counts as busy.
  let isBusy = true;
  await fixture.redis[0]?.kill('SIGSTOP');
  setTimeout(() => {
    isBusy = false;
    void fixture.redis[0]?.kill('SIGCONT');
  }, 1000);
  await Promise.all(lazy.map((client) => client.send(encodeCommand(['GET', 'large']))));
  const others: RawClient[] = [];
  const replies: Promise<RespValue>[] = [];
  const queryAgain = async (): Promise<boolean> => {
    const other = await fixture.connect();
    others.push(other);
    replies.push(other.command('GET', 'small'));
    return isBusy;
  };
  await expect.poll(queryAgain, { interval: 20 }).toBe(false);
  const first = await Promise.race(replies);
  expect(first).toMatchObject({ value: Buffer.from('s') });
  expect(await fetchOutputBytes(server)).toBeGreaterThan(VALUE.length);
  await Promise.all(replies);
  await Promise.all([server, ...others, ...lazy].map((client) => client.close()));
  await fixture.stop();
});

test('closes a client that reads too slowly and resumes the others', async () => {
  const clock = jumpingClock();
  const fixture = await startShared({ clock, outputWaitMs: 30_000 });
  const other = await fixture.connect();
  const slow = await requestWithoutReading(fixture, other);
  const behind = other.command('GET', 'small');
  clock.jumpMs = 31_000;
  expect(await behind).toMatchObject({ value: Buffer.from('s') });
  slow.resume();
  await slow.closed;
  expect(fixture.proxy.clientCount).toBe(1);
  await other.close();
  await fixture.stop();
});

test('resumes the other clients when the slow one disconnects', async () => {
  const fixture = await startShared({ backendTimeoutMs: 60_000, outputWaitMs: 60_000 });
  const other = await fixture.connect();
  const slow = await requestWithoutReading(fixture, other);
  const behind = other.command('GET', 'small');
  slow.reset();
  expect(await behind).toMatchObject({ value: Buffer.from('s') });
  await other.close();
  await fixture.stop();
});

test('does not count time spent waiting for a client against the backend timeout', async () => {
  const fixture = await startShared({
    backendTimeoutMs: 300,
    failureTimeoutMs: 300,
    outputWaitMs: 1000,
  });
  const other = await fixture.connect();
  const slow = await requestWithoutReading(fixture, other);
  expect(await other.command('GET', 'small')).toMatchObject({ value: Buffer.from('s') });
  slow.resume();
  await slow.closed;
  await other.close();
  await fixture.stop();
});

test('closes the client immediately when the wait time is zero', async () => {
  const fixture = await startShared({ outputWaitMs: 0 });
  const slow = await fixture.connect();
  slow.pause();
  await slow.send(encodeCommand(['GET', 'large']));
  await expect.poll(() => fixture.proxy.clientCount).toBe(0);
  slow.resume();
  await slow.closed;
  await fixture.stop();
});
