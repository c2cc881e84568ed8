// Per-client resource limits.
import { encodeCommand } from '@undermoon/resp';
import { jumpingClock, RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { ALL_SLOTS, startFixture } from './fixture.ts';

async function fetchInfo(address: string, section: string): Promise<Map<string, string>> {
  await using client = await RawClient.connect(address);
  const info = await client.command('INFO', section);
  const text = 'value' in info ? String(info.value) : '';
  const pairs = text.split('\r\n').map((line) => line.split(':'));
  return new Map(pairs.map(([name = '', value = '']) => [name, value]));
}

test('does not count a process stall as client idle time', async () => {
  const clock = jumpingClock();
  const fixture = await startFixture([ALL_SLOTS], {
    clock,
    sessionTimeoutMs: 60_000,
    internalLimits: { dedicatedIdleMs: 60_000 },
  });
  const client = await fixture.connect();
  await client.command('BLPOP', 'a', '0.01');
  const dedicated = async (): Promise<string | undefined> =>
    (await fetchInfo(fixture.proxy.address, 'undermoon')).get('dedicated_connections');
  expect(await dedicated()).toBe('1');
  clock.jumpMs = 61_000;
  // Closing the idle dedicated connection shows that the proxy has seen the new time.
  await expect.poll(dedicated).toBe('0');
  expect(await client.command('PING')).toMatchObject({ value: 'PONG' });
  await client.close();
  await fixture.stop();
});

test('closes a client that stays above the soft output limit, but not one that drains in time', async () => {
  const clock = jumpingClock();
  const fixture = await startFixture([ALL_SLOTS], {
    clock,
    internalLimits: { outputPauseBytes: 65_536 },
    outputSoftBytes: 1_000_000,
    outputSoftMs: 60_000,
  });
  const { address } = fixture.proxy;
  const [slow, quick] = [await fixture.connect(), await fixture.connect()];
  await slow.command('SET', 'v', Buffer.alloc(20_000_000, 'v'));
  const waiting = async (): Promise<number> => {
    const reply = await quick.command('CLIENT', 'LIST');
    const text = 'value' in reply ? String(reply.value) : '';
    return Math.max(...[...text.matchAll(/ omem=(\d+)/g)].map(([, bytes]) => Number(bytes)));
  };
  slow.pause();
  await slow.send(encodeCommand(['GET', 'v']));
  expect(await quick.command('GET', 'v')).toMatchObject({ type: 'bulk' });
  await expect.poll(waiting).toBeGreaterThan(1_000_000);
  clock.jumpMs = 61_000;
  await expect.poll(() => fixture.proxy.clientCount).toBe(1);
  const stats = await fetchInfo(address, 'stats');
  expect(stats.get('client_output_buffer_limit_disconnections')).toBe('1');
  expect(await quick.command('PING')).toMatchObject({ value: 'PONG' });
  await Promise.all([slow.close(), quick.close()]);
  await fixture.stop();
});

test('closes a client that sends an oversized command and counts it', async () => {
  const fixture = await startFixture([ALL_SLOTS], { queryBufferBytesMax: 100_000 });
  const client = await fixture.connect();
  await client.send('*3\r\n$3\r\nSET\r\n$1\r\na\r\n$200000\r\n');
  for (let i = 0; i < 3; i++) await client.send('v'.repeat(50_000)).catch(() => undefined);
  expect(await client.reply()).toEqual({
    type: 'error',
    value: 'ERR Protocol error: command exceeds the query buffer limit',
  });
  await client.closed;
  const stats = await fetchInfo(fixture.proxy.address, 'stats');
  expect(stats.get('client_query_buffer_limit_disconnections')).toBe('1');
  await fixture.stop();
});

test('reports the limits in INFO and CONFIG', async () => {
  const fixture = await startFixture([ALL_SLOTS], {
    dedicatedConnectionsMax: 7,
    outputBytesMax: 9_000_000,
    outputSoftBytes: 2_000_000,
    outputSoftMs: 1500,
  });
  const limits = await fetchInfo(fixture.proxy.address, 'limits');
  expect([...limits.keys()].filter((name) => /^[a-z_]+$/.test(name))).toEqual([
    'clients_max',
    'control_connections_max',
    'output_bytes_max',
    'output_shared_bytes_max',
    'output_wait_ms',
    'output_soft_bytes',
    'output_soft_ms',
    'unauthenticated_bytes_max',
    'query_buffer_bytes_max',
    'transaction_bytes_max',
    'borrowed_bytes_max',
    'transaction_commands_max',
    'subscriptions_per_client_max',
    'subscriptions_max',
    'pubsub_message_bytes_max',
    'script_cache_bytes_max',
    'slot_scan_timeout_ms',
    'dedicated_connections_max',
  ]);
  expect(limits.get('dedicated_connections_max')).toBe('7');
  await using client = await fixture.connect();
  const reply = await client.command('CONFIG', 'GET', 'client-output-buffer-limit');
  const args =
    reply.type === 'array' ? reply.items.map((item) => 'value' in item && String(item.value)) : [];
  expect(args[1]).toBe('normal 9000000 2000000 2 slave 2147483648 0 0 pubsub 9000000 2000000 2');
  expect(await client.command('CONFIG', 'GET', 'dedicated_connections_max')).toMatchObject({
    items: [{}, { value: Buffer.from('7') }],
  });
  await fixture.stop();
});
