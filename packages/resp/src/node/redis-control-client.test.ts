import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { encodeCommand } from '../encode-command.ts';
import type { Timers } from './open-connection.ts';
import {
  RedisControlClient,
  type ControlResult,
  type RedisControlClientOptions,
} from './redis-control-client.ts';

type Step = string | ((socket: Socket) => void);

/** Starts a server that reacts to each chunk it receives with the next step, and a client for it. */
async function setUp(steps: Step[], options: Partial<RedisControlClientOptions> = {}) {
  const received: string[] = [];
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (chunk) => {
      received.push(String(chunk));
      const step = steps.shift();
      if (typeof step === 'string') socket.write(step);
      else step?.(socket);
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const onDown = vi.fn<() => void>();
  const client = new RedisControlClient({
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    connectTimeoutMs: 30_000,
    commandTimeoutMs: 30_000,
    onDown,
    ...options,
  });
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  const getState = () => [client.isConnected, onDown.mock.calls.length];
  return { client, server, received, getState };
}

function createManualClock(): Timers & { expireAll(): void } {
  const timers = new Set<() => void>();
  return {
    after(_, callback) {
      timers.add(callback);
      return () => timers.delete(callback);
    },
    expireAll: () => timers.forEach((expire) => expire()),
  };
}

const getCode = (result: ControlResult<unknown>): string => (result.ok ? 'ok' : result.code);

test.each(['no-port', 'h:65536', 'h:-1', 'h:1.5', 'h\0:1'])(
  'fails to connect to the invalid address %j, without throwing',
  async (address) => {
    for (const tls of [null, {}]) {
      const { client } = await setUp([], { address, tls });
      expect(await client.call(['PING'])).toMatchObject({
        code: 'CONNECT_FAILED',
        message: 'invalid address; expected host:port',
      });
    }
  },
);

test('matches replies to commands in order, across chunks', async () => {
  const { client, server } = await setUp([]);
  const accepted = once(server, 'connection');
  await client.connect();
  const [peer] = (await accepted) as [Socket];
  const [ping, role] = [client.request(['PING']), client.request(['ROLE'])];
  peer.write('+PONG\r\n*2\r\n$3\r\nab');
  expect(await ping).toEqual({ ok: true, value: { type: 'simple', value: 'PONG' } });
  peer.write('c\r\n:1\r\n');
  expect(await role).toMatchObject({ value: { items: [{ type: 'bulk' }, { value: 1 }] } });
});

test('an error reply is a failure, also within the reply to EXEC', async () => {
  const replies = ['-ERR no\r\n', '-ERR no\r\n', '*2\r\n+OK\r\n-ERR no\r\n'];
  const { client, getState } = await setUp(replies);
  const failure = { ok: false, code: 'ERROR_REPLY', message: 'ERR no' };
  expect(await client.call(['A'])).toEqual(failure);
  expect(await client.request(['A'])).toEqual(failure);
  expect(await client.request(['EXEC'])).toEqual(failure);
  expect(getState()).toEqual([true, 0]);
});

test('omits the arguments that an error repeats', async () => {
  const { client } = await setUp([
    "-ERR unknown command 'CONFIG', with args beginning with: 'SET' 'masterauth' 'pw'\r\n",
  ]);
  expect(await client.call(['CONFIG'])).toMatchObject({ message: "ERR unknown command 'CONFIG'" });
});

test('queues nothing without a connection', async () => {
  const { client, server, getState } = await setUp([]);
  server.close();
  expect(getCode(await client.request(['PING']))).toBe('NOT_CONNECTED');
  expect(getCode(await client.connect())).toBe('CONNECT_REFUSED');
  expect(getState()).toEqual([false, 0]);
});

test('the connect timeout covers the TLS handshake', async () => {
  const clock = createManualClock();
  const { client, received } = await setUp([() => clock.expireAll()], { clock, tls: {} });
  expect(getCode(await client.call(['PING']))).toBe('CONNECT_TIMEOUT');
  expect(received.join('')).not.toContain('PING');
});

test.each([
  [{ username: null, password: 'p w' }, ['AUTH', 'p w']],
  [{ username: 'u', password: 'p' }, ['AUTH', 'u', 'p']],
])('logs in first: %o', async (credentials, args) => {
  const { client, received } = await setUp(['+OK\r\n'], { credentials });
  expect(getCode(await client.connect())).toBe('ok');
  expect(received).toEqual([String(encodeCommand(args))]);
});

test.each([
  [false, 'AUTH_REFUSED'],
  [true, 'ok'],
])('a rejected login with isAuthOptional %s is %s', async (isAuthOptional, code) => {
  const credentials = { username: null, password: 'x' };
  const { client, getState } = await setUp(['-WRONGPASS no\r\n'], { credentials, isAuthOptional });
  expect(getCode(await client.connect())).toBe(code);
  expect(getState()).toEqual([isAuthOptional, 0]);
});

test('tolerates a rejected login, and logs in again after NOAUTH', async () => {
  const passwords = ['old', 'new'];
  const logins = () => [{ username: null, password: passwords.shift()! }];
  const replies = ['-WRONGPASS no\r\n', '-NOAUTH no\r\n', '+OK\r\n', '+PONG\r\n'];
  const { client, received } = await setUp(replies, { logins });
  expect(getCode(await client.call(['PING']))).toBe('AUTH_REFUSED');
  expect(getCode(await client.call(['PING']))).toBe('ok');
  expect(received[2]).toContain('new');
});

test('a timeout fails all commands in flight, and the next call reconnects', async () => {
  const clock = createManualClock();
  const { client, getState } = await setUp([() => clock.expireAll()], { clock });
  const results = await Promise.all([client.call(['ONE']), client.call(['TWO'])]);
  expect(results.map(getCode)).toEqual(['COMMAND_TIMEOUT', 'COMMAND_TIMEOUT']);
  expect(getState()).toEqual([false, 1]);
  expect(getCode(await client.connect())).toBe('ok');
});

test.each<[string, Step, string]>([
  ['the server closes the connection', (socket) => socket.end(), 'CONNECTION_LOST'],
  ['the server resets the connection', (socket) => socket.resetAndDestroy(), 'CONNECTION_LOST'],
  ['the reply is not RESP', '?\r\n', 'BAD_REPLY'],
  ['the reply announces too many elements', '*99999999999\r\n', 'BAD_REPLY'],
  ['the reply announces too many bytes', '$101\r\n', 'BAD_REPLY'],
  ['the reply grows too large', `*99\r\n${':1\r\n'.repeat(50)}`, 'BAD_REPLY'],
  ['an unsolicited reply follows', '+a\r\n+b\r\n', 'ok'],
])('disconnects when %s', async (_, step, code) => {
  const { client, getState } = await setUp([step], { replyBytesMax: 100 });
  expect(getCode(await client.call(['ROLE']))).toBe(code);
  expect(getState()).toEqual([false, 1]);
});

test('limits the commands in flight', async () => {
  const { client } = await setUp([]);
  await client.connect();
  const pending = Array.from({ length: 64 }, () => client.request(['PING']));
  expect(getCode(await client.request(['PING']))).toBe('TOO_MANY_PENDING');
  client.destroy();
  expect(new Set((await Promise.all(pending)).map(getCode))).toEqual(new Set(['CONNECTION_LOST']));
});

test('stays closed when destroyed while connecting', async () => {
  const { client, getState } = await setUp([]);
  const opened = client.connect();
  client.destroy();
  expect(getCode(await opened)).toBe('CONNECT_ABORTED');
  expect(getCode(await client.call(['PING']))).toBe('NOT_CONNECTED');
  expect(getState()).toEqual([false, 0]);
});

test('reads a reply that arrived while this process was stalled, instead of timing out', async () => {
  const replyAndStall = (socket: Socket): void => {
    socket.write('+PONG\r\n');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 450);
  };
  const { client } = await setUp([replyAndStall], { commandTimeoutMs: 300 });
  expect(await client.call(['PING'])).toMatchObject({ ok: true });
});

test('waits five seconds by default to connect, and for each reply', async () => {
  const after = vi.fn<Timers['after']>(() => () => undefined);
  const options = { clock: { after }, connectTimeoutMs: undefined, commandTimeoutMs: undefined };
  const { client } = await setUp(['+PONG\r\n'], options);
  expect(getCode(await client.call(['PING']))).toBe('ok');
  expect(after.mock.calls.map(([delayMs]) => delayMs)).toEqual([5000, 5000]);
});
