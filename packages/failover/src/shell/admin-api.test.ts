import { once } from 'node:events';
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { encodeCommand, ValueDecoder } from '@undermoon/resp';
import type { RespValue } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { Redis } from 'ioredis';
import { Secret, TlsContext } from '@undermoon/runtime/node';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { address } from '../../test/fixtures.ts';
import { VirtualClock } from '../../test/virtual-clock.ts';
import { AdminApi } from './admin-api.ts';

/** A raw connection that returns replies one at a time. */
class Client {
  readonly socket: Socket;
  readonly #decoder = new ValueDecoder();

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1');
    this.socket.on('data', (chunk) => this.#decoder.push(chunk));
  }

  async reply(): Promise<RespValue> {
    for (;;) {
      const value = this.#decoder.next();
      if (value !== undefined) return value;
      await once(this.socket, 'data');
    }
  }

  async ask(...args: readonly (string | Uint8Array)[]): Promise<RespValue> {
    this.socket.write(encodeCommand(args));
    return this.reply();
  }

  async closed(): Promise<void> {
    this.socket.resume();
    if (!this.socket.destroyed) await once(this.socket, 'close');
  }
}

let clock: VirtualClock;
let brokers: readonly string[];
let api: AdminApi;
let port: number;
let client: Client;

function create(
  overrides: { sessionsMax?: number; address?: string; password?: string } = {},
): AdminApi {
  return new AdminApi({
    address: address(overrides.address ?? '127.0.0.1:0'),
    clock,
    logger: silentLogger,
    tls: new TlsContext(),
    idleMs: 300_000,
    sessionsMax: overrides.sessionsMax ?? 100,
    requestBytesMax: 65_536,
    outputBytesMax: 1 << 20,
    context: {
      version: '1.2.3',
      password: overrides.password === undefined ? null : new Secret(overrides.password),
      brokers: () => brokers,
      setBrokers: (list) => {
        if (list.includes('[bad]:1')) throw new RangeError('brokers: "[bad]:1" is not "host:port"');
        brokers = list;
      },
      reporterId: () => 'me',
      uptimeMs: () => 61_000,
      status: () => ({
        brokerReach: 'reachable',
        brokerEpoch: 7,
        clusters: [],
        proxies: 4,
        alive: 3,
        suspect: 1,
        down: 0,
        rejecting: 0,
        missingMasters: 1,
        behind: 0,
        ahead: 0,
        blocked: [{ address: address('10.0.0.1:6001'), what: 'failover', reason: 'REPLICA_DOWN' }],
        massFailure: null,
      }),
    },
  });
}

beforeEach(async () => {
  clock = new VirtualClock();
  brokers = ['10.0.0.1:7799', 'broker-2.local:7799'];
  api = create();
  port = await api.listen();
  client = new Client(port);
});

afterEach(async () => {
  client.socket.destroy();
  await api.close();
});

const error = (value: string): object => ({ type: 'error', value });
const simple = (value: string): object => ({ type: 'simple', value });
const bulk = (value: string): object => ({ type: 'bulk', value: Buffer.from(value) });

describe('access', () => {
  test('with a password, commands other than PING require a login', async () => {
    const locked = create({ password: 'secret' });
    const other = new Client(await locked.listen());
    const change = ['CONFIG', 'SET', 'brokers', '10.9.9.9:1'];
    const denied = error('NOAUTH Authentication required.');
    expect(await other.ask('PING')).toEqual(simple('PONG'));
    expect(await other.ask('INFO')).toEqual(denied);
    for (const login of [['wrong'], ['other', 'secret'], ['secret', 'wrong'], []]) {
      expect(await other.ask('AUTH', ...login)).toMatchObject({ type: 'error' });
      expect(await other.ask(...change)).toEqual(denied);
    }
    expect(await other.ask('AUTH', 'undermoon', 'secret')).toEqual(simple('OK'));
    expect(await other.ask(...change)).toEqual(simple('OK'));
    other.socket.destroy();
    await locked.close();
  });

  test('repeated failed logins wait, and a valid one from the same address does not', async () => {
    const locked = create({ password: 'secret' });
    const lockedPort = await locked.listen();
    const [attacker, admin] = [new Client(lockedPort), new Client(lockedPort)];
    for (const guesser of [new Client(lockedPort), new Client(lockedPort)]) {
      for (let n = 0; n < 5; n++) await guesser.ask('AUTH', 'guess');
      await guesser.closed();
    }
    const timerCount = clock.timerCount;
    attacker.socket.write(
      Buffer.concat([encodeCommand(['AUTH', 'guess']), encodeCommand(['PING'])]),
    );
    await expect.poll(() => clock.timerCount, { timeout: 20_000 }).toBe(timerCount + 1);
    expect(await admin.ask('AUTH', 'secret')).toEqual(simple('OK'));
    clock.advance(25);
    expect(await attacker.reply()).toMatchObject({ type: 'error' });
    expect(await attacker.reply()).toEqual(simple('PONG'));
    await locked.close();
  });

  test.each(['POST', 'PUT'])('the body of an HTTP %s does not run', async (method) => {
    const before = brokers;
    client.socket.write(`${method} / HTTP/1.1\r\nHost: a\r\n\r\nCONFIG SET brokers 10.9.9.9:1\r\n`);
    await client.closed();
    expect(brokers).toEqual(before);
  });
});

