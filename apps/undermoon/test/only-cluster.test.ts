import { createBroker } from '@undermoon/broker-core';
import { parseClusterName, parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { runCommand } from './in-process.ts';

it('uses the only cluster, but never in place of a name or for a destructive command', async () => {
  await using broker = await createBroker({ address: '127.0.0.1:0' }).listen();
  const { client } = broker;
  // Nothing listens on these ports.
  for (const port of [1, 4, 7, 10]) {
    const nodes = [1, 2].map((offset) => parseNodeAddress(`127.0.0.1:${port + offset}`)!);
    await client.addProxy({ proxyAddress: `127.0.0.1:${port}`, nodes, host: `host-${port}` });
  }
  const run = async (line: string, code = 0): Promise<string> => {
    const end = await runCommand(['--broker', broker.address, ...line.split(' ')]);
    expect(end.code, `${line}: ${end.stderr}`).toBe(code);
    return end.stdout + end.stderr;
  };
  expect(await run('cluster info', 1)).toContain('no clusters yet');

  await client.createCluster(parseClusterName('demo')!, { shards: 2 });
  expect(await run('cluster info')).toMatch(/^demo: /);
  await run('cluster config set durability replicated_strict', 4);
  expect(await run('cluster config get durability')).toMatch(/durability +replicated_strict/);
  await run('user set app on +@all -@admin', 4);
  expect(await run('user get app')).toContain('+@all -@admin');
  expect(await run('import a.rdb redis://127.0.0.1:1', 2)).toContain('files and running servers');

  for (const line of [
    'user set prod app off',
    'user delete prod app',
    'cluster config unset prod durability',
  ])
    expect(await run(line, 1)).toContain('cluster prod not found');
  expect(await run('user delete demo', 2)).toContain('requires <user>');
  expect(await run('user set demo off resetpass', 2)).toContain('requires <user>');
  // The two spaces pass an empty name.
  expect(await run('import  a.rdb', 2)).toContain('must be a cluster name');
  expect(await run('upgrade --run true', 2)).toContain('requires <cluster>');
  expect(await run('backup init prod', 2)).toContain('requires <location>');
  for (const line of ['cluster delete', 'cluster convert', 'backup restore ./archive'])
    expect(await run(`${line} --yes`, 2)).toContain('requires <name>');
  expect(await run('import a.rdb --on-conflict replace', 2)).toContain('name the cluster');

  await client.createCluster(parseClusterName('other')!, { shards: 2 });
  expect(await run('user delete app', 2)).toContain('name one: demo, other');
});
