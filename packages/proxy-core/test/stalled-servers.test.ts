// Blocking commands on a server that has stopped responding. The tests mostly wait, so they run concurrently.
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { RawClient, startScriptedPeer, until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { startTickClock } from './tick-clock.ts';

const TIMEOUT_MS = 300;

function buildTimeoutError(address: string): RespValue {
  const text = `no reply from ${address} for too long, the command may have been executed`;
  return { type: 'error', value: `ERR ${text}` };
}

async function fetchSection(client: RawClient, section: string): Promise<string> {
  const reply = await client.command('INFO', section);
  return 'value' in reply ? String(reply.value) : '';
}

async function waitUntilBlocked(address: string, count: number): Promise<void> {
  await using client = await RawClient.connect(address);
  const isThere = async (): Promise<boolean> =>
    (await fetchSection(client, 'clients')).includes(`blocked_clients:${count}\r\n`);
  await until(`${count} clients are blocked`, isThere, { timeoutMs: 55_000 });
}

test.concurrent.for([
  [['BLPOP', 'a', '0']],
  [['BLMPOP', '600', '1', 'a', 'LEFT']],
  [['XREAD', 'BLOCK', '0', 'STREAMS', 'a', '$']],
  [
    ['CLIENT', 'TRACKING', 'ON'],
    ['BLPOP', 'a', '0'],
  ],
])('fails %j %j when the server is frozen', async (commands, { expect }) => {
  using clock = startTickClock();
  const fixture = await startFixture([ALL_SLOTS], {
    clock,
    backendTimeoutMs: TIMEOUT_MS,
    failureTimeoutMs: TIMEOUT_MS,
  });
  const redis = fixture.redis[0]!;
  await using client = await fixture.connect();
  await client.command('HELLO', '3');
  const last = commands.at(-1) ?? [];
  for (const args of commands.slice(0, -1)) await client.command(...args);
  await client.send(encodeCommand(last));
  await waitUntilBlocked(redis.address, 1);
  await redis.kill('SIGSTOP');
  const startMs = clock.monotonicMs();
  expect(await client.reply()).toEqual(buildTimeoutError(redis.address));
  // Allows for the delay before the health check and for its timeout.
  expect(clock.monotonicMs() - startMs).toBeLessThan(10 * TIMEOUT_MS);
  await redis.kill('SIGCONT');
  await waitUntilBlocked(redis.address, 0);
  await fixture.stop();
});

test.concurrent('fails WAIT when the server is frozen', async ({ expect }) => {
  const fixture = await startFixture([ALL_SLOTS], {
    backendTimeoutMs: TIMEOUT_MS,
    failureTimeoutMs: TIMEOUT_MS,
  });
  const redis = fixture.redis[0]!;
  await using client = await fixture.connect();
  await client.send(encodeCommand(['WAIT', '1', '0']));
  await waitUntilBlocked(redis.address, 1);
  await redis.kill('SIGSTOP');
  expect(await client.reply()).toMatchObject({ type: 'error' });
  await redis.kill('SIGCONT');
  await fixture.stop();
});

test.concurrent('lets an ioredis command block for a long time on a responsive server', async ({
  expect,
}) => {
  const fixture = await startFixture([ALL_SLOTS], {
    backendTimeoutMs: 1000,
    failureTimeoutMs: 1000,
  });
  const redis = fixture.redis[0]!;
  const io = new Redis({ port: Number(fixture.proxy.address.split(':')[1]) });
  const popped = io.blpop('a', 0);
  await waitUntilBlocked(redis.address, 1);
  await using server = await RawClient.connect(redis.address);
  // The proxy checks the server's health repeatedly.
  const countProbes = async (): Promise<number> =>
    Number(/cmdstat_ping:calls=(\d+)/.exec(await fetchSection(server, 'commandstats'))?.[1] ?? 0);
  const before = await countProbes();
  await expect.poll(countProbes).toBeGreaterThanOrEqual(before + 2);
  await server.command('RPUSH', 'a', 'v');
  expect(await popped).toEqual(['a', 'v']);
  await io.quit();
  await fixture.stop();
});

test.concurrent("applies the proxy's timeout when a server ignores the timeout of a blocking command", async ({
  expect,
}) => {
  await using peer = await startScriptedPeer({
    connections: [[], [], []],
    always: (request) => {
      const name = String(request[0]).toUpperCase();
      if (name === 'PING') return '+PONG\r\n';
      return name === 'CLIENT' ? ':7\r\n' : '';
    },
  });
  const options = {
    address: '127.0.0.1:0',
    backendTimeoutMs: TIMEOUT_MS,
    failureTimeoutMs: TIMEOUT_MS,
  } as const;
  const proxy = createProxyServer(options);
  await proxy.listen();
  await setCluster(proxy, [[peer.address, ALL_SLOTS]], { roles: false });
  await using client = await RawClient.connect(proxy.address);
  const startMs = performance.now();
  expect(await client.command('BLPOP', 'a', '0.5')).toEqual(buildTimeoutError(peer.address));
  expect(performance.now() - startMs).toBeGreaterThanOrEqual(500 + TIMEOUT_MS - 200);
  proxy.destroy();
});
