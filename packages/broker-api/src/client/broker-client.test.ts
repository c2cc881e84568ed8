// Tests the client against misbehaving servers. The broker-core tests cover real brokers.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { gzipSync } from 'node:zlib';
import { Agent } from 'undici';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import type { BrokerClient } from './broker-calls.ts';
import { createBrokerClient } from './broker-client.ts';
import type { BrokerClientOptions } from './options.ts';

const servers: Server[] = [];
const clients: BrokerClient[] = [];
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  for (const server of servers.splice(0)) server.close();
});

interface ScriptedBroker {
  readonly at: string;
  /** The request line of each request received, in order. */
  readonly requests: string[];
}

/** Starts a server that sends the given responses in order and repeats the last one. `null` closes the connection. */
async function startScriptedBroker(
  ...responses: readonly (Buffer | string | null)[]
): Promise<ScriptedBroker> {
  const requests: string[] = [];
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      const response = responses[Math.min(requests.length, responses.length - 1)];
      requests.push(bytes.toString().split('\r\n', 1)[0] ?? '');
      if (response === null || response === undefined) socket.destroy();
      else socket.write(response);
    });
  });
  servers.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const bound = server.address();
  assert(bound !== null && typeof bound === 'object');
  return { at: `127.0.0.1:${bound.port}`, requests };
}

function http(status: number, body: string | Buffer, headers = ''): Buffer {
  const bytes = Buffer.from(body);
  const head = `HTTP/1.1 ${status} X\r\ncontent-length: ${bytes.length}\r\n${headers}\r\n`;
  return Buffer.concat([Buffer.from(head), bytes]);
}

function createClient(
  brokers: readonly string[],
  options: Partial<BrokerClientOptions> = {},
): BrokerClient {
  const client = createBrokerClient({ brokers, timeoutMs: 30_000, ...options });
  clients.push(client);
  return client;
}

const ADDRESS = '10.0.0.1:6001';

