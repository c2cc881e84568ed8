// CLIENT UNBLOCK for commands that have not reached their server yet.
import { encodeCommand, getReplyText } from '@undermoon/resp';
import {
  type FaultRelay,
  RawClient,
  type RedisServer,
  startFaultRelay,
  startRedis,
} from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { ALL_SLOTS, setCluster } from './fixture.ts';

/** Commands with this key are slow to reach the server. */
const DELAYED_KEY = 'delayed';

let redis: RedisServer;
let relay: FaultRelay;
let proxy: ProxyServer;

beforeEach(async () => {
  redis = await startRedis();
  relay = await startFaultRelay({
    target: redis,
    intercept: () => (bytes) => ({ bytes, delayMs: bytes.includes(DELAYED_KEY) ? 500 : 0 }),
  });
  proxy = createProxyServer({ address: '127.0.0.1:0' });
  await proxy.listen();
  await setCluster(proxy, [[relay.address, ALL_SLOTS]]);
});
afterEach(async () => {
  proxy.destroy();
  await relay.close();
  await redis.stop();
});

async function query(client: RawClient, ...args: readonly string[]): Promise<string> {
  const reply = await client.command(...args);
  return getReplyText(reply) ?? ('value' in reply ? String(reply.value) : reply.type);
}

/** Returns a client whose command waits for a frozen server, and two clients that have sent CLIENT UNBLOCK for it. */
async function blockOnFrozenServer(command: readonly string[]): Promise<readonly RawClient[]> {
  const clients = await Promise.all([1, 2, 3].map(() => RawClient.connect(proxy.address)));
  const [waiting, first, second] = clients;
  const id = await query(waiting!, 'CLIENT', 'ID');
  relay.freeze(['down']);
  await waiting!.send(encodeCommand(command));
  await expect.poll(() => query(first!, 'CLIENT', 'LIST', 'ID', id)).toContain(' flags=b ');
  await Promise.all(
    [first, second].map((client) =>
      client!.send(encodeCommand(['CLIENT', 'UNBLOCK', id, 'ERROR'])),
    ),
  );
  return clients;
}

test.each([
  [['BLPOP', 'a', '0']],
  [['XREAD', 'BLOCK', '0', 'STREAMS', 'a', '$']],
  [['WAIT', '1', '0']],
])('unblocks %j as soon as the server responds', async (command) => {
  const [waiting, ...callers] = await blockOnFrozenServer(command);
  const replies = callers.map((caller) => caller.reply());
  // One request is enough, so the second caller gets 0 immediately.
  expect(await Promise.race(replies)).toMatchObject({ value: 0 });
  relay.thaw();
  const all = await Promise.all(replies);
  expect(all.filter((reply) => 'value' in reply && reply.value === 1)).toHaveLength(1);
  const ended = await waiting!.reply();
  expect(ended.type === 'error' && ended.value).toMatch(/^UNBLOCKED client unblocked/);
  expect(await query(waiting!, 'PING')).toBe('PONG');
  await Promise.all([waiting, ...callers].map((client) => client!.close()));
});

test('does not unblock a command whose connection is never established', async () => {
  const [waiting, ...callers] = await blockOnFrozenServer(['BLPOP', 'a', '0']);
  const replies = callers.map((caller) => caller.reply());
  expect(await Promise.race(replies)).toMatchObject({ value: 0 });
  await waiting!.close();
  expect(await Promise.all(replies)).toMatchObject([{ value: 0 }, { value: 0 }]);
  await Promise.all(callers.map((client) => client.close()));
});

test('redirects a command that reaches its former server after CLIENT UNBLOCK', async () => {
  await using waiting = await RawClient.connect(proxy.address);
  await using other = await RawClient.connect(proxy.address);
  const id = await query(waiting, 'CLIENT', 'ID');
  // Leaves an open connection whose ID is known.
  await query(waiting, 'BLPOP', 'a', '0.01');
  const reply = query(waiting, 'BLPOP', DELAYED_KEY, '0');
  await expect.poll(() => query(other, 'CLIENT', 'LIST', 'ID', id)).toContain(' flags=b ');
  await setCluster(proxy, [[relay.address, '0-0']], {
    epoch: 2,
    peers: [['127.0.0.1:1', '1-16383']],
  });
  expect(await reply).toMatch(/^MOVED /);
});
