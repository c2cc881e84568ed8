// Redis' limits on clients hit only the client that exceeds them, never the connections that clients share.
import { connect } from 'node:net';
import { text as readText } from 'node:stream/consumers';
import { encodeCommand } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { ALL_SLOTS, ONE_CONNECTION, startFixture } from './fixture.ts';
import { startStandalonePair } from './standalone-fixture.ts';
import { useClient, useProxy, useRedis } from './upstream/helpers.ts';

const MIB = 2 ** 20;
const SOON = { timeout: 20_000, interval: 10 };
const OUTPUT = 'client-output-buffer-limit';

async function useRaw({ address }: { readonly address: string }): Promise<RawClient> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  return client;
}

async function start(options: ProxyServerOptions = {}) {
  const fixture = await startFixture([ALL_SLOTS], options);
  onTestFinished(() => fixture.stop());
  const { proxy } = fixture;
  return { proxy, send: await useClient(proxy), onServer: await useClient(fixture.redis[0]!) };
}

/** Connects a client that leaves `size` bytes in a transaction, and returns once the proxy has them. */
async function hold(proxy: { readonly address: string }, size: number, first = ['PING']) {
  const client = await useRaw(proxy);
  await client.command(...first);
  await client.command('MULTI');
  await client.command('SET', 'a', Buffer.alloc(size));
  return client;
}

async function expectClosed(client: RawClient, ...command: (string | Buffer)[]): Promise<void> {
  await expect(client.command(...command)).rejects.toThrow(/closed|reset|EPIPE/i);
}

describe('maxmemory-clients', () => {
  test.each([1, 2])('evicts the largest client of %i event loops', async (threads) => {
    const { proxy, send, onServer } = await start({ threads });
    expect(await send('CONFIG', 'SET', 'maxmemory-clients', '1mb')).toBe('OK');
    const exempt = await hold(proxy, 2 * MIB, ['CLIENT', 'NO-EVICT', 'ON']);
    const large = await hold(proxy, 700_000);
    const small = await hold(proxy, 400_000);
    await large.closed;
    for (const client of [exempt, small]) expect((await client.command('EXEC')).type).toBe('array');
    expect(await send('INFO', 'stats')).toContain('evicted_clients:1\r\n');
    expect(proxy.stats().clients.evictedTotal).toBe(1);
    expect(await onServer('CONFIG', 'GET', 'maxmemory-clients')).toContain('0');
  });

  test('takes a percentage of maxmemory, and applies to what is buffered already', async () => {
    const { proxy, send } = await start();
    const [small, large] = [await hold(proxy, 300_000), await hold(proxy, 1_500_000)];
    expect(await send('CONFIG', 'SET', 'maxmemory', '100mb')).toBe('OK');
    expect(await send('CONFIG', 'SET', 'maxmemory-clients', '1%')).toBe('OK');
    await large.closed;
    expect((await small.command('EXEC')).type).toBe('array');
  });

  test('keeps a pipeline from filling the memory of the server', async () => {
    const { proxy, send, onServer } = await start({ maxmemoryClients: 2 * MIB });
    await send('SET', 'a', 'x'.repeat(MIB / 2));
    const greedy = await useRaw(proxy);
    greedy.pause();
    await greedy.send(encodeCommand(['GET', 'a']).toString().repeat(400));
    await expect.poll(() => proxy.stats().clients.evictedTotal, SOON).toBe(1);
    const peak = /used_memory_peak:(\d+)/.exec(String(await onServer('INFO', 'memory')))?.[1];
    expect(Number(peak)).toBeLessThan(20 * MIB);
    greedy.resume();
  });

  test.each(['raw-handle', 'shared-buffer', 'data-events'] as const)(
    'replies in order to all of a long pipeline that ends the connection (%s)',
    async (sockets) => {
      const { proxy } = await start({ maxmemoryClients: 2 * MIB, sockets });
      const socket = connect(Number(proxy.address.split(':')[1]), '127.0.0.1');
      const round = `ECHO a\r\nMULTI\r\nINCR n\r\nEXEC\r\n${'*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n'.repeat(199)}`;
      socket.end(round.repeat(30));
      const numbers = [...(await readText(socket)).matchAll(/:(\d+)/g)].map(([, n]) => Number(n));
      expect(numbers).toEqual(Array.from({ length: 6000 }, (_, i) => i + 1));
    },
  );

  test('counts an incomplete command', async () => {
    const { proxy } = await start({ maxmemoryClients: 200_000 });
    const client = await useRaw(proxy);
    await client.send(encodeCommand(['SET', 'a', Buffer.alloc(MIB)]).subarray(0, 300_000));
    await client.closed;
    expect(proxy.stats().clients.evictedTotal).toBe(1);
  });
});

