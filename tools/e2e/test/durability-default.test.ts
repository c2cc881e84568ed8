import { planSettings } from '@undermoon/admin';
import { createBroker } from '@undermoon/broker-core';
import { createProxyServer } from '@undermoon/proxy-core';
import { startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';

/** Starts a broker, and two hosts with two servers each. No coordinator has told the proxies about their servers. */
async function startSite(args: readonly string[] = []) {
  const address = '127.0.0.1:0';
  const broker = await createBroker({ address }).listen();
  onTestFinished(() => broker.close({ drainTimeoutMs: 0 }));
  for (const host of ['a', 'b']) {
    const servers = await Promise.all([startRedis({ args }), startRedis({ args })]);
    const proxy = await createProxyServer({ address }).listen();
    onTestFinished(async () => {
      proxy.destroy();
      await Promise.all(servers.map((server) => server.stop()));
    });
    const nodes = servers.map((server) => server.address);
    await broker.client.addProxy({ host, proxyAddress: proxy.address, nodes });
  }
  return broker;
}

test('a cluster is replicated by default, and a reset gives replicated', async () => {
  const { client } = await startSite();
  const fetchDurability = async () => (await client.cluster('demo'))?.config.durability;
  for (const [options, durability] of [
    [{ shards: 1 }, 'replicated'],
    [{ shards: 1, replicas: 0 }, 'replicated'],
    [{ shards: 1, durability: 'async' }, 'async'],
    [{ nodeNumber: 4 }, 'replicated'],
  ] as const) {
    await client.createCluster('demo', options);
    expect(await fetchDurability()).toBe(durability);
    await client.deleteCluster('demo');
  }
  const misspelled = { shards: 1, durabilty: 'replicated_strict' };
  await expect(client.createCluster('demo', misspelled)).rejects.toThrow('mean "durability"');
  // @ts-expect-error -- JavaScript allows a third argument.
  await expect(client.createCluster('demo', { shards: 1 }, {})).rejects.toThrow('one options');

  await client.createCluster('demo', { nodeNumber: 4, durability: 'async' });
  await client.changeShape('demo', { layout: 'shards' });
  expect(await fetchDurability()).toBe('async');
  const { config } = (await client.cluster('demo'))!;
  expect(planSettings(config, { durability: null }).changes).toMatchObject([{ to: 'replicated' }]);
});

test('no request makes a server without a replication ID wait for replicas', async () => {
  // Only Kvrocks lacks it. Here, INFO is a command that accepts the name of a section, and returns just that.
  const args = ['--rename-command', 'INFO', 'other', '--rename-command', 'ECHO', 'INFO'];
  const { client } = await startSite(args);
  const error = {
    code: 'DURABILITY_UNSUPPORTED',
    field: 'durability',
    explanation: expect.stringMatching(/replication ID.*"durability" to "async"/) as string,
  };
  const preview = client.previewChange({ kind: 'createCluster', name: 'demo', shards: 1 });
  await expect(preview).rejects.toMatchObject(error);
  await expect(client.createCluster('demo', { shards: 1 })).rejects.toMatchObject(error);

  // Only a request that may come from the tools of undermoon 0.6 falls back.
  await client.createCluster('demo', { nodeNumber: 4 });
  expect((await client.cluster('demo'))?.config.durability).toBe('async');
  await client.deleteCluster('demo');

  await client.createCluster('demo', { shards: 1, replicas: 0 });
  await expect(client.changeShape('demo', { replicas: 1 })).rejects.toMatchObject(error);
  await client.changeClusterConfig('demo', { durability: 'async' });
  await client.changeShape('demo', { replicas: 1 });
  const raise = client.changeClusterConfig('demo', { durability: 'replicated' });
  await expect(raise).rejects.toMatchObject(error);
});

test('a cluster with search indexes keeps its one shard', async () => {
  // The two numbers of TIME stand in for the names of indexes.
  const { client } = await startSite(['--rename-command', 'TIME', 'FT._LIST']);
  await client.createCluster('demo', { shards: 1, replicas: 0 });
  await expect(client.changeShape('demo', { shards: 2 })).rejects.toMatchObject({
    code: 'MIGRATION_UNSUPPORTED',
    explanation: expect.stringMatching(/indexes \d+, \d+\. .*FT\.DROPINDEX/) as string,
  });
  await expect(client.changeShape('demo', { replicas: 1 })).resolves.toBeUndefined();
});
