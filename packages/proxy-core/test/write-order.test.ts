// A write whose client has timed out never runs after the write that the client sends next, on a new connection.
import { SLOT_COUNT } from '@undermoon/slots';
import { freePort, type RawClient, type RedisServer } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { ServingLoop } from '../src/serving/serving-loop.ts';
import { ALL_SLOTS, setCluster } from './fixture.ts';
import { LAPSED, LEASE, startShard } from './permits.ts';
import { encodeLines, open, read, run } from './plugins/plugin-fixture.ts';
import { freeze, useReplicated } from './use-replicated.ts';

const replicated = useReplicated({
  standaloneAddress: '127.0.0.1:0',
  backendConnNum: 6,
  backendConnNumLarge: 6,
});

/** The socket timeout of the clients. */
const TIMEOUT_MS = 700;
const NC_COUNT = 3000;
const SOON = { timeout: 10_000, interval: 5 };

type Layout = Parameters<typeof setCluster>;

/** One application's attempts to append to its key. */
interface Attempts {
  readonly key: string;
  readonly first: RawClient;
  readonly lines: readonly string[];
  readonly second: RawClient;
}

const repeat = (line: string, count: number) => Array.from({ length: count }, () => line);
const getStandalone = (proxy: ProxyServer): string => proxy.standaloneAddress!;

/** Connects applications for each pair of addresses and each form of the first write. */
async function connectAll(addresses: readonly string[], pipelineLength = 300): Promise<Attempts[]> {
  const all: Attempts[] = [];
  for (const from of addresses) {
    for (const to of addresses) {
      for (const form of ['single', 'transaction', 'pipeline'] as const) {
        const key = `{b}${all.length}`;
        const write = `append ${key} 1`;
        const lines = {
          single: [write],
          transaction: ['multi', write, 'exec'],
          pipeline: repeat(write, pipelineLength),
        }[form];
        all.push({ key, lines, first: await open(from), second: await open(to) });
        await run(all.at(-1)!.second, 'ping');
      }
    }
  }
  return all;
}

/** Sends the first writes, closes or resets their connections after the timeout, and sends the second ones. */
async function timeOutAndRetry(
  all: readonly Attempts[],
  { timeoutMs = TIMEOUT_MS, beforeClose = (): Promise<void> => Promise.resolve() } = {},
): Promise<void> {
  for (const { first, lines } of all) await first.send(encodeLines(lines));
  await Promise.all(all.map(({ first }) => first.timeOut(timeoutMs)));
  await beforeClose();
  for (const [i, { first, second, key }] of all.entries()) {
    if (i % 2 === 0) first.end();
    else first.reset();
    // Node.js sends the FIN in a later iteration of its event loop.
    await new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
    await second.send(encodeLines([`append ${key} 2`]));
  }
}

/** Waits for all writes, and lists the values that do not end with their second write. */
async function findOverwritten(all: readonly Attempts[], server: RedisServer): Promise<string[]> {
  for (const { second } of all) await read(second, 1);
  await Promise.all(all.map(({ first }) => first.closed));
  const values = await run(await open(server.address), ...all.map(({ key }) => `get ${key}`));
  return values
    .map((value, i) => `${i}: ${value.replaceAll(/1+/g, '1')}`)
    .filter((value) => !/: 1?2$/.test(value));
}

/** Sends a pipeline and half-closes, as `nc` does. Returns a function that reads the last reply. */
async function pipeLikeNc(address: string, key = '{b}nc'): Promise<() => Promise<number>> {
  const client = await open(address);
  await client.send(encodeLines(repeat(`incr ${key}`, NC_COUNT)));
  client.end();
  return async () => Number((await read(client, NC_COUNT)).at(-1));
}

/** Gives all slots to a server of `owner`, in the tables of these proxies. */
async function assign(owner: ProxyServer, server: RedisServer, proxies: ProxyServer[], epoch = 1) {
  for (const proxy of proxies) {
    const own: Layout[1] = proxy === owner ? [[server.address, ALL_SLOTS]] : [];
    const peers: Layout[1] = proxy === owner ? [] : [[owner.address, ALL_SLOTS]];
    await setCluster(proxy, own, { peers, epoch, roles: false });
  }
}

