import { createServer } from 'node:net';

import { createBroker } from '@undermoon/broker-core';
import { parseClusterName, parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { freePort, listenAsProxy } from '@undermoon/testkit';
import { afterAll, expect, it } from 'vitest';

import { runCommand, type CommandEnd } from './in-process.ts';

const broker = await createBroker({ address: '127.0.0.1:0' }).listen();
const { client } = broker;

afterAll(() => broker.close());

const UNREACHABLE_WARNING =
  'the proxy is unreachable; coordinators will report it as failed unless it starts soon\n';

// None of these proxies runs.
const run = (...argv: string[]): Promise<CommandEnd> =>
  runCommand([...argv, ...(argv[1] === 'add' ? ['--skip-check'] : []), '--broker', broker.url]);
const formatRedisAddresses = (n: number): string => `127.1.0.${n}:7001,127.1.0.${n}:7002`;
const add = (n: number, ...flags: string[]): Promise<CommandEnd> =>
  run('proxy', 'add', `127.1.0.${n}:6001`, '--redis', formatRedisAddresses(n), ...flags);

function address(text: string): NodeAddress {
  const parsed = parseNodeAddress(text);
  if (parsed === null) throw new Error(`not an address: ${text}`);
  return parsed;
}

// These tests run in order: later ones rely on the cluster that the first one creates.
it('adds proxies that are then listed and used', { timeout: 60_000 }, async () => {
  expect((await run('proxy', 'list')).stdout).toBe(
    'no proxies yet: undermoon proxy add HOST:PORT --redis HOST:PORT,HOST:PORT\n',
  );
  expect(await add(1)).toMatchObject({
    code: 0,
    stderr: '',
    stdout:
      'proxy 127.1.0.1:6001 added: Redis servers 127.1.0.1:7001 127.1.0.1:7002, host 127.1.0.1\n' +
      UNREACHABLE_WARNING,
  });
  const labels = ['--zone', 'z', '--weight', '50', '--replica-address', '127.1.0.2:6101'];
  const second = await add(2, '--host', 'rack', ...labels, '--json');
  expect(JSON.parse(second.stdout)).toEqual({
    added: '127.1.0.2:6001',
    redis: ['127.1.0.2:7001', '127.1.0.2:7002'],
    host: 'rack',
    wasKnown: false,
    wasFailed: false,
    isReachable: false,
  });
  await client.createCluster(parseClusterName('demo')!, { shards: 2 });
  await add(10);
  const list = await run('proxy', 'list');
  expect(list.stdout).toBe(
    [
      'PROXY            HOST        ZONE  WEIGHT  CLUSTER  STATE  REDIS',
      '127.1.0.1:6001   127.1.0.1   -     100     demo     ok     127.1.0.1:7001 127.1.0.1:7002',
      '127.1.0.2:6001   rack        z     50      demo     ok     127.1.0.2:7001 127.1.0.2:7002',
      '127.1.0.10:6001  127.1.0.10  -     100     (spare)  ok     127.1.0.10:7001 127.1.0.10:7002',
      '',
    ].join('\n'),
  );
  const { proxies } = JSON.parse((await run('proxy', 'list', '--json')).stdout) as {
    proxies: unknown[];
  };
  expect(proxies[1]).toEqual({
    address: '127.1.0.2:6001',
    replicaAddress: '127.1.0.2:6101',
    redis: ['127.1.0.2:7001', '127.1.0.2:7002'],
    freeServers: [],
    host: 'rack',
    zone: 'z',
    weight: 50,
    index: 0,
    cluster: 'demo',
    state: 'ok',
  });
});

it('updates the labels of a registered proxy and keeps omitted ones', async () => {
  const changed = await run('proxy', 'add', '127.1.0.2:6001', '--weight', '70');
  expect(changed).toMatchObject({
    code: 0,
    stdout: `proxy 127.1.0.2:6001 is already registered, with the Redis servers 127.1.0.2:7001 127.1.0.2:7002\n${UNREACHABLE_WARNING}`,
  });
  expect((await client.store()).proxies.get(address('127.1.0.2:6001'))).toMatchObject({
    zone: 'z',
    weight: 70,
    host: 'rack',
    replicaAddress: '127.1.0.2:6101',
  });
});

it('changes nothing if the proxy belongs to another cluster', async () => {
  const before = await client.store();
  const { code, stderr } = await add(2, '--weight', '80', '--cluster', 'other');
  expect([code, stderr]).toEqual([1, expect.stringContaining('belongs to cluster demo')]);
  expect((await client.store()).proxies).toEqual(before.proxies);
});

it(
  'forces a blocked failover and re-enables the proxy',
  {
    timeout: 240_000,
  },
  async () => {
    const failover = ['proxy', 'failover', '127.1.0.1:6001'];
    const blockedMessage =
      "undermoon: the broker rejected the request: FAILOVER_BLOCKED: the replica's proxy 127.1.0.2:6001 is unreachable, rejects the broker's login or has no roles yet; " +
      '"undermoon proxy failover 127.1.0.1:6001 --force" would lose all data of 127.1.0.1:7001 if 127.1.0.2:7001 comes back empty\n';
    const blocked = await run(...failover, '--yes');
    expect([blocked.code, blocked.stderr]).toEqual([1, expect.stringContaining(blockedMessage)]);
    expect(await run(...failover, '--node', '127.1.0.1:7002')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('it is a replica. Its master is 127.1.0.2:7002') as unknown,
    });
    // Without a terminal, --force cannot be confirmed.
    expect(await run(...failover, '--force')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('can be all of the data') as unknown,
    });
    expect((await client.store()).failedProxies.size).toBe(0);
    // The spare replaces the first proxy.
    expect(await run(...failover, '--force', '--yes')).toMatchObject({
      // No proxy is running that could apply it.
      code: 4,
      stdout: expect.stringContaining('Proxy 127.1.0.1:6001 is out of service.') as unknown,
    });
    expect((await run('proxy', 'list')).stdout).toMatch(
      /127\.1\.0\.1:6001 .* \(spare of demo\) +failed /,
    );
    const back = await run('proxy', 'add', '127.1.0.1:6001');
    expect(back.stdout).toBe(
      'proxy 127.1.0.1:6001 is no longer marked as failed and is available as a spare\n' +
        UNREACHABLE_WARNING,
    );
    expect(await client.failedProxies()).toEqual([]);
    // Remove the last spare, so that the next failed proxy stays in its cluster.
    await client.removeProxy(address('127.1.0.1:6001'));
    expect((await run('proxy', 'failover', '127.1.0.2:6001', '--force', '--yes')).code).toBe(4);
    const member = await run('proxy', 'add', '127.1.0.2:6001');
    expect(member.stdout).toBe(
      'proxy 127.1.0.2:6001 is no longer marked as failed and is still in cluster demo\n' +
        UNREACHABLE_WARNING,
    );
  },
);

