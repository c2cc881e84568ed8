// Standalone clients on both event loops of a proxy with stale metadata.
import { type RedisServer, RawClient, startRedis } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { high, low, type MovingSlots, startMovingSlots } from '../moving-slots.ts';
import { replyToString, replyToStrings } from '../standalone-fixture.ts';
import { SHORTEST_HOLD } from '../fixture.ts';

const CLIENTS = 6;

let servers: RedisServer[] = [];
let moving: MovingSlots;
const clients: RawClient[] = [];

beforeAll(async () => {
  servers = await Promise.all([0, 1, 2].map(() => startRedis()));
});

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  moving.stop();
  for (const { address } of servers) {
    await using direct = await RawClient.connect(address);
    await direct.command('FLUSHALL');
  }
});

afterAll(async () => {
  await Promise.all(servers.map((server) => server.stop()));
});

/** Connects the clients to the standalone port of the first proxy, which owns no slots. */
async function open(options: ProxyServerOptions = {}): Promise<void> {
  moving = await startMovingSlots(servers, { threads: 2, ...options });
  for (let i = 0; i < CLIENTS; i++) {
    const client = await RawClient.connect(moving.proxies[0]?.standaloneAddress ?? '');
    await client.command('PING');
    clients.push(client);
  }
  const info = replyToString(await clients[0]?.command('INFO'));
  const counts = [...info.matchAll(/loop\d:clients=(\d+)/g)].map(([, count]) => count);
  expect(counts).toEqual(['3', '3']);
}

test('follows redirections on both event loops without executing a command twice', async () => {
  await open();
  await moving.makeFirstStale();
  const [key = ''] = high;
  const all = await Promise.all(
    clients.map((client) =>
      Promise.all([
        client.command('INCR', `n{${key}}`),
        client.command('MSET', ...[...high, ...low].flatMap((one) => [one, one])),
        client.command('MGET', ...high, ...low),
        client.command('MULTI'),
        client.command('INCR', `n{${key}}`),
        client.command('EXEC'),
        client.command('INCR', `n{${key}}`),
      ]),
    ),
  );
  for (const [, set, list, , , exec] of all) {
    expect(replyToString(set)).toBe('OK');
    expect(replyToStrings(list)).toEqual([...high, ...low]);
    expect(replyToStrings(exec)).toHaveLength(1);
  }
  expect(replyToString(await clients[0]?.command('GET', `n{${key}}`))).toBe(`${3 * CLIENTS}`);
});

test('retries on both event loops while two proxies redirect to each other', async () => {
  await open();
  await moving.makeThirdStale();
  const replies = clients.map((client, i) =>
    Promise.all([
      client.command('SET', high[i] ?? '', `${i}`),
      client.command('MGET', high[i] ?? '', low[0] ?? ''),
      client.command('PING'),
    ]),
  );
  await using direct = await RawClient.connect(moving.proxies[2]?.address ?? '');
  const errors = async (): Promise<number> => {
    const stats = replyToString(await direct.command('INFO', 'stats'));
    return Number(/internal_error_replies:(\d+)/.exec(stats)?.[1]);
  };
  while ((await errors()) < 2 * CLIENTS);
  await moving.sendMetadata(2, 1, 2);
  for (const [i, [set, list, pong]] of (await Promise.all(replies)).entries()) {
    expect([set, pong].map(replyToString)).toEqual(['OK', 'PONG']);
    expect(replyToStrings(list)[0]).toBe(`${i}`);
  }
});

test('replies with an error rather than MOVED on both event loops when the proxies never agree', async () => {
  await open(SHORTEST_HOLD);
  await moving.makeThirdStale();
  const replies = await Promise.all(
    clients.map((client, i) => client.command('SET', high[i] ?? '', 'a')),
  );
  for (const reply of replies) {
    expect(replyToString(reply)).toMatch(/^CLUSTERDOWN no proxy served slot \d+ within 600 ms/);
  }
});

test('keeps commands blocked on the new owner when their slots migrate', async () => {
  await open();
  await moving.sendMetadata(1, 2, 1);
  await moving.sendMetadata(2, 2, 1);
  await moving.sendMetadata(0, 2, 1);
  const popped = clients.map((client, i) => client.command('BLPOP', high[i] ?? '', '0'));
  await waitUntilBlocked(1);
  await moving.sendMetadata(2, 2, 2);
  await moving.sendMetadata(1, 2, 2);
  await moving.sendMetadata(0, 2, 2);
  await waitUntilBlocked(2);
  await using direct = await RawClient.connect(servers[2]?.address ?? '');
  for (let i = 0; i < CLIENTS; i++) await direct.command('RPUSH', high[i] ?? '', `${i}`);
  for (const [i, reply] of popped.entries())
    expect(replyToStrings(await reply)).toEqual([high[i], `${i}`]);
});

/** Resolves once all clients are blocked on the Redis server. */
async function waitUntilBlocked(server: number): Promise<void> {
  await using direct = await RawClient.connect(servers[server]?.address ?? '');
  const info = async (): Promise<string> => replyToString(await direct.command('INFO', 'clients'));
  while (!(await info()).includes(`blocked_clients:${CLIENTS}`));
}