describe('commands', () => {
  const CASES: readonly (readonly [readonly (string | Uint8Array)[], object])[] = [
    [['PING'], simple('PONG')],
    [['ping', 'hello'], bulk('hello')],
    [['PING', 'a', 'b'], error("ERR wrong number of arguments for 'ping' command")],
    [['CONFIG', 'GET', 'brokers'], bulk('10.0.0.1:7799,broker-2.local:7799')],
    [['config', 'get', 'reporter_id'], bulk('me')],
    [['CONFIG', 'GET', 'BROKERS'], error('Invalid CONFIG field BROKERS')],
    [['CONFIG', 'SET', 'reporter_id', 'x'], error('Invalid CONFIG SET field reporter_id')],
    [['CONFIG', 'SET', 'brokers'], error('Missing sub argument')],
    [['CONFIG', 'rewrite', 'x'], error('Invalid config sub command: REWRITE')],
    [['CONFIG', 'GET'], error('Missing sub argument')],
    [['CONFIG', 'FOO'], error('Missing sub argument')],
    [['UMCTL', 'DEBUG'], error('Missing sub argument')],
    [['UMCTL', 'DEBUG', 'PAST'], error('Invalid sub command for UMCTL')],
    [['UMCTL', 'INFO', 'x'], error('Invalid sub command for UMCTL')],
    [['CONFIG', 'GET', Buffer.from([0xff])], error('Invalid sub argument')],
    [['AUTH', 'x'], error('ERR_COMMAND_NOT_SUPPORTED: AUTH')],
    [['CoMMand'], error('ERR_COMMAND_NOT_SUPPORTED: CoMMand')],
    [['HELLO', '4'], error('NOPROTO unsupported protocol version')],
    [['HELLO', '3', 'AUTH', 'a', 'b'], error("ERR Syntax error in HELLO option 'AUTH'")],
  ];

  test.each(CASES)('%j', async (args, expected) => {
    expect(await client.ask(...args)).toEqual(expected);
  });

  test('replies stay in order when a pipeline is split at every byte', async () => {
    const bytes = Buffer.concat(CASES.map(([args]) => encodeCommand(args)));
    for (const byte of bytes) client.socket.write(Buffer.of(byte));
    for (const [, expected] of CASES) expect(await client.reply()).toEqual(expected);
  });

  test('inline commands work too', async () => {
    client.socket.write('PING\r\n\r\nCONFIG GET "reporter_id"\r\n');
    expect(await client.reply()).toEqual(simple('PONG'));
    expect(await client.reply()).toEqual(bulk('me'));
  });

  test('CONFIG SET brokers accepts a list and rejects invalid addresses', async () => {
    expect(await client.ask('CONFIG', 'SET', 'brokers', 'a:1,b:2')).toEqual(simple('OK'));
    expect(brokers).toEqual(['a:1', 'b:2']);
    expect(await client.ask('CONFIG', 'SET', 'brokers', 'a:1, b:2')).toEqual(
      error('Invalid CONFIG SET value for brokers: " b:2" is not host:port or a URL'),
    );
    expect(await client.ask('CONFIG', 'SET', 'brokers', '[bad]:1')).toMatchObject({
      type: 'error',
    });
    const many = Array.from({ length: 65 }, (_, index) => `h${index}:1`).join(',');
    expect(await client.ask('CONFIG', 'SET', 'brokers', many)).toMatchObject({ type: 'error' });
    expect(brokers).toEqual(['a:1', 'b:2']);
    expect(await client.ask('CONFIG', 'SET', 'brokers', '')).toEqual(simple('OK'));
    expect(brokers).toEqual([]);
    expect(await client.ask('CONFIG', 'GET', 'brokers')).toEqual(bulk(''));
  });

  test('HELLO changes the protocol', async () => {
    const two = await client.ask('HELLO');
    expect(two).toMatchObject({ type: 'array' });
    const three = await client.ask('HELLO', '3', 'SETNAME', 'x');
    expect(three).toMatchObject({ type: 'map' });
    const pairs = three.type === 'map' ? three.entries : [];
    expect(pairs.map(([key]) => (key.type === 'bulk' ? key.value.toString() : ''))).toEqual([
      'server',
      'version',
      'proto',
      'id',
      'mode',
      'role',
      'modules',
    ]);
    expect(await client.ask('INFO')).toMatchObject({ type: 'verbatim', format: 'txt' });
    expect(await client.ask('HELLO', '2')).toMatchObject({ type: 'array' });
  });

  test('INFO reports the state', async () => {
    const info = await client.ask('INFO');
    const text = info.type === 'bulk' ? info.value.toString() : '';
    expect(text).toContain('undermoon_coordinator_version:1.2.3\r\n');
    expect(text).toContain('uptime_in_seconds:61\r\n');
    expect(text).toContain('connected_clients:1\r\n');
    expect(text).toContain('brokers:10.0.0.1:7799,broker-2.local:7799\r\n');
    expect(text).toContain('broker_epoch:7\r\n');
    expect(text).toContain('proxies_suspect:1\r\n');
    expect(text).toContain('proxies_missing_masters:1\r\n');
    expect(text).toContain('circuit_breaker_open:0\r\n');
    expect(text).toContain('blocked0:address=10.0.0.1:6001,what=failover,reason=REPLICA_DOWN\r\n');
  });

  test('UMCTL DEBUG FUTURE lists the sessions', async () => {
    await client.ask('PING');
    const other = new Client(port);
    const list = await other.ask('UMCTL', 'debug', 'future');
    const lines =
      list.type === 'array'
        ? list.items.map((item) => (item.type === 'bulk' ? item.value.toString() : ''))
        : [];
    expect(lines).toHaveLength(2);
    const local = `127.0.0.1:${client.socket.localPort}`;
    expect(lines[0]).toMatch(
      new RegExp(
        `^0 \\d{4}-\\d\\d-\\d\\d \\d\\d:\\d\\d:\\d\\d session: session_id=0 peer=${local}$`,
      ),
    );
    other.socket.destroy();
  });

  test('QUIT replies, then closes', async () => {
    expect(await client.ask('QUIT')).toEqual(simple('OK'));
    await client.closed();
  });

  test.each([2, 3] as const)('a standard client works with protocol %i', async (protocol) => {
    const redis = new Redis({ port, host: '127.0.0.1', protocol, lazyConnect: true });
    await redis.connect();
    expect(await redis.ping()).toBe('PONG');
    expect(await redis.call('CONFIG', 'GET', 'reporter_id')).toBe('me');
    redis.disconnect();
    await once(redis, 'end');
  });
});