describe('malformed responses', () => {
  test.each<[string, Buffer | string, string]>([
    ['no JSON', http(200, '<html>'), 'BAD_RESPONSE'],
    ['an empty body', http(200, ''), 'BAD_RESPONSE'],
    ['JSON of another shape', http(200, '{"epoch":1}'), 'BAD_RESPONSE'],
    ['an epoch past the safe integers', http(200, '9007199254740993'), 'BAD_RESPONSE'],
    ['no HTTP', '+OK\r\n', 'BAD_RESPONSE'],
    ['half a body', 'HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\n12', 'BROKER_TIMEOUT'],
    ['damaged gzip', http(200, 'nope', 'content-encoding: gzip\r\n'), 'BAD_RESPONSE'],
    ['an encoding nobody asked for', http(200, '1', 'content-encoding: br\r\n'), 'BAD_RESPONSE'],
    ['a redirection', http(302, '', 'location: http://127.0.0.1:1/\r\n'), 'BAD_RESPONSE'],
    ['an error without a code', http(500, 'oops'), 'BAD_RESPONSE'],
    ['an error with an unknown code', http(500, '{"error":"NEW"}'), 'RESPONSE_TOO_NEW'],
    ['an error of a broker', http(409, '{"error":"RETRY"}'), 'RETRY'],
    ['a gateway without a backend', http(502, 'Bad Gateway'), 'BROKER_UNREACHABLE'],
    ['a 404 in plain text', http(404, ''), 'BROKER_UNSUPPORTED'],
    ['a 405 in plain text', http(405, 'HTTP method not allowed'), 'BROKER_UNSUPPORTED'],
    ['a 400 in plain text', http(400, 'Request body deserialize error'), 'INVALID_REQUEST'],
  ])('%s', async (_, response, code) => {
    const broker = await startScriptedBroker(response);
    const client = createClient([broker.at], code === 'BROKER_TIMEOUT' ? { timeoutMs: 300 } : {});
    await expect(client.epoch()).rejects.toMatchObject({
      name: 'BrokerClientError',
      code,
      broker: broker.at,
    });
  });

  test('does not create a cluster on a broker that would ignore its durability', async () => {
    const broker = await startScriptedBroker(http(404, ''));
    const cluster = { nodeNumber: 4, durability: 'replicated' } as const;
    await expect(createClient([broker.at]).createCluster('demo', cluster)).rejects.toMatchObject({
      code: 'BROKER_UNSUPPORTED',
    });
    expect(broker.requests).toEqual(['GET /healthz HTTP/1.1']);
  });

  test('names the setting that the broker has rejected', async () => {
    const body = { error: 'INVALID_CONFIG', key: 'hz', value: '20', message: 'FIELD_NOT_FOUND' };
    const broker = await startScriptedBroker(http(400, JSON.stringify(body)));
    await expect(createClient([broker.at]).changeClusterConfig('demo', { hz: 20 })).rejects.toThrow(
      'INVALID_CONFIG for "hz": FIELD_NOT_FOUND',
    );
  });

  test('does not treat an error as a missing proxy', async () => {
    const broker = await startScriptedBroker(http(500, '{"error":"EXTERNAL"}'));
    await expect(createClient([broker.at]).proxy(ADDRESS)).rejects.toMatchObject({
      code: 'EXTERNAL',
      status: 500,
    });
  });

  test('does not mistake the web page of another application for success', async () => {
    const application = await startScriptedBroker(http(200, '<html>'));
    const client = createClient([application.at]);
    await expect(client.createCluster('demo', { nodeNumber: 4 })).rejects.toMatchObject({
      code: 'BAD_RESPONSE',
    });
    expect(await client.health()).toBe(false);
  });

  test('rejects a response over the size limit, compressed or not', async () => {
    const big = `"${'x'.repeat(100_000)}"`;
    for (const response of [
      http(200, big),
      http(200, gzipSync(big), 'content-encoding: gzip\r\n'),
    ]) {
      const broker = await startScriptedBroker(response);
      const client = createClient([broker.at], { responseBytesMax: 10_000 });
      await expect(client.metadata()).rejects.toMatchObject({ code: 'BAD_RESPONSE' });
    }
  });

  test('reassembles a response that arrives in parts', async () => {
    const broker = await startScriptedBroker(
      http(200, gzipSync('{"proxy":null}'), 'content-encoding: gzip\r\n'),
    );
    expect(await createClient([broker.at]).proxy(ADDRESS)).toBeNull();
  });
});

describe('call', () => {
  test('renames and escapes query parameters, and omits those that are not set', async () => {
    const broker = await startScriptedBroker(http(200, '{"events":[],"cursor":"1","reset":true}'));
    const { call } = createClient([broker.at]);
    const page = await call('events', { query: { cursor: 'a&b', waitMs: 0, limit: null } });
    expect(page).toEqual({ events: [], cursor: '1', isReset: true });
    await call('failover', { params: { address: ADDRESS }, query: { isForced: false } });
    expect(broker.requests).toEqual([
      'GET /api/v3/events?cursor=a%26b&wait_ms=0 HTTP/1.1',
      `POST /api/v3/proxies/failover/${ADDRESS} HTTP/1.1`,
    ]);
  });

  test('requires the input of the route', async () => {
    const { call } = createClient([]);
    // @ts-expect-error -- the path has a parameter
    await expect(call('clusterInfo')).rejects.toThrow(RangeError);
    const params = { name: 'demo' };
    // @ts-expect-error -- the body needs nodeNumber
    await expect(call('addNodes', { params, body: {} })).rejects.toThrow('no brokers');
    // @ts-expect-error -- only previewChange checks that the broker supports dry runs
    const dryRun = call('expandCluster', { params, query: { isDryRun: true } });
    await expect(dryRun).rejects.toThrow('no brokers');
  });
});

