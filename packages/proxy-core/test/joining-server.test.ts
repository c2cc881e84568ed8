// Handling of a server's existing keys when it becomes a master in a cluster.
import { RawClient } from '@undermoon/testkit';
import { beforeEach, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { RecordingLogger } from './control/control-fixture.ts';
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
