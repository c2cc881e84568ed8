// Function libraries are copied to servers that join a cluster without any.
import { getReplyText } from '@undermoon/resp';
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { setCluster } from './fixture.ts';

const PASSWORD = 'secret of the clients';
const LIBRARY = "#!lua name=lib\nredis.register_function('first', function() return 'copied' end)";
const OTHER = "#!lua name=other\nredis.register_function('second', function() return 'own' end)";

let servers: RedisServer[] = [];
let proxies: ProxyServer[] = [];

beforeEach(async () => {
  servers = await Promise.all(Array.from({ length: 3 }, () => startRedis()));
  proxies = await Promise.all(
    Array.from({ length: 2 }, async () => {
      const proxy = createProxyServer({
        address: '127.0.0.1:0',
        password: PASSWORD,
        replicationCheckIntervalMs: 50,
      });
      await proxy.listen();
      return proxy;
    }),
  );
});

afterEach(async () => {
  for (const proxy of proxies) proxy.destroy();
  await Promise.all(servers.map((server) => server.stop()));
});

async function listLibraries(server: RedisServer | undefined): Promise<string> {
  await using client = await RawClient.connect(server?.address ?? '');
  const reply = await client.command('FUNCTION', 'LIST');
  return [...client.receivedBytes.toString().matchAll(/library_name\r\n\$\d+\r\n(\w+)/g)]
    .map(([, name]) => name)
    .concat(reply.type === 'error' ? ['error'] : [])
    .join();
}

async function load(server: RedisServer | undefined, library: string): Promise<void> {
  await using client = await RawClient.connect(server?.address ?? '');
  expect((await client.command('FUNCTION', 'LOAD', library)).type).toBe('bulk');
}

test('copies functions from another proxy to a new shard, even if its server starts late', async () => {
  const [first, second] = proxies;
  const [one, two] = servers;
  await load(one, LIBRARY);
  await setCluster(first!, [[one!.address, '0-16383']]);
  await two!.stop();
  await setCluster(second!, [[two!.address, '8192-16383']], {
    peers: [[first!.address, '0-8191']],
    roles: false,
  });
  servers[1] = await startRedis({ port: two!.port });
  await expect.poll(() => listLibraries(servers[1])).toBe('lib');
  expect(await listLibraries(one)).toBe('lib');
});

test('copies functions between local servers, but not to one that has its own', async () => {
  const [first] = proxies;
  const [one, two, three] = servers;
  await load(one, LIBRARY);
  await load(three, OTHER);
  await setCluster(first!, [[one!.address, '0-16383']]);
  await setCluster(
    first!,
    [
      [one!.address, '0-5000'],
      [two!.address, '5001-16383'],
    ],
    { epoch: 2 },
  );
  await expect.poll(() => listLibraries(two)).toBe('lib');
  // A library that is deleted later is not restored by new metadata.
  await using direct = await RawClient.connect(two!.address);
  await direct.command('FUNCTION', 'FLUSH');
  await setCluster(
    first!,
    [
      [one!.address, '0-6000'],
      [two!.address, '6001-9000'],
      [three!.address, '9001-16383'],
    ],
    { epoch: 3 },
  );
  expect(await listLibraries(one)).toBe('lib');
  expect(await listLibraries(two)).toBe('');
  expect(await listLibraries(three)).toBe('other');
});

test('tries again if a source did not reply, even if a later one has no functions', async () => {
  const [first, second] = proxies;
  const [one, two, three] = servers;
  await load(one, LIBRARY);
  await using busy = await RawClient.connect(one!.address);
  await using direct = await RawClient.connect(one!.address);
  await direct.command('CONFIG', 'SET', 'busy-reply-threshold', '1');
  const script = busy.command('EVAL', 'while true do end', '0');
  await expect.poll(() => direct.command('PING')).toMatchObject({ type: 'error' });
  await setCluster(second!, [[three!.address, '2-16383']]);
  const local = [one!, two!].map(({ address }, i) => [address, `${i}-${i}`] as const);
  await setCluster(first!, local, { peers: [[second!.address, '2-16383']], roles: false });
  // The other proxy is the last source.
  await using empty = await RawClient.connect(three!.address);
  await expect
    .poll(async () => getReplyText(await empty.command('INFO', 'commandstats')))
    .toContain('cmdstat_function|dump');
  await direct.command('SCRIPT', 'KILL');
  await script;
  await expect.poll(() => listLibraries(two)).toBe('lib');
});