describe('listings', () => {
  const page = (from: number, count: number): Buffer =>
    http(
      200,
      JSON.stringify({ addresses: Array.from({ length: count }, (_, i) => `p:${from + i}`) }),
    );

  test('fetch pages until one is not full', async () => {
    const broker = await startScriptedBroker(page(1, 100), page(101, 100), page(201, 0));
    expect((await createClient([broker.at]).proxyAddresses()).length).toBe(200);
    expect(broker.requests).toEqual([
      'GET /api/v3/proxies/addresses?offset=0&limit=100 HTTP/1.1',
      'GET /api/v3/proxies/addresses?offset=100&limit=100 HTTP/1.1',
      'GET /api/v3/proxies/addresses?offset=200&limit=100 HTTP/1.1',
    ]);
  });

  test('fail if any page fails', async () => {
    const broker = await startScriptedBroker(page(1, 100), http(500, '{"error":"INTERNAL"}'));
    await expect(createClient([broker.at]).proxyAddresses()).rejects.toMatchObject({
      code: 'INTERNAL',
    });
  });

  test('deduplicate an entry that appears on two pages', async () => {
    const broker = await startScriptedBroker(page(1, 100), page(100, 2));
    expect((await createClient([broker.at]).proxyAddresses()).length).toBe(101);
  });
});

describe('broker failover', () => {
  test('stays with a broker that returns an error response', async () => {
    const first = await startScriptedBroker(http(500, '{"error":"INTERNAL"}'));
    const second = await startScriptedBroker(http(200, '1'));
    const client = createClient([first.at, second.at]);
    await expect(client.epoch()).rejects.toMatchObject({ code: 'INTERNAL' });
    await expect(client.epoch()).rejects.toMatchObject({ code: 'INTERNAL' });
    expect(second.requests).toEqual([]);
  });

  test('retries a GET on the next broker after a broken connection, but not a mutation', async () => {
    const first = await startScriptedBroker(null);
    const second = await startScriptedBroker(http(200, '7'));
    expect(await createClient([first.at, second.at]).epoch()).toBe(7);
    const client = createClient([first.at, second.at]);
    await expect(client.reportFailure(ADDRESS, 'r')).rejects.toMatchObject({
      code: 'BROKER_UNREACHABLE',
    });
    expect(second.requests.length).toBe(1);
    await client.reportFailure(ADDRESS, 'r');
    expect(second.requests.length).toBe(2);
  });

  test('keeps the current broker if the new list still contains it', async () => {
    const first = await startScriptedBroker(null);
    const second = await startScriptedBroker(http(200, '7'));
    const client = createClient([first.at, second.at]);
    await client.epoch();
    client.setBrokers([first.at, second.at, '127.0.0.1:1']);
    await client.epoch();
    expect(first.requests.length).toBe(1);
    client.setBrokers([first.at]);
    await expect(client.epoch()).rejects.toMatchObject({ code: 'BROKER_UNREACHABLE' });
  });
});

test('skips an unresponsive leader after its follower has timed out', async () => {
  const follower = await startScriptedBroker(http(504, '{"error":"EXTERNAL_TIMEOUT"}'));
  const leader = await startScriptedBroker('');
  const other = await startScriptedBroker(http(200, '7'));
  expect(await createClient([follower.at, leader.at, other.at]).epoch()).toBe(7);
  expect(leader.requests).not.toContain('GET /api/v3/epoch HTTP/1.1');
});

