import { fileURLToPath } from 'node:url';

import { scaleCluster } from '@undermoon/admin';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { RawClient, startProgram } from '@undermoon/testkit';
import { expect, it } from 'vitest';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));

it('lists a stalled migration with its reason', { timeout: 180_000 }, async () => {
  await using cluster = await EmbeddedCluster.start({ spareProxies: 2 });
  const { brokerClient, name } = cluster;
  const members = await cluster.getMembers();
  const masters = (await brokerClient.cluster(name))?.nodes.filter(({ role }) => role === 'master');
  for (const { address } of masters ?? []) {
    await using server = await RawClient.connect(address);
    await server.command('EVAL', "for i = 1, 100 do redis.call('SET', i, i) end", '0');
  }
  for (const { redis } of cluster.proxies.filter((proxy) => !members.includes(proxy))) {
    for (const { address } of redis) {
      await using server = await RawClient.connect(address);
      await server.command('CONFIG', 'SET', 'maxmemory', '1');
    }
  }
  await scaleCluster({ ...cluster.adminOptions, cluster: name, shards: 4, detach: true });

  const list = async (): Promise<string> => {
    const args = ['cluster', 'migrations', name, '--broker', cluster.brokerUrl];
    return (await startProgram(CLI, args).ended).stdout;
  };
  await expect
    .poll(list, { timeout: 120_000 })
    .toMatch(/ \d+ % +stalled\n.*migration to \S+ was delayed: .*memory/s);
});