it(
  'removes a spare proxy and prints the command to add it again',
  { timeout: 60_000 },
  async () => {
    const flags = [
      '--host',
      'h 3',
      '--zone',
      'z3',
      '--weight',
      '7',
      '--replica-address',
      '127.1.0.3:6101',
    ];
    await add(3, ...flags);
    const removed = await run('proxy', 'remove', '127.1.0.3:6001');
    expect(removed).toMatchObject({ code: 0, stderr: '' });
    expect(removed.stdout).toBe(
      'proxy 127.1.0.3:6001 removed. To add it again, run: undermoon proxy add 127.1.0.3:6001 --redis 127.1.0.3:7001,127.1.0.3:7002 ' +
        "--host 'h 3' --zone z3 --weight 7 --replica-address 127.1.0.3:6101\n",
    );
    await add(3);
    const json = await run('proxy', 'remove', '127.1.0.3:6001', '--json');
    expect(json.stdout).toBe('{"removed":"127.1.0.3:6001"}\n');
    expect(await client.proxyAddresses()).not.toContain('127.1.0.3:6001');
  },
);

it.each([
  [['remove', '127.1.0.2:6001'], 1, 'proxy 127.1.0.2:6001 is in use by cluster demo. '],
  [
    ['remove', '10.9.9.9:6001'],
    1,
    'the broker rejected the request: PROXY_NOT_FOUND: proxy not found. ',
  ],
  [['remove', 'nowhere'], 2, 'address: expected host:port, got "nowhere"\n'],
  [['add', '10.9.9.9:6001'], 2, '--redis: required, because proxy 10.9.9.9:6001 is not registered'],
  [['add', '10.9.9.9:6001', '--redis', 'a:1,a:1'], 2, '--redis: expected 1 to 64 different '],
  [['add', '10.9.9.9:6001', '--redis', 'a:1,b'], 2, '--redis: expected 1 to 64 different '],
  [['add', '10.9.9.9:6001', '--weight', '0'], 2, '--weight: expected an integer from 1 to 1000'],
  [['add', '10.9.9.9:6001', '--replica-address', 'x'], 2, '--replica-address: expected host:port'],
  [
    ['add', '10.9.9.9:6001', '--redis', '10.9.9.9:7001,127.1.0.2:7001'],
    1,
    'Redis server 127.1.0.2:7001 already belongs to proxy 127.1.0.2:6001\n',
  ],
  [
    ['add', '127.1.0.2:6001', '--redis', 'a:1,a:2', '--host', 'x'],
    1,
    'proxy 127.1.0.2:6001 is already registered on host rack. ',
  ],
  [['add', '127.1.0.2:6001', '--redis', 'a:1,a:2'], 1, 'nodes: 127.1.0.2:7001'],
  [
    ['add', '10.9.9.9:6001', '--redis', 'a:1,a:2', '--replica-address', '127.1.0.2:6101'],
    1,
    'the broker rejected the request: INVALID_PROXY_ADDRESS: ',
  ],
] as const)('rejects proxy %j with exit code %d', async (argv, code, text) => {
  const end = await run('proxy', ...argv);
  expect(end).toMatchObject({ code, stdout: '' });
  expect(end.stderr.slice('undermoon: '.length, 'undermoon: '.length + text.length)).toBe(text);
});

it('prints no warning for a reachable proxy', async () => {
  // Any reply counts as reachable, even an error.
  const server = createServer((socket) => socket.on('data', () => socket.write('-ERR no\r\n')));
  const at = await listenAsProxy(server);
  const added = await run('proxy', 'add', at, '--redis', 'a:1,a:2');
  server.close();
  expect(added.stdout).toBe(`proxy ${at} added: Redis servers a:1 a:2, host 127.0.0.1\n`);
});

it('does not register a proxy that the broker cannot reach', async () => {
  const at = '127.1.0.99:6001';
  const end = await runCommand(['proxy', 'add', at, '--redis', 'b:1', '--broker', broker.url]);
  expect(end.code).toBe(1);
  expect(end.stderr).toMatch(/\* broker .* cannot reach .*16001[^]*--skip-check/);
  expect(await client.proxyAddresses()).not.toContain(at);
});

it('reports an unreachable broker', async () => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const end = await runCommand(['proxy', 'list', '--broker', url]);
  expect(end).toMatchObject({ code: 1, stdout: '' });
  expect(end.stderr).toContain(`cannot reach the broker at ${url} (from --broker). `);
});