describe('a custom dispatcher', () => {
  test('sends requests under the path of the URL, and stays open', async () => {
    const broker = await startScriptedBroker(http(200, '7'));
    const dispatcher = new Agent();
    onTestFinished(() => dispatcher.destroy());
    const client = createClient([`http://${broker.at}/redis/`], { dispatcher });
    expect(await client.epoch()).toBe(7);
    expect(broker.requests).toEqual(['GET /redis/api/v3/epoch HTTP/1.1']);
    await client.close();
    await expect(client.epoch()).rejects.toMatchObject({ code: 'BROKER_UNREACHABLE' });
    expect([dispatcher.closed, dispatcher.destroyed]).toEqual([false, false]);
  });

  test('cannot delay a timeout or close() by never connecting', async () => {
    const dispatcher = new Agent({ connect: () => undefined });
    const hurried = createClient(['a:1'], { dispatcher, timeoutMs: 1 });
    await expect(hurried.epoch()).rejects.toMatchObject({ code: 'BROKER_TIMEOUT' });
    const client = createClient(['a:1'], { dispatcher, timeoutMs: 600_000 });
    const results = await Promise.allSettled([client.epoch(), client.close()]);
    expect(results[0]).toMatchObject({ reason: { code: 'BROKER_UNREACHABLE' } });
  });
});

describe('options', () => {
  test.each<[Partial<BrokerClientOptions>, string]>([
    ...['nonsense', 'a:0', 'a:70000', 'a/b:1', 'ftp://a:1', 'http://a/../b'].map(
      (broker): [Partial<BrokerClientOptions>, string] => [
        { brokers: [broker] },
        `brokers: expected host:port or http[s]://host[:port][/path], got "${broker}"`,
      ],
    ),
    [{ brokers: ['http://a/b?c'] }, 'got "http://a/b?(redacted)"'],
    [{ brokers: ['https://me:secret@a'] }, 'got "https://(redacted)@a"'],
    [{ timeout: 1 } as object, 'unknown option "timeout", did you mean "timeoutMs"?'],
    [{ tls: { caFil: 'a' } } as object, 'unknown option "tls.caFil", did you mean "tls.caFile"?'],
    [{ headers: new Headers() } as object, 'headers: expected a plain object'],
    [{ brokers: [], timeoutMs: 0 }, 'timeoutMs: expected a positive integer, got 0'],
    [
      { brokers: [], responseBytesMax: 1.5 },
      'responseBytesMax: expected a positive integer, got 1.5',
    ],
  ])('%j', (options, message) => {
    expect(() => createBrokerClient({ brokers: [], ...options })).toThrow(
      expect.objectContaining({
        code: 'INVALID_OPTION',
        message: expect.stringContaining(message) as unknown,
      }),
    );
  });
});

test('switches to the next broker when one cannot reach the shared storage', async () => {
  const lost = http(504, JSON.stringify({ error: 'EXTERNAL_TIMEOUT' }));
  const cutOff = await startScriptedBroker(lost);
  const healthy = await startScriptedBroker(http(200, '7'));
  const client = createClient([cutOff.at, healthy.at]);
  expect(await client.epoch()).toBe(7);
  expect(await client.epoch()).toBe(7);
  expect(cutOff.requests).toHaveLength(1);
  // A mutation that may have been applied is not retried, but the next request goes to the other broker.
  const writing = createClient([cutOff.at, healthy.at]);
  await expect(writing.removeProxy(ADDRESS)).rejects.toMatchObject({ code: 'EXTERNAL_TIMEOUT' });
  expect(await writing.epoch()).toBe(7);
  expect(healthy.requests.filter((line) => line.startsWith('DELETE'))).toEqual([]);
});

test('stops connecting to a silent host when the caller aborts or closes', async () => {
  // To undici, a TLS handshake is part of connecting.
  const server = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client = createClient([`https://127.0.0.1:${port}`], { timeoutMs: 600_000 });
  const stop = new AbortController();
  const watching = client.watch(null, { signal: stop.signal }).catch((error: unknown) => error);
  const [socket] = (await once(server, 'connection')) as [Socket];
  stop.abort();
  expect(await watching).toMatchObject({ code: 'BROKER_UNREACHABLE' });
  await Promise.all([once(socket, 'close'), client.close()]);
});
