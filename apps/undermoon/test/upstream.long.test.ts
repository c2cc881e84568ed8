// The commands that work with a proxy in upstream mode, which has no broker.
import { fileURLToPath } from 'node:url';

import { freeClusterPort, freePort, RawClient, startProgram, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';

import { Sandbox } from './running-up.ts';

const PROXY = fileURLToPath(new URL('../../undermoon-proxy/src/cli.ts', import.meta.url));

test('shows the keys, slow commands and traffic of an upstream proxy', async () => {
  await using redis = await startRedis({ args: ['--slowlog-log-slower-than', '0'] });
  const address = `127.0.0.1:${await freePort()}`;
  const env = { UNDERMOON_PASSWORD: 'secret' };
  const flags = `--address ${address} --upstream redis://${redis.address}/2 --thread-number 2`;
  const proxy = startProgram(PROXY, flags.split(' '), { env });
  onTestFinished(() => proxy.kill('SIGKILL'));
  const sandbox = new Sandbox(await freeClusterPort());
  onTestFinished(() => sandbox.dispose());
  await expect
    .poll(() => RawClient.connect(address).then((each) => each.close()), { timeout: 60_000 })
    .toBeUndefined();
  await using client = await RawClient.connect(address);
  await client.command('AUTH', 'secret');
  await client.command('SELECT', '2');
  const run = async (line: string, variables: Record<string, string> = env): Promise<string> => {
    await client.command('SET', 'canary', '1');
    // Hot keys cover the last ten seconds, and the command may take longer than that to start.
    const traffic = setInterval(() => void client.command('SET', 'canary', '1'), 200);
    const end = await sandbox
      .run([...line.split(' '), '--proxy', address], variables)
      .finally(() => clearInterval(traffic));
    await client.command('PING');
    return `${end.code} ${end.stdout}${end.stderr}`;
  };

  expect(await run('slowlog --count 100')).toMatch(/^0 .*SET canary 1/s);
  expect(await run('hotkeys')).toMatch(new RegExp(`^0 .*"canary".*${redis.address}`, 's'));
  expect(await run('bigkeys')).toMatch(/^0 .*"canary" +2 +string/s);
  expect(await run('top --count 1')).toMatch(/^0 .*upstream: 1 shard, 1 key,.* ops\/s/s);
  expect(await run('top --count 1', {})).toMatch(/^1 .*NOAUTH.*UNDERMOON_PASSWORD/s);
  expect(await run('hotkeys demo')).toMatch(/^2 .*cannot be combined/s);
}, 120_000);