test('accepts, shows and rejects the values that Redis does', async () => {
  const { send, onServer } = await start();
  const onReference = await useClient(await useRedis());
  for (const [name, value] of [
    ['maxmemory-clients', '3K'],
    ['maxmemory-clients', '10%'],
    ['maxmemory-clients', '101%'],
    ['maxmemory-clients', '1 mb'],
    ['client-query-buffer-limit', '2mb'],
    ['proto-max-bulk-len', '2M'],
    ['proto-max-bulk-len', 'x'],
    [OUTPUT, 'normal 0 0 0 slave 3mb 2mb 1 pubsub 5k 4k 3'],
    [OUTPUT, 'NORMAL 9mb 8mb 7'],
    [OUTPUT, 'replica 1gb 0 0'],
    [OUTPUT, 'normal 1 1'],
    [OUTPUT, 'master 1 1 1'],
    [OUTPUT, 'normal 1 1 -1'],
  ] as const) {
    for (const command of [
      ['CONFIG', 'SET', name, value],
      ['CONFIG', 'GET', name],
    ])
      expect([command, await send(...command)]).toEqual([command, await onReference(...command)]);
  }
  expect(String(await onServer('CONFIG', 'GET', OUTPUT))).toContain('normal 0 0 0');
});

test('applies the pubsub class to subscribers only', async () => {
  const { proxy, send } = await start();
  await send('CONFIG', 'SET', OUTPUT, 'pubsub 100kb 0 0');
  const [greedy, other] = [await useRaw(proxy), await useClient(proxy)];
  await greedy.command('SUBSCRIBE', 'large');
  await other('SUBSCRIBE', 'small');
  const text = 'x'.repeat(MIB);
  await send('PUBLISH', 'large', text);
  await greedy.closed;
  await send('PUBLISH', 'small', 'hello');
  expect(await other.next()).toEqual(['message', 'small', 'hello']);
  await send('SET', 'a', text);
  expect(await send('GET', 'a')).toHaveLength(MIB);
});

test.each([
  ['maxmemory-clients', '1mb', 'GET'],
  [OUTPUT, 'normal 1mb 0 0', 'GET'],
  ['client-query-buffer-limit', '1mb', 'SET'],
  ['proto-max-bulk-len', '1mb', 'SET'],
])('spares the connection between proxies from %s', async (name, value, command) => {
  const pair = await startStandalonePair();
  onTestFinished(() => pair.stop());
  const [near, far] = pair.proxies.map(({ standaloneAddress }) => ({
    address: standaloneAddress!,
  }));
  const [onNear, onFar] = [await useClient(near!), await useClient(far!)];
  // The second proxy serves this key.
  const large = 'x'.repeat(3 * MIB);
  expect(await onFar('CONFIG', 'SET', name, value)).toBe('OK');
  expect(await onNear('SET', 'a', large)).toBe('OK');
  expect(await onNear('GET', 'a')).toHaveLength(large.length);
  expect(await onNear('CONFIG', 'SET', name, value)).toBe('OK');
  if (command === 'GET') await expectClosed(await useRaw(near!), 'GET', 'a');
  else expect(await (await useClient(near!))('SET', 'a', large)).toMatch(/^-ERR Protocol error/);
  expect(await onNear('SET', 'a', 'x'.repeat(MIB - 100))).toBe('OK');
  expect(await onNear('SET', 'a', 'x')).toBe('OK');
  const { evictedTotal, overInputLimitTotal, overOutputLimitTotal } =
    pair.proxies[1]!.stats().clients;
  expect([evictedTotal, overInputLimitTotal, overOutputLimitTotal]).toEqual([0, 0, 0]);
});

test('allows an argument of exactly proto-max-bulk-len', async () => {
  const { send } = await start();
  await send('CONFIG', 'SET', 'proto-max-bulk-len', '1mb');
  expect(await send('SET', 'a', 'x'.repeat(MIB))).toBe('OK');
  expect(await send('SET', 'a', 'x'.repeat(MIB + 1))).toBe(
    '-ERR Protocol error: invalid bulk length',
  );
});

test('moves limits that are set directly on a server to the proxy', async () => {
  const { proxy, send, onServer } = await start({ replicationCheckIntervalMs: 20 });
  const read = (on: typeof send) =>
    Promise.all(
      limits.map(async ([name]) => String(await on('CONFIG', 'GET', name)).split(',')[1]),
    );
  const limits = [
    ['maxmemory-clients', '9000000'],
    ['client-query-buffer-limit', '8000000'],
    ['proto-max-bulk-len', '7000000'],
    ['timeout', '600'],
    [OUTPUT, 'normal 1000000 0 0 slave 5 0 0 pubsub 2000000 0 0'],
  ] as const;
  const lifted = 'normal 0 0 0 slave 5 0 0 pubsub 1073741824 268435456 60';
  await expect
    .poll(() => read(onServer), SOON)
    .toContainEqual(expect.stringMatching(/ 268435456 60$/));
  await onServer('CONFIG', 'SET', ...limits.flat());
  await send('SET', 'a', 'x'.repeat(3 * MIB));
  await expect
    .poll(() => read(onServer), SOON)
    .toEqual(['0', '1073741824', '536870912', '0', lifted]);
  expect(await read(send)).toEqual(limits.map(([, value]) => value));
  await expectClosed(await useRaw(proxy), 'GET', 'a');
  expect(await onServer('INFO', 'stats')).toContain('evicted_clients:0\r\n');
});