async function startPair(options: ProxyServerOptions) {
  const [owner, other] = [
    await replicated.startProxy(options),
    await replicated.startProxy(options),
  ];
  const server = replicated.servers[0]!;
  await assign(owner, server, [owner, other]);
  const addresses = [owner.address, getStandalone(other)];
  for (const address of addresses) expect(await run(await open(address), 'del b')).toEqual(['0']);
  return { owner, other, server, addresses };
}

test('keeps the order in the sockets of a stalled server, across threads and ports', async () => {
  const { server, addresses } = await startPair({ threads: 3 });
  const all = await connectAll(addresses);
  const thaw = freeze(server);
  const pipes = await Promise.all(addresses.map((each, i) => pipeLikeNc(each, `{b}nc${i}`)));
  await timeOutAndRetry(all);
  // The stall outlasts the closes. Otherwise a thread could get a client's replies before it has seen the close.
  await all.at(-1)!.second.timeOut(TIMEOUT_MS);
  thaw();
  for (const finishNc of pipes) expect(await finishNc()).toBe(NC_COUNT);
  expect(await findOverwritten(all, server)).toEqual([]);
});

test.for([0, 1])('keeps the order after a short timeout on proxy %i', async (index) => {
  const { server, addresses } = await startPair({});
  const address = addresses[index]!;
  const all: Attempts[] = [];
  // The second clients share their connections to the server with other first ones.
  for (let i = 0; i < 12; i++) {
    const [first, second] = [await open(address), await open(address)];
    all.push({ key: `{b}${i}`, lines: [`append {b}${i} 1`], first, second });
    for (const client of [first, second]) await run(client, 'del b');
    if (i % 3 === 0) await run(await open(address), 'del b');
  }
  const thaw = freeze(server);
  await timeOutAndRetry(all, { timeoutMs: 20 });
  await all[0]!.second.timeOut(20);
  thaw();
  expect(await findOverwritten(all, server)).toEqual([]);
});

test.for(['lease', 'replica'] as const)(
  'keeps the order of writes that wait for a %s',
  async (awaited) => {
    const shard = await startShard(replicated, 'replicated', {
      threads: awaited === 'replica' ? 3 : 1,
    });
    const addresses = [shard.proxy.address, getStandalone(shard.replicaProxy)];
    const all = await connectAll(addresses);
    let resume = (): void => shard.setPermit(LEASE);
    if (awaited === 'lease') shard.setPermit(LAPSED);
    else {
      shard.setDurability('replicated_strict');
      resume = freeze(shard.replica);
    }
    const finishNc = await pipeLikeNc(addresses[1]!);
    await timeOutAndRetry(all);
    resume();
    expect(await finishNc()).toBe(NC_COUNT);
    expect(await findOverwritten(all, shard.master)).toEqual([]);
  },
);

test('keeps the order of writes that wait for a server to restart', async () => {
  const { server, addresses } = await startPair({});
  const all = await connectAll(addresses);
  await server.kill();
  await timeOutAndRetry(all);
  await server.restart();
  expect(await findOverwritten(all, server)).toEqual([]);
});

test('drops abandoned writes that were held back from an overdue proxy', async () => {
  const { server, addresses } = await startPair({
    backendTimeoutMs: 300,
    backendConnNum: 1,
    backendConnNumLarge: 1,
  });
  const all = await connectAll(addresses, 5000);
  const thaw = freeze(server);
  const finishNc = await pipeLikeNc(addresses[1]!);
  // From this client's timeout on, the other proxy is overdue.
  const early = await open(addresses[1]!);
  await early.send(encodeLines(['incr b']));
  await early.timeOut(400);
  // The end of so long a pipeline is read only once its client has waited for a while.
  await timeOutAndRetry(all, { timeoutMs: 2 * TIMEOUT_MS });
  thaw();
  expect(await finishNc()).toBe(NC_COUNT);
  expect(await findOverwritten(all, server)).toEqual([]);
});

