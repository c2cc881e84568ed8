import { get } from 'node:http';
import { fileURLToPath } from 'node:url';

import {
  freePort,
  RawClient,
  startProgram,
  startRedis,
  startRedisCluster,
  until,
  type RunningProgram,
} from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));
const FREE_PORTS = ['--address=127.0.0.1:0', '--console', '--console-address=127.0.0.1:0'];
const TOKEN = 'a-token-of-enough-length';
const LOGIN = { authorization: `Bearer ${TOKEN}` };
const WAIT = { timeoutMs: 30_000, intervalMs: 100 };

const fetchText = async (url: string) => (await fetch(url, { headers: LOGIN })).text();

/** Unlike `fetch`, this can set `Host`. */
function fetchStatus(url: string, headers = {}): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    get(url, { headers, agent: false }, (response) => resolve(response.resume().statusCode)).on(
      'error',
      reject,
    );
  });
}

async function readAddresses(program: RunningProgram) {
  await program.firstLine;
  await until('the console is printed', () => program.stdout.endsWith('/\n\n'), WAIT);
  const [, address = '', url] =
    /redis-cli -u redis:\/\/(\S+).*\s+Console: +(\S+)/.exec(program.stdout) ?? [];
  return { address, api: `${url}api/upstream` };
}

it.each([
  [['a:1', 'b:1'], {}, 'upstream is given twice'],
  [[], {}, 'requires an upstream'],
  [['a:1', '--console-address=0.0.0.0:0'], {}, 'without a token'],
  [['a:1'], { UNDERMOON_PASSWORD: 'secret' }, 'requires a token'],
  [['a:1'], { UNDERMOON_CONSOLE_TOKEN: 'short' }, 'at least 16'],
])('rejects %j with %j', async (argv, env, message) => {
  await using program = startProgram(CLI, ['--console', ...argv], { env });
  expect((await program.ended).code).toBe(2);
  expect(program.stderr).toContain(message);
});

it('says why it cannot use each server of a list', async () => {
  await using redis = await startRedis({ requirepass: 'secret' });
  await using program = startProgram(CLI, [
    `${redis.address},127.0.0.1:${await freePort()}`,
    ...FREE_PORTS,
  ]);
  expect((await program.ended).code).toBe(1);
  expect(program.stderr).toMatch(/authentication required.*Check that the server is running/s);
});

it('shows the keys of all threads and the slow log of a Redis Cluster, only with the token', async () => {
  await using cluster = await startRedisCluster();
  const env = { UNDERMOON_PASSWORD: 'secret', UNDERMOON_CONSOLE_TOKEN: TOKEN };
  await using program = startProgram(
    CLI,
    [cluster.nodes[0].address, ...FREE_PORTS, '--thread-number=2'],
    { env },
  );
  const { address, api } = await readAddresses(program);
  for (const path of ['', '/history', '/keys', '/slowlog']) {
    expect(await fetchStatus(api + path)).toBe(401);
    expect(await fetchStatus(api + path, { authorization: 'Bearer secret' })).toBe(401);
    expect(await fetchStatus(api + path, LOGIN)).toBe(200);
  }
  const clients = await Promise.all(Array.from({ length: 8 }, () => RawClient.connect(address)));
  for (const client of clients) {
    onTestFinished(() => client.close());
    await client.command('AUTH', 'secret');
  }
  await until(
    'the key of every client is hot',
    async () => {
      await Promise.all(
        clients.flatMap((client, i) =>
          Array.from({ length: 20 }, () => client.command('GET', `hot:${i}`)),
        ),
      );
      const keys = await fetchText(`${api}/keys`);
      return clients.every((_, i) => keys.includes(`"hot:${i}"`));
    },
    WAIT,
  );

  const direct = await RawClient.connect(cluster.nodes[0].address);
  await direct.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  await direct.command('SET', 'direct', 'private');
  await direct.close();
  await until(
    'the command is listed without its value',
    async () => (await fetchText(`${api}/slowlog`)).includes('["SET","direct","(redacted)"]'),
    WAIT,
  );
  program.kill('SIGTERM');
  const { code, stdout, stderr } = await program.ended;
  expect(code).toBe(0);
  expect(stdout + stderr).not.toContain(TOKEN);
});

it('hides key names without a token once ACL SETUSER has set a password', async () => {
  await using redis = await startRedis();
  await using program = startProgram(CLI, [redis.address, ...FREE_PORTS]);
  const { address, api } = await readAddresses(program);
  const urls = [`${api}/keys`, `${api}/slowlog`];
  for (const url of urls) expect(await fetchStatus(url)).toBe(200);
  await using client = await RawClient.connect(address);
  await client.command('ACL', 'SETUSER', 'default', '>secret');
  for (const url of urls) {
    await until(
      `${url} is refused`,
      async () => (await fetchText(url)).includes('Key names are hidden'),
      WAIT,
    );
  }
});

it('reports the outage of a master behind Sentinel, and rejects DNS rebinding', async () => {
  await using redis = await startRedis();
  await using sentinel = await startRedis({
    sentinel: [`sentinel monitor main 127.0.0.1 ${redis.port} 2`],
  });
  await using program = startProgram(CLI, [
    `redis://${sentinel.address}`,
    '--upstream-sentinel-name=main',
    ...FREE_PORTS,
  ]);
  const { api } = await readAddresses(program);
  expect(await fetchStatus(`${api}/keys`, { host: 'attacker.example' })).toBe(403);
  expect(await fetchStatus(`${api}/keys`)).toBe(200);
  expect(JSON.parse(await fetchText(api))).toMatchObject({
    hasTraffic: false,
    clientCount: 0,
    servers: [{ address: redis.address, isUp: true }],
  });
  await redis.kill('SIGKILL');
  await until(
    'the master is down',
    async () => (await fetchText(api)).includes('"isUp":false'),
    WAIT,
  );
});
