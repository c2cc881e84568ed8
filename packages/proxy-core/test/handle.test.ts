// Clients on streams that the application passes to `handle`.
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { Duplex, duplexPair } from 'node:stream';
import { text } from 'node:stream/consumers';
import tls from 'node:tls';
import {
  createTestTls,
  findOpenssl,
  getEngineKind,
  RawClient,
  readTlsFiles,
  type RedisServer,
  startRedis,
} from '@undermoon/testkit';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import {
  createProxyServer,
  type HandleOptions,
  type ProxyServer,
  type ProxyServerOptions,
} from '../src/index.ts';

const POLL = { timeout: 20_000 };
let redis: RedisServer;

beforeAll(async () => {
  redis = await startRedis();
});
afterAll(() => redis.stop());

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const proxy = await createProxyServer({ address: null, ...options }).listen();
  onTestFinished(() => proxy.close({ drainTimeoutMs: 0 }));
  const nodes = [{ address: redis.address, slots: [{ ranges: [[0, 16_383] as const] }] }];
  proxy.setMetadata({ epoch: 1, clusterName: 'test', nodes });
  return proxy;
}

function connect(proxy: ProxyServer, options?: HandleOptions): Duplex {
  const [client, server] = duplexPair();
  proxy.handle(server, options);
  return client;
}

/** Sends commands, half-closes the connection and returns all replies. */
function exchange(client: Duplex, commands: string): Promise<string> {
  return text(client.end(commands));
}

function encodeSet(key: string, value: string): string {
  return `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${value.length}\r\n${value}\r\n`;
}

test('replies to a pipeline after the client has half-closed', async () => {
  const proxy = await startProxy();
  const replies = await exchange(connect(proxy), 'INCR half\r\nPING\r\n'.repeat(20_000));
  const expected = Array.from({ length: 20_000 }, (_, i) => `:${i + 1}\r\n+PONG\r\n`).join('');
  expect(replies === expected).toBe(true);
  await expect.poll(() => proxy.clientCount, POLL).toBe(0);
});

test('passes large values in both directions', async () => {
  const value = Array.from({ length: 200_000 }, (_, i) => i).join();
  const client = connect(await startProxy());
  const replies = await exchange(client, `${encodeSet('large', value)}GET large\r\n`);
  expect(replies === `+OK\r\n$${value.length}\r\n${value}\r\n`).toBe(true);
});

test('supports a stream that keeps chunks and responds synchronously with strings', async () => {
  const proxy = await startProxy();
  const run = async (name: string): Promise<string> => {
    const chunks: Buffer[] = [];
    const stream = new Duplex({
      readableObjectMode: true,
      read: () => undefined,
      write(chunk: Buffer, _encoding, callback) {
        chunks.push(chunk);
        const next = `ECHO ${name}${chunks.length}\r\n`;
        if (chunks.length === 1) this.push(new TextEncoder().encode(next));
        else this.push(chunks.length < 3 ? next : null);
        callback();
      },
    });
    stream.push(`ECHO ${name}0\r\n`);
    proxy.handle(stream);
    await once(stream, 'close');
    return Buffer.concat(chunks).toString();
  };
  expect(await Promise.all([run('a'), run('é')])).toEqual([
    '$2\r\na0\r\n$2\r\na1\r\n$2\r\na2\r\n',
    '$3\r\né0\r\n$3\r\né1\r\n$3\r\né2\r\n',
  ]);
});

test('stops reading while a command waits, and resumes afterwards', async () => {
  const proxy = await startProxy({ internalLimits: { backendPendingMax: 10 } });
  const [client, server] = duplexPair();
  proxy.handle(server);
  const direct = await RawClient.connect(redis.address);
  onTestFinished(() => direct.close());
  await exchange(connect(proxy), 'SET held 0\r\n');
  // Valkey 9.1 stalls if the rest of a split command arrives while the client is paused.
  const isValkey = getEngineKind() === 'valkey';
  onTestFinished(() => redis.kill('SIGCONT'));
  await (isValkey ? redis.kill('SIGSTOP') : direct.command('CLIENT', 'PAUSE', '60000', 'WRITE'));
  // This is more than the proxy reads ahead after a stall, to see whether the client has disconnected.
  const replies = exchange(client, `${'INCR held'.padEnd(64)}\r\n`.repeat(30_000));
  await expect.poll(() => proxy.stats().backends[0]?.pendingCount, POLL).toBeGreaterThan(10);
  // Each exchange takes several event loop iterations, in which an unpaused stream would be read.
  for (let i = 0; i < 5; i++) await exchange(connect(proxy), 'ECHO x\r\n');
  const unreadBytes = server.readableLength;
  await (isValkey ? redis.kill('SIGCONT') : direct.command('CLIENT', 'UNPAUSE'));
  expect(unreadBytes).toBeGreaterThan(200_000);
  expect((await replies).endsWith(':30000\r\n')).toBe(true);
});

test('disconnects a client that never reads at its output limit', async () => {
  const limits = {
    internalLimits: { outputPauseBytes: 65_536 },
    outputBytesMax: 500_000,
    outputSharedBytesMax: 0,
  };
  const proxy = await startProxy({ ...limits, outputWaitMs: 0 });
  const stream = new Duplex({ read: () => undefined, write: () => undefined });
  stream.push(encodeSet('unread', 'x'.repeat(10_000)) + 'GET unread\r\n'.repeat(200));
  proxy.handle(stream);
  await once(stream, 'close');
  expect(proxy.stats().clients).toMatchObject({ connected: 0, overOutputLimitTotal: 1 });
});

