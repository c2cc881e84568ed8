import { hash } from 'node:crypto';
import { fileURLToPath } from 'node:url';

import { createBrokerClient } from '@undermoon/broker-api/client';
import { parseClusterName, parseNodeAddress } from '@undermoon/cluster-meta';
import { startProgram, type ProgramEnd } from '@undermoon/testkit';
import { expect, it } from 'vitest';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));
const BROKER = fileURLToPath(new URL('../../undermoon-broker/src/cli.ts', import.meta.url));

it(
  'sets, lists and deletes a user, and names the proxies that lack the change',
  { timeout: 120_000 },
  async () => {
    await using program = startProgram(BROKER, [
      '--address',
      '127.0.0.1:0',
      '--storage-type',
      'memory',
    ]);
    const broker = /127\.0\.0\.1:\d+/.exec(await program.firstLine)?.[0] ?? '';
    const client = createBrokerClient({ brokers: [broker] });
    // Nothing listens on these ports.
    for (const port of [1, 4]) {
      const [first, second] = [1, 2].map((offset) =>
        parseNodeAddress(`127.0.0.1:${port + offset}`),
      );
      await client.addProxy({
        proxyAddress: `127.0.0.1:${port}`,
        nodes: [first!, second!],
        host: `host-${port}`,
      });
    }
    await client.createCluster(parseClusterName('demo')!, 4);
    await client.close();
    const run = (line: string): Promise<ProgramEnd> =>
      startProgram(CLI, ['user', ...line.split(' '), '--broker', broker]).ended;

    const refused = await run('set demo app on >s3cret');
    expect(refused.code).toBe(2);
    expect(refused.stderr).not.toContain('s3cret');

    const set = await run(
      'set demo app on +@all -@admin -client|no-touch --max-connections 5 --generate-password --json',
    );
    expect(set.stderr).toContain('not in force at proxy 127.0.0.1:4');
    expect(set.code).toBe(0);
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
    expect(await run('delete demo app')).toMatchObject({ code: 0, stdout: 'user app deleted\n' });
  },
);
