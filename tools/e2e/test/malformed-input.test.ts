import { type RespValue, getReplyText } from '@undermoon/resp';
import { RawClient, type RedisServer, startRedis, within } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { requestBroker, brokerEpoch, brokerMetadata } from '../src/broker-http.ts';
import { queryNode, queryText, proxyEpoch } from '../src/query-node.ts';
import { isAlive } from '../src/process-list.ts';
import { startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const running = useCluster(() => startIdleCluster({ spareProxies: 0 }));

let redis: RedisServer;
beforeAll(async () => {
  redis = await startRedis();
});
afterAll(() => redis.stop());

function proxy(): string {
  return running().proxies[0]?.address ?? '';
}

/** Sends `bytes` and returns everything received until the server closes the connection. */
async function untilClosed(address: string, bytes: string | Uint8Array): Promise<string> {
  await using client = await RawClient.connect(address);
  // The server may reset the connection before it has read all of a long input.
  client.send(bytes).catch(() => undefined);
  await within(`${address} closes the connection`, client.closed, 30_000);
  return client.receivedBytes.toString('latin1');
}

/** Fetches the proxy state that malformed input must not change. */
async function fetchMetadata(address: string): Promise<unknown> {
  return {
    epoch: await proxyEpoch(address),
    nodes: await queryText(address, 'CLUSTER', 'NODES'),
    info: stripVolatileFields(await queryNode(address, 'UMCTL', 'INFO')),
    roles: (await queryNode(address, 'UMCTL', 'INFOREPL')).type,
  };
}

/** The samples of a server that change in an idle cluster: times, and what pings and commit markers advance. */
const VOLATILE_FIELD = /^(?:down_for_ms|sampled_ago_ms|offset|history|marker|keys|aof_incomplete):/;

function stripVolatileFields(value: RespValue): unknown[] {
  if ('items' in value) return value.items.flatMap(stripVolatileFields);
  const text = String(getReplyText(value));
  return VOLATILE_FIELD.test(text) ? [] : [text];
}

function expectAllAlive(): void {
  expect(running().processes.filter(({ pid }) => !isAlive(pid))).toEqual([]);
}

const PING = '*1\r\n$4\r\nPING\r\n';

describe('malformed RESP', () => {
  // Send the same bytes to a real Redis server. The replies, the error and the disconnect must match.
  it.each([
    ['a bulk length that is no number', '*1\r\n$abc\r\n'],
    ['a bulk length below zero', '*2\r\n$3\r\nGET\r\n$-1\r\n'],
    ['a bulk length over the limit', '*2\r\n$3\r\nGET\r\n$536870913\r\n'],
    ['a bulk length that does not fit a number', '*1\r\n$99999999999999999999\r\n'],
    ['an array length that is no number', '*x\r\n'],
    ['an array length that does not fit a number', '*99999999999999999999\r\n'],
    ['an array in place of a bulk string', '*1\r\n*1\r\n$4\r\nPING\r\n'],
    ['an integer in place of a bulk string', '*1\r\n:1\r\n'],
    ['an inline command with open quotes', 'SET a "b\r\n'],
    ['an inline command without an end', 'x'.repeat(70_000)],
  ])('%s: replies like Redis', async (_, bytes) => {
    const before = await fetchMetadata(proxy());
    const expected = await untilClosed(redis.address, `${PING}${bytes}`);
    expect(expected).toMatch(/^\+PONG\r\n-ERR Protocol error: /);
    expect(await untilClosed(proxy(), `${PING}${bytes}`)).toBe(expected);
    expect(await fetchMetadata(proxy())).toEqual(before);
    expectAllAlive();
  });

  it('rejects an unterminated length as soon as it overflows', async () => {
    const response = await untilClosed(proxy(), `${PING}*1\r\n$${'1'.repeat(1000)}`);
    expect(response).toBe('+PONG\r\n-ERR Protocol error: invalid bulk length\r\n');
  });

  it('does not allocate memory for a huge array length', async () => {
    const before = await residentBytes();
    const responses = await Promise.all(
      Array.from({ length: 20 }, () => untilClosed(proxy(), '*1000000000\r\n$3\r\nGET\r\n')),
    );
    expect(new Set(responses)).toEqual(
      new Set(['-ERR Protocol error: invalid multibulk length\r\n']),
    );
    expect((await residentBytes()) - before).toBeLessThan(64 * 1024 * 1024);
  });

  it('does not allocate memory for a bulk string that never arrives', async () => {
    const before = await residentBytes();
    const clients = await Promise.all(
      Array.from({ length: 20 }, async () => {
        const client = await RawClient.connect(proxy());
        await client.send('*3\r\n$3\r\nSET\r\n$1\r\na\r\n$536870912\r\nonly this');
        return client;
      }),
    );
    expect(await queryText(proxy(), 'PING')).toBe('PONG');
    expect((await residentBytes()) - before).toBeLessThan(64 * 1024 * 1024);
    await Promise.all(clients.map((client) => client.close()));
  });

  it('survives random bytes', async () => {
    const before = await fetchMetadata(proxy());
    for (let round = 0; round < 20; round += 1) {
      const bytes = Buffer.from(
        Array.from(
          { length: 500 },
          (_, index) => (index * 97 + round * 31 + (index % 7) * 13) & 255,
        ),
      );
      await using client = await RawClient.connect(proxy());
      await client.send(bytes).catch(() => undefined);
      client.end();
      await within('the proxy closes the connection', client.closed, 30_000);
    }
    expect(await fetchMetadata(proxy())).toEqual(before);
    expectAllAlive();
  });
});

async function residentBytes(): Promise<number> {
  const text = await queryText(proxy(), 'INFO', 'undermoon');
  return Number(/proxy_memory_rss:(\d+)/.exec(text)?.[1] ?? Number.NaN);
}

describe('malformed UMCTL', () => {
  const node = '127.0.0.1:27390';
  it.each([
    ['version', ['v1', '99', 'NOFLAG', 'demo'], 'InvalidVersion'],
    ['version', [], 'version'],
    ['epoch', ['v2', 'x', 'NOFLAG', 'demo'], 'epoch'],
    ['epoch', ['v2', '-1', 'NOFLAG', 'demo'], 'epoch'],
    ['epoch', ['v2', '9007199254740993', 'FORCE', 'demo'], 'epoch'],
    ['epoch', ['v2'], 'epoch'],
    ['flags', ['v2', '99'], 'flags'],
    ['cluster name', ['v2', '99', 'FORCE'], 'cluster name'],
    ['cluster name', ['v2', '99', 'FORCE', 'x'.repeat(32)], 'cluster name'],
    ['cluster name', ['v2', '99', 'FORCE', 'a b'], 'cluster name'],
    ['address', ['v2', '99', 'FORCE', 'demo', 'nowhere', '1', '0-1'], 'address'],
    ['address', ['v2', '99', 'FORCE', 'demo', '127.0.0.1:99999', '1', '0-1'], 'address'],
    ['range count', ['v2', '99', 'FORCE', 'demo', node, 'x'], 'count'],
    ['range count', ['v2', '99', 'FORCE', 'demo', node, '2', '0-1'], 'count'],
    ['range', ['v2', '99', 'FORCE', 'demo', node, '1', '0'], 'range'],
    ['range', ['v2', '99', 'FORCE', 'demo', node, '1', 'a-b'], 'range'],
    ['range', ['v2', '99', 'FORCE', 'demo', node, '1', '0-16384'], 'range'],
    ['migration', ['v2', '99', 'FORCE', 'demo', node, 'MIGRATING', '1', '0-1'], 'epoch'],
    ['peer', ['v2', '99', 'FORCE', 'demo', node, '1', '0-1', 'PEER', 'x', '1', '2-3'], 'peer'],
    ['payload', ['v2', '99', 'FORCE,COMPRESS'], 'payload'],
    ['payload', ['v2', '99', 'FORCE,COMPRESS', 'not base64!'], 'payload'],
    ['payload', ['v2', '99', 'FORCE,COMPRESS', 'bm90IGd6aXA='], 'payload'],
  ])('rejects SETCLUSTER with an invalid %s and names the field', async (_, args, name) => {
    expect(await sendRejected('UMCTL', 'SETCLUSTER', ...args)).toContain(name);
  });

  it.each([
    ['epoch', ['x', 'NOFLAG'], 'epoch'],
    ['epoch', [], 'epoch'],
    ['flags', ['99'], 'flags'],
    ['role', ['99', 'FORCE', 'king', 'demo', node, '0'], 'role'],
    ['cluster name', ['99', 'FORCE', 'master', 'a b', node, '0'], 'cluster'],
    ['address', ['99', 'FORCE', 'master', 'demo', 'nowhere', '0'], 'node'],
    ['peer count', ['99', 'FORCE', 'master', 'demo', node, 'x'], 'count'],
    ['peer count', ['99', 'FORCE', 'master', 'demo', node, '1', node], 'count'],
    ['peer', ['99', 'FORCE', 'replica', 'demo', node, '1', 'x', node], 'peer'],
  ])('rejects SETREPL with an invalid %s and names the field', async (_, args, name) => {
    expect(await sendRejected('UMCTL', 'SETREPL', ...args)).toContain(name);
  });

  it('rejects metadata for another host or with an old epoch', async () => {
    const setCluster = ['UMCTL', 'SETCLUSTER', 'v2'];
    const other = ['10.9.9.9:6379', '1', '0-16383'];
    expect(await sendRejected(...setCluster, '99', 'FORCE', 'demo', ...other)).toBe(
      'ERR_NOT_MY_META',
    );
    expect(await sendRejected(...setCluster, '1', 'NOFLAG', 'demo')).toBe('OLD_EPOCH');
    expect(await sendRejected('UMCTL', 'SETREPL', '1', 'NOFLAG')).toBe('OLD_EPOCH');
  });

  /** Sends a command, checks that it changes nothing, and returns its error reply. */
  async function sendRejected(...args: readonly string[]): Promise<string> {
    const before = await fetchMetadata(proxy());
    const reply = await queryNode(proxy(), ...args);
    expect(await fetchMetadata(proxy())).toEqual(before);
    expectAllAlive();
    return reply.type === 'error' ? reply.value : `no error but ${reply.type}`;
  }
});

describe('malformed HTTP', () => {
  const address = '127.0.0.1:27397';
  const nodes = ['127.0.0.1:27398', '127.0.0.1:27399'];
  const good = { proxy_address: address, nodes, host: 'host-9' };
  const config = '/clusters/config/demo';
  it.each([
    ['POST', '/proxies/meta', { ...good, proxy_address: undefined }, 'proxy_address'],
    ['POST', '/proxies/meta', { ...good, proxy_address: 5 }, 'proxy_address'],
    ['POST', '/proxies/meta', { ...good, proxy_address: 'nowhere' }, 'proxy_address'],
    ['POST', '/proxies/meta', { ...good, nodes: undefined }, 'nodes'],
    ['POST', '/proxies/meta', { ...good, nodes: nodes[0] }, 'nodes'],
    ['POST', '/proxies/meta', { ...good, nodes: [] }, 'nodes'],
    ['POST', '/proxies/meta', { ...good, nodes: [...nodes, nodes[0]] }, 'nodes'],
    ['POST', '/proxies/meta', { ...good, nodes: [nodes[0], 'x'] }, 'nodes[1]'],
    ['POST', '/proxies/meta', { ...good, nodes: [nodes[0], nodes[0]] }, 'nodes[1]'],
    ['POST', '/proxies/meta', { ...good, host: 5 }, 'host'],
    ['POST', '/proxies/meta', { ...good, host: '' }, 'host'],
    ['POST', '/proxies/meta', { ...good, index: 'first' }, 'index'],
    ['POST', '/proxies/meta', { ...good, index: -1 }, 'index'],
    ['POST', '/clusters/meta/second', {}, 'node_number'],
    ['POST', '/clusters/meta/second', { node_number: '4' }, 'node_number'],
    ['POST', '/clusters/meta/second', { node_number: 4.5 }, 'node_number'],
    ['POST', '/clusters/meta/second', { node_number: -4 }, 'node_number'],
    ['PUT', '/config', {}, 'replica_addresses'],
    ['PUT', '/config', { replica_addresses: 'x' }, 'replica_addresses'],
    ['PUT', '/config', { replica_addresses: ['x'] }, 'replica_addresses[0]'],
    ['PATCH', config, { migration_scan_count: 5 }, 'migration_scan_count'],
    ['PATCH', config, { migration_scan_count: 'many' }, 'migration_scan_count'],
    ['PATCH', config, { no_such_field: '5' }, 'no_such_field'],
    ['PUT', '/clusters/migrations', {}, 'cluster_name'],
    ['PUT', '/clusters/migrations', { cluster_name: 'demo' }, 'slot_range'],
    ['PUT', '/metadata', { version: 'mem-broker-0.2' }, 'global_epoch'],
  ] as const)('%s %s with %j names %s', async (method, path, body, field) => {
    const response = await expectUnchanged(method, path, body);
    expect(response.status).toBe(400);
    expect(response.text).toContain(field);
  });

  it.each([
    ['POST', '/proxies/meta', '', 400],
    ['POST', '/proxies/meta', '{', 400],
    ['POST', '/proxies/meta', '[]', 400],
    ['POST', '/proxies/meta', 'null', 400],
    ['POST', '/proxies/meta', `"${'x'.repeat(3_000_000)}"`, 413],
    ['POST', `/clusters/meta/${'x'.repeat(32)}`, { node_number: 4 }, 400],
    ['POST', '/clusters/meta/second', { node_number: 6 }, 400],
    ['POST', '/clusters/meta/second', { node_number: 0 }, 400],
    ['POST', '/clusters/meta/second', { node_number: 4 }, 409],
    ['POST', '/clusters/meta/demo', { node_number: 4 }, 409],
    ['PUT', '/metadata', { version: 'other' }, 409],
    ['PUT', '/epoch/1', undefined, 409],
    ['PUT', '/epoch/x', undefined, 400],
    ['DELETE', '/clusters/meta/nobody', undefined, 404],
    ['DELETE', '/proxies/meta/127.0.0.1:1', undefined, 404],
    ['POST', '/proxies/failover/127.0.0.1:1', undefined, 404],
    ['GET', '/clusters/names?limit=x', undefined, 400],
    ['GET', '/no/such/path', undefined, 405],
    ['DELETE', '/epoch', undefined, 405],
  ] as const)('rejects invalid request %#: %s %s', async (method, path, body, status) => {
    const response = await expectUnchanged(method, path, body);
    expect(response.status).toBe(status);
    expect(response.json).toMatchObject({ error: expect.stringMatching(/^[A-Z_]+$/) as string });
  });

  async function expectUnchanged(
    ...request: readonly [method: string, path: string, body: unknown]
  ): Promise<Awaited<ReturnType<typeof requestBroker>>> {
    const { brokerUrl } = running();
    const epoch = await brokerEpoch(brokerUrl);
    const metadata = await brokerMetadata(brokerUrl);
    const response = await requestBroker(brokerUrl, ...request);
    expect(await brokerMetadata(brokerUrl)).toEqual(metadata);
    expect(await brokerEpoch(brokerUrl)).toBe(epoch);
    expectAllAlive();
    return response;
  }
});