test.each<[string, (stream: Duplex) => void]>([
  ['fails', (stream) => stream.destroy(new Error('broken'))],
  ['is destroyed', (stream) => stream.destroy()],
  ['produces an object', (stream) => stream.push({})],
  ['throws in write', (stream) => stream.push('PING\r\n')],
])('closes a client whose stream %s', async (_, breakStream) => {
  const proxy = await startProxy();
  const stream = new Duplex({
    readableObjectMode: true,
    read: () => undefined,
    write() {
      throw new Error('broken');
    },
  });
  const closed = once(proxy, 'clientClose');
  proxy.handle(stream);
  breakStream(stream);
  await closed;
  expect(stream.destroyed).toBe(true);
  expect(await exchange(connect(proxy), 'PING\r\n')).toBe('+PONG\r\n');
});

test('ignores a destroyed stream, and applies passwords and the client limit', async () => {
  const proxy = await startProxy({ clientsMax: 1, password: 'secret' });
  proxy.handle(duplexPair()[0].destroy(new Error('early')));
  const first = connect(proxy);
  expect(await exchange(connect(proxy), 'PING\r\n')).toContain('max number of clients');
  expect(await exchange(first, 'GET a\r\nAUTH secret\r\n')).toMatch(/^-NOAUTH .*\r\n\+OK\r\n$/);
});

test('sends pending replies on close, and then destroys new streams', async () => {
  const proxy = await startProxy();
  const [client, server] = duplexPair();
  proxy.handle(server);
  server.once('data', () => {
    queueMicrotask(() => void proxy.close());
  });
  // The stream lingers until the client has ended its side, and `close` does not wait for that.
  const closed = once(server, 'close');
  client.write('INCR closing\r\n');
  client.on('end', () => client.end());
  const chunks: Buffer[] = [];
  await once(
    client.on('data', (chunk: Buffer) => chunks.push(chunk)),
    'end',
  );
  expect(Buffer.concat(chunks).toString()).toBe(':1\r\n');
  await Promise.all([proxy.close(), closed]);
  const [late] = duplexPair();
  proxy.handle(late);
  expect(late.destroyed).toBe(true);
});

test('reports the given address, and rejects invalid arguments', async () => {
  const [stream] = duplexPair();
  expect(() => createProxyServer().handle(stream)).toThrow('await listen() first');
  const proxy = await startProxy();
  const info = await exchange(connect(proxy, { address: '::1' }), 'CLIENT INFO\r\n');
  expect(info).toContain(' addr=[::1]:0 ');
  expect(() => proxy.handle(stream, { address: 'a\r\nid=1' })).toThrow('address: expected');
  expect(() => proxy.handle(stream, { port: 'standalone' })).toThrow('standaloneAddress');
  expect(() => proxy.handle(stream, { adress: 'a' } as HandleOptions)).toThrow('"address"?');
  expect(() => proxy.handle({} as Duplex)).toThrow('createWebSocketStream');
  expect(stream.destroyed).toBe(false);
});

test('confines a client to its grant, also after RESET and a login as a system user', async () => {
  const proxy = await startProxy({ standaloneAddress: '127.0.0.1:0' });
  const connected = once(proxy, 'clientConnect');
  const grant = { user: 'ann', rules: '~* +@all -del', keyPrefix: 'acme:', data: 7 };
  const client = connect(proxy, { port: 'standalone', grant });
  expect(await connected).toMatchObject([{ user: 'ann', data: 7 }]);
  const commands = 'RESET\r\nAUTH undermoon x\r\nSET own 1\r\nDEL own\r\n';
  expect(await exchange(client, commands)).toMatch(/^\+RESET\r\n-.*\r\n\+OK\r\n-NOPERM /);
  expect(await exchange(connect(proxy), 'GET acme:own\r\n')).toBe('$1\r\n1\r\n');
});

test('throws for a malformed grant, and runs no command with an expired one', async () => {
  const proxy = await startProxy();
  expect(() => connect(proxy, { grant: {} })).toThrow('grant: expected user, rules or keyPrefix');
  const client = connect(proxy, { grant: { rules: '~* +@all', expiresAt: Date.now() - 1 } });
  expect(await exchange(client, 'PING\r\n')).toBe(
    '-ERR invalid grant: expiresAt is in the past\r\n',
  );
});

test('serves a standalone client on the main thread of a proxy with threads', async () => {
  const standaloneAddress = '127.0.0.1:0';
  const proxy = await startProxy({ threads: 2, standaloneAddress });
  const clients = [1, 2, 3].map(() => connect(proxy, { port: 'standalone' }));
  expect(proxy.stats().threads).toEqual([{ clients: 3 }, { clients: 0 }]);
  for (const client of clients) {
    expect(await exchange(client, 'MGET x y\r\n')).toBe('*2\r\n$-1\r\n$-1\r\n');
  }
});

test.skipIf(findOpenssl() === null)(
  'serves sockets of a TLS server, whatever the TLS mode is',
  async () => {
    await using authority = await createTestTls();
    const files = authority.options;
    const proxy = await startProxy({ tls: files });
    const { cert, key } = readTlsFiles(files);
    const server = tls.createServer({ cert, key }, (socket) => proxy.handle(socket));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    const { port } = server.address() as AddressInfo;
    const client = tls.connect({ ...readTlsFiles(files), host: '127.0.0.1', port });
    await once(client, 'secureConnect');
    const address = ` addr=127.0.0.1:${client.localPort} `;
    const replies = await exchange(client, 'CLIENT INFO\r\nINCR secure\r\n');
    expect(replies).toContain(address);
    expect(replies).toMatch(/:1\r\n$/);
  },
);