describe('bad input', () => {
  test.each([
    ['*1\r\n:1\r\n', "ERR Protocol error: expected '$', got ':'"],
    ['*99999999\r\n', 'ERR Protocol error: invalid multibulk length'],
    ['*1\r\n$999999999\r\n', 'ERR Protocol error: invalid bulk length'],
    ['PING "x\r\n', 'ERR Protocol error: unbalanced quotes in request'],
  ])(
    '%j gets an error after the pending replies, and the connection closes',
    async (bytes, text) => {
      client.socket.write(Buffer.concat([encodeCommand(['PING']), Buffer.from(bytes)]));
      expect(await client.reply()).toEqual(simple('PONG'));
      expect(await client.reply()).toEqual(error(text));
      await client.closed();
      const next = new Client(port);
      expect(await next.ask('PING')).toEqual(simple('PONG'));
      next.socket.destroy();
    },
  );

  test('an oversized request closes the connection', async () => {
    client.socket.write(`*1000\r\n${'$60000\r\n'.concat('x'.repeat(60_000), '\r\n').repeat(2)}`);
    expect(await client.reply()).toEqual(error('ERR Protocol error: too big request'));
    await client.closed();
  });

  test('client input cannot inject a reply', async () => {
    client.socket.write(encodeCommand(['NO\r\n+OK\r\n']));
    expect(await client.reply()).toMatchObject({ type: 'error' });
    expect(await client.ask('PING')).toEqual(simple('PONG'));
  });
});

describe('sessions', () => {
  test('closes only sessions that were idle for 300 s', async () => {
    const silent = new Client(port);
    await silent.ask('PING');
    clock.advance(200_000);
    expect(await client.ask('PING')).toEqual(simple('PONG'));
    clock.advance(90_000);
    expect(api.sessions()).toHaveLength(2);
    clock.advance(60_000);
    await silent.closed();
    expect(await client.ask('PING')).toEqual(simple('PONG'));
  });

  test('keeps a new connection that has not sent anything', async () => {
    await once(client.socket, 'connect');
    clock.advance(1000);
    expect(await client.ask('PING')).toEqual(simple('PONG'));
  });

  test('rejects connections over the limit without affecting the others', async () => {
    const small = create({ sessionsMax: 1 });
    const smallPort = await small.listen();
    const first = new Client(smallPort);
    expect(await first.ask('PING')).toEqual(simple('PONG'));
    const second = new Client(smallPort);
    second.socket.on('error', () => undefined);
    await second.closed();
    expect(await first.ask('PING')).toEqual(simple('PONG'));
    await small.close();
  });

  test('reports a port that is in use', async () => {
    const second = create({ address: `127.0.0.1:${port}` });
    await expect(second.listen()).rejects.toMatchObject({
      code: 'LISTEN_FAILED',
      message: expect.stringContaining(`127.0.0.1:${port}`) as string,
    });
    await second.close();
  });

  test('close ends all connections, and may be called twice', async () => {
    await client.ask('PING');
    await Promise.all([api.close(), api.close()]);
    await client.closed();
    expect(api.sessions()).toEqual([]);
    expect(clock.timerCount).toBe(0);
  });
});