describe('in upstream mode', () => {
  // Newer servers do not copy the value for GET, and may not count it.
  const READ_LARGE = ['GETRANGE', 'large', '0', '-1'];

  async function startUpstream(args: readonly string[], rules = '') {
    const redis = await useRedis({ args });
    const onServer = await useClient(redis);
    await onServer(...`ACL SETUSER proxy on >pw ~* &* +@all ${rules}`.trim().split(' '));
    await onServer('CLIENT', 'NO-EVICT', 'ON');
    // A server evicts a client only for the part of a reply that the socket has not taken.
    await onServer('EVAL', `redis.call('SET', 'large', string.rep('xxxxxxxx', ${3 * MIB}))`, '0');
    const upstream = `redis://proxy:pw@${redis.address}`;
    const proxy = await useProxy({
      ...ONE_CONNECTION,
      upstream,
      internalLimits: { backendResendBytesMax: 0 },
      protectedMode: false,
    });
    const send = await useClient(proxy);
    await send('SET', 'n', '0');
    /** Has a greedy command and a write of another client in flight together. */
    const race = async (...greedy: string[]): Promise<unknown[]> => {
      const sendGreedy = await useClient(proxy);
      await onServer('CLIENT', 'PAUSE', '100');
      return Promise.all([sendGreedy(...greedy).catch(() => '-ERR closed'), send('INCR', 'n')]);
    };
    return { proxy, send, onServer, race };
  }

  test('exempts all connections from eviction', async () => {
    const { proxy, onServer, race } = await startUpstream(['--maxmemory-clients', '2mb']);
    const [subscriber, watcher] = [await useClient(proxy), await useClient(proxy)];
    await subscriber('SUBSCRIBE', 'a');
    await watcher('WATCH', 'a');
    const clients = await onServer('CLIENT', 'LIST');
    expect(clients).toMatch(/flags=Pe /);
    expect(clients).toMatch(/flags=e .* cmd=watch /);
    expect(await race(...READ_LARGE)).toEqual([expect.stringMatching(/^xx/), 1]);
  });

  test.each([
    [[`--${OUTPUT}`, 'normal 2mb 0 0'], ''],
    [['--maxmemory-clients', '2mb'], '-client|no-evict'],
  ])('separates clients with %s %s', async (args, rules) => {
    const { race } = await startUpstream(args, rules);
    expect(await race(...READ_LARGE)).toEqual([expect.stringMatching(/^-ERR/), 1]);
  });

  test('separates clients after a loss if the limits are hidden', async () => {
    const { race } = await startUpstream([`--${OUTPUT}`, 'normal 2mb 0 0'], '-config');
    await race(...READ_LARGE);
    expect(await race(...READ_LARGE)).toEqual([expect.stringMatching(/^-ERR/), expect.any(Number)]);
  });

  test.each(['proto-max-bulk-len', 'client-query-buffer-limit'])(
    'rejects a request above %s until that is raised',
    async (name) => {
      const { send, onServer, race } = await startUpstream([`--${name}`, '1mb']);
      const large = 'x'.repeat(2 * MIB);
      expect(await race('SET', 'a', large)).toEqual([expect.stringContaining(name), 1]);
      for (const command of [['MULTI'], ['INCR', 'n'], ['SET', 'a', large]]) await send(...command);
      expect(await send('EXEC')).toMatch(/^-EXECABORT/);
      expect(await send('GET', 'n')).toBe('1');
      await onServer('CONFIG', 'SET', name, '4mb');
      await expect.poll(() => send('SET', 'a', large), { ...SOON, interval: 200 }).toBe('OK');
    },
  );

  test('aborts a transaction above client-query-buffer-limit', async () => {
    const { send, onServer } = await startUpstream(['--client-query-buffer-limit', '1mb']);
    await send('MULTI');
    for (let i = 0; i < 4; i++) await send('SET', 'n', 'x'.repeat(MIB / 2));
    expect(await send('EXEC')).toMatch(/^-EXECABORT/);
    expect(await send('GET', 'n')).toBe('0');
    // Newer servers would close the connection for the input that follows a queued command.
    const received = /total_net_input_bytes:(\d+)/.exec(String(await onServer('INFO', 'stats')));
    expect(Number(received?.[1])).toBeLessThan(MIB / 2);
  });
});
