// Handling of a server's existing keys when it becomes a master in a cluster.
import { getReplyText } from '@undermoon/resp';
import { RawClient, startRedis } from '@undermoon/testkit';
import { beforeEach, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { RecordingLogger } from './control/control-fixture.ts';
import { ManagedShard } from './lease/managed-shard.ts';
import { query, useReplicated } from './use-replicated.ts';

const POLL = { timeout: 10_000, interval: 10 };
const logger = new RecordingLogger();
const { servers, startProxy } = useReplicated({ replicationCheckIntervalMs: 50, logger });
let epoch = 0;

beforeEach(async () => {
  await using server = await RawClient.connect(servers[0]!.address);
  for (const name of ['a', 'b', 'c']) await server.command('SET', name, 'of a former life');
});

/** Assigns the proxy to `cluster`, or frees it if the name is empty. */
async function assignCluster(
  proxy: ProxyServer,
  cluster: string,
  hasSlots = cluster !== '',
): Promise<void> {
  const node = servers[0]!.address;
  await using client = await RawClient.connect(proxy.address);
  const number = `${++epoch}`;
  const slots = hasSlots ? [node, '1', '0-16383'] : [];
  const roles = ['UMCTL', 'SETREPL', number, 'NOFLAG', 'master', cluster, node, '0'];
  const table = ['UMCTL', 'SETCLUSTER', 'v2', number, 'NOFLAG', cluster, ...slots];
  for (const args of [roles, table]) {
    const reply = await client.command(...args);
    if (reply.type !== 'simple') throw new Error(JSON.stringify(reply));
  }
}

async function waitForKeyCount(proxy: ProxyServer, count: number): Promise<void> {
  await using client = await RawClient.connect(proxy.address);
  await expect.poll(() => query(client, 'UMCTL INFOREPL'), POLL).toContain(`keys:${count}\n`);
}

async function firstReply(proxy: ProxyServer): Promise<string> {
  await using client = await RawClient.connect(proxy.address);
  const reply = await query(client, 'GET a');
  return reply;
}

test('flushes a free server that joins a cluster before serving the first client', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, '');
  await waitForKeyCount(proxy, 3);
  await assignCluster(proxy, 'first');
  expect(await firstReply(proxy)).toBe('null');
  await waitForKeyCount(proxy, 0);
  const emptied = logger.lines.find(({ message }) => message.startsWith('flushed old keys'));
  expect(emptied?.fields).toMatchObject({ node: servers[0]!.address, keys: 3 });
});

test("keeps the keys when the proxy does not know the server's previous cluster", async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'second');
  expect(await firstReply(proxy)).toBe('of a former life');
});

test('keeps the keys when a server rejoins the cluster they belong to', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'third');
  await assignCluster(proxy, '');
  await waitForKeyCount(proxy, 3);
  await assignCluster(proxy, 'third');
  expect(await firstReply(proxy)).toBe('of a former life');
  await assignCluster(proxy, '');
  await assignCluster(proxy, 'fourth');
  expect(await firstReply(proxy)).toBe('null');
});

test('flushes a server that rejoins without slots, since its keys have migrated', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'fifth');
  await assignCluster(proxy, '');
  await waitForKeyCount(proxy, 3);
  await assignCluster(proxy, 'fifth', false);
  await waitForKeyCount(proxy, 0);
  await assignCluster(proxy, 'fifth');
  expect(await firstReply(proxy)).toBe('null');
});

const LIBRARY = "#!lua name=old\nredis.register_function('old', function() return 1 end)";

test('removes the settings, functions and scripts of the former cluster', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'red');
  await using client = await RawClient.connect(proxy.address);
  await client.command('FUNCTION', 'LOAD', LIBRARY);
  const digest = getReplyText(await client.command('SCRIPT', 'LOAD', 'return 1'));
  expect(await query(client, 'CONFIG SET min-replicas-to-write 1')).toBe('OK');
  await assignCluster(proxy, '');
  await assignCluster(proxy, 'blue');
  expect(await firstReply(proxy)).toBe('null');
  expect(await query(client, 'SET a new')).toBe('OK');
  expect(await query(client, 'FUNCTION LIST')).not.toContain('old');
  expect(await query(client, `EVALSHA ${digest} 0`)).toMatch(/^NOSCRIPT/);
});

test(
  'uses neither role until it is empty, even after a restart of the proxy',
  { timeout: 60_000 },
  async () => {
    await using master = await startRedis();
    await using replica = await startRedis();
    await using first = await RawClient.connect(master.address);
    await using second = await RawClient.connect(replica.address);
    const sides = [];
    const proxies = [await startProxy(), await startProxy()];
    for (const [index, server] of [first, second].entries()) {
      await query(server, 'SET a old');
      await query(server, 'ACL SETUSER default -flushall');
      const side = { proxy: proxies[index]!.address, server: [master, replica][index]!.address };
      await using admin = await RawClient.connect(side.proxy);
      await admin.command('UMCTL', 'SETREPL', '1', 'NOFLAG', 'master', '', side.server, '0');
      sides.push(side);
    }
    const countFailures = (node: string): number =>
      logger.lines.filter(
        ({ message, fields }) =>
          message.startsWith('cannot reset') && JSON.stringify(fields).includes(node),
      ).length;
    const shard = new ManagedShard(sides[0]!, sides[1]!);
    shard.epoch = 2;
    await expect.poll(() => countFailures(master.address), POLL).toBe(1);
    proxies[0]!.destroy();
    const proxy = await startProxy({ address: proxies[0]!.address, backendWaitMs: 100 });
    await expect.poll(() => countFailures(master.address), POLL).toBe(2);
    await using client = await RawClient.connect(proxy.address);
    await expect
      .poll(() => query(client, 'UMCTL REPORT'), POLL)
      .toMatch(/"not-reset","reason":"it still has keys after FLUSHALL ASYNC: NOPERM/);

    await query(first, 'ACL SETUSER default +flushall');
    await expect.poll(() => countFailures(replica.address), POLL).toBe(1);
    expect(await query(second, 'INFO replication')).toContain('role:master');
    await query(second, 'ACL SETUSER default +flushall');
    await shard.waitFor('in-sync');
    expect(await firstReply(proxy)).toBe('null');
    expect(await query(first, 'ACL USERS')).not.toContain('reset');
  },
);