test('drops abandoned writes in a failover that reaches the proxies at different times', async () => {
  const { owner, other } = await startPair({});
  const [next, server] = [await replicated.startProxy({ threads: 3 }), replicated.servers[1]!];
  await assign(owner, server, [next]);
  const all = await connectAll([getStandalone(other), getStandalone(next)]);
  owner.destroy();
  await expect.poll(() => other.stats().backends[0]?.connectionCount, SOON).toBe(0);
  const finishNc = await pipeLikeNc(getStandalone(other));
  const unreachable = `127.0.0.1:${await freePort()}`;
  await timeOutAndRetry(all, {
    // Being routed again just before the timeout is no progress for a client.
    beforeClose: () =>
      setCluster(other, [], { peers: [[unreachable, ALL_SLOTS]], epoch: 2, roles: false }),
  });
  await assign(next, server, [next], 2);
  await expect
    .poll(async () => run(await open(server.address), `get ${all[3]!.key}`), SOON)
    .toEqual(['2']);
  await assign(next, server, [other], 3);
  expect(await finishNc()).toBe(NC_COUNT);
  expect(await findOverwritten(all, server)).toEqual([]);
});

test('drops abandoned writes that wait for the routing table of the owner', async () => {
  const useTable = vi.spyOn(ServingLoop.prototype, 'useTable');
  onTestFinished(() => useTable.mockRestore());
  const { owner, server, addresses } = await startPair({
    backendConnNum: 1,
    backendConnNumLarge: 1,
  });
  await assign(owner, server, [owner], 2);
  const loop = useTable.mock.contexts.findLast((each) => each instanceof ServingLoop)!;
  const all = await connectAll(addresses);
  loop.holdSlots(new Uint8Array(SLOT_COUNT).fill(1));
  const finishNc = await pipeLikeNc(addresses[1]!);
  await timeOutAndRetry(all);
  await assign(owner, server, [owner], 3);
  expect(await finishNc()).toBe(NC_COUNT);
  expect(await findOverwritten(all, server)).toEqual([]);
});

test('delays no write to another shard, and none for a blocked client', async () => {
  const [stalled, healthy] = replicated.servers;
  const owner = await replicated.startProxy();
  const halves: Layout[1] = [
    [stalled!.address, '0-8191'],
    [healthy!.address, '8192-16383'],
  ];
  await setCluster(owner, halves, { roles: false });
  freeze(stalled!);
  for (const line of ['set b 1', 'blpop {a}list 0']) {
    const client = await open(owner.address);
    await client.send(encodeLines([line]));
    await client.timeOut(TIMEOUT_MS / 2);
  }
  for (let i = 0; i < 6; i++)
    expect(await run(await open(owner.address), 'set a 1')).toEqual(['OK']);
});

test('tells a client that half-closes in a stalled pipeline where that has ended', async () => {
  const { server, addresses } = await startPair({});
  const client = await open(addresses[0]!);
  const thaw = freeze(server);
  await client.send(encodeLines(repeat('incr b', 1000)));
  await client.timeOut(TIMEOUT_MS);
  client.end();
  await client.timeOut(20);
  thaw();
  const replies: string[] = [];
  do replies.push(...(await read(client, 1)));
  while (/^\d+$/.test(replies.at(-1)!));
  expect(replies.pop()).toContain('the command was not executed');
  await client.closed;
  expect(await run(await open(server.address), 'get b')).toEqual([`${replies.length}`]);
});

test('has ioredis resend a waiting write when it gives up the connection to a node', async () => {
  const useTable = vi.spyOn(ServingLoop.prototype, 'useTable');
  onTestFinished(() => useTable.mockRestore());
  const { owner, server } = await startPair({});
  await assign(owner, server, [owner], 2);
  const loop = useTable.mock.contexts.findLast((each) => each instanceof ServingLoop)!;
  const cluster = new Cluster([owner.address]);
  onTestFinished(() => cluster.disconnect());
  expect(await cluster.incr('b')).toBe(1);
  loop.holdSlots(new Uint8Array(SLOT_COUNT).fill(1));
  const write = cluster.incr('b').catch(String);
  await (await open(owner.address)).timeOut(TIMEOUT_MS);
  // As after a switchover, when the slot map no longer lists the node.
  const [node] = cluster.nodes();
  await new Promise((resolve) => node!.once('end', resolve).disconnect());
  await assign(owner, server, [owner], 3);
  expect(await write).toBe(2);
  expect(await cluster.get('b')).toBe('2');
});

test('replies to a client that half-closes long after its command was sent', async () => {
  const { server, addresses } = await startPair({});
  const client = await open(addresses[1]!);
  const thaw = freeze(server);
  await client.send(encodeLines(['incr b']));
  await client.timeOut(TIMEOUT_MS);
  client.end();
  thaw();
  expect(await read(client, 1)).toEqual(['1']);
});
