import { hash } from 'node:crypto';

import { createBroker } from '@undermoon/broker-core';
import { parseClusterName, parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { runCommand, type CommandEnd } from './in-process.ts';

it('sets, lists and deletes a user, and names the proxies that lack the change', async () => {
  await using broker = await createBroker({ address: '127.0.0.1:0' }).listen();
  const { client } = broker;
  // Nothing listens on these ports.
  for (const port of [1, 4]) {
    const [first, second] = [1, 2].map((offset) => parseNodeAddress(`127.0.0.1:${port + offset}`));
    await client.addProxy({
      proxyAddress: `127.0.0.1:${port}`,
      nodes: [first!, second!],
      host: `host-${port}`,
    });
  }
  await client.createCluster(parseClusterName('demo')!, { shards: 2 });
  const run = (line: string): Promise<CommandEnd> =>
    runCommand(['user', ...line.split(' '), '--broker', broker.address]);

  const refused = await run('set demo app on >s3cret');
  expect(refused.code).toBe(2);
  expect(refused.stderr).not.toContain('s3cret');

  const set = await run(
    'set demo app on +@all -@admin -client|no-touch --max-connections 5 --generate-password --json',
  );
  expect(set.stderr).toContain('not in force at proxy 127.0.0.1:4');
  expect(set.code).toBe(4);
  const { user, password } = JSON.parse(set.stdout) as {
    user: { rules: string };
    password: string;
  };
  expect(user.rules).toBe(
    `on #${hash('sha256', password)} resetchannels +@all -@admin -client|no-touch`,
  );

  expect((await run('list demo')).stdout).toMatch(
    /^app +on +1 +5 connections +resetchannels \+@all/m,
  );
  expect(await run('delete demo app')).toMatchObject({ code: 4, stdout: 'user app deleted\n' });
});
