// Fetching scripts that were loaded through another proxy of the cluster.
import { createHash } from 'node:crypto';
import { createServer, type Server } from 'node:net';
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { encodeCommand } from '@undermoon/resp';
import { RawClient, type RedisServer, startRedis, listenAsProxy } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { recordTranscript } from './reference.ts';

const PASSWORD = 'secret of the clients';
const RANGES = ['0-8191', '8192-16383'] as const;
// b is in the first range, a in the second.
const KEYS = ['b', 'a'] as const;

let servers: RedisServer[] = [];
let proxies: ProxyServer[] = [];
let clients: RawClient[] = [];

beforeEach(async () => {
  servers = await Promise.all(RANGES.map(() => startRedis()));
  proxies = await Promise.all(RANGES.map(() => startProxy()));
  const [first, second] = proxies;
  const [one, two] = servers;
  await setCluster(first!, [[one!.address, RANGES[0]]], { peers: [[second!.address, RANGES[1]]] });
  await setCluster(second!, [[two!.address, RANGES[1]]], { peers: [[first!.address, RANGES[0]]] });
  clients = await Promise.all(proxies.map(({ address }) => connect(address)));
});

afterEach(async () => {
  await Promise.all(clients.map((client) => client.close()));
  for (const proxy of proxies) proxy.destroy();
  await Promise.all(servers.map((server) => server.stop()));
});

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const proxy = createProxyServer({
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
    password: PASSWORD,
    // All of these proxies are responsive, so the lookup never needs to time out.
    internalLimits: { scriptLookupMs: 30_000 },
    ...options,
  });
  await proxy.listen();
  return proxy;
}

async function connect(address: string): Promise<RawClient> {
  const client = await RawClient.connect(address);
  await client.command('AUTH', PASSWORD);
  return client;
}

function sha1Hex(script: string): string {
  return createHash('sha1').update(script).digest('hex');
}

async function fetchReplies(client: RawClient, lines: readonly string[]): Promise<string[]> {
  const replies = await recordTranscript(client, lines);
  return replies.map((reply, i) => reply.slice((lines[i]?.length ?? 0) + 4));
}

const NOSCRIPT = '-NOSCRIPT No matching script. Please use EVAL.\r\n';

test.each(['SCRIPT LOAD', 'EVAL'])(
  'runs EVALSHA on one proxy after %s on the other',
  async (command) => {
    const [first, second] = clients;
    // The script has trailing whitespace and invalid UTF-8, so it must be transferred byte for byte.
    const script = Buffer.from('return redis.call("INCRBY", KEYS[1], 2) -- \xff\r\n ', 'latin1');
    const digest = createHash('sha1').update(script).digest('hex');
    if (command === 'EVAL') await first!.command('EVAL', script, '1', KEYS[0]);
    else await first!.command('SCRIPT', 'LOAD', script);
    const calls = [
      'SET a 1',
      `EVALSHA ${digest} 1 a`,
      'INCR a',
      `evalsha ${digest.toUpperCase()} 1 a`,
    ];
    await second!.send(Buffer.concat(calls.map((line) => encodeCommand(line.split(' ')))));
    expect(await second!.replies(4)).toMatchObject(['OK', 3, 4, 6].map((value) => ({ value })));
    await servers[1]!.restart();
    await expect
      .poll(() => fetchReplies(second!, [`EVALSHA ${digest} 1 n{a}`]))
      .toEqual([':2\r\n']);
  },
);

test('fetches scripts inside MULTI, for SCRIPT EXISTS and on the standalone port', async () => {
  const [first, second] = clients;
  const scripts = [1, 2, 3].map((n) => `return ${n}`);
  const digests = scripts.map(sha1Hex);
  for (const script of scripts) await first!.command('SCRIPT', 'LOAD', script);
  const [one, two, three] = digests;
  expect(await fetchReplies(second!, ['MULTI', `EVALSHA ${one} 1 a`, 'PING', 'EXEC'])).toEqual([
    '+OK\r\n',
    '+QUEUED\r\n',
    '+QUEUED\r\n',
    '*2\r\n:1\r\n+PONG\r\n',
  ]);
  const unknown = sha1Hex('return 4');
  expect(await fetchReplies(second!, [`SCRIPT EXISTS ${two} ${unknown} x`])).toEqual([
    '*3\r\n:1\r\n:0\r\n:0\r\n',
  ]);
  expect(await fetchReplies(second!, ['MULTI', `SCRIPT EXISTS ${two} ${unknown}`, 'EXEC'])).toEqual(
    ['+OK\r\n', '+QUEUED\r\n', '*1\r\n*2\r\n:1\r\n:0\r\n'],
  );
  const standalone = await connect(proxies[1]!.standaloneAddress ?? '');
  const calls = KEYS.map((key) => `EVALSHA ${three} 1 ${key}`);
  expect(await fetchReplies(standalone, calls)).toEqual([':3\r\n', ':3\r\n']);
  await standalone.close();
});

test.for([
  ['async', NOSCRIPT],
  ['invalid', ':7\r\n'],
])('follows the server for SCRIPT FLUSH %s in a transaction', async ([option, reply]) => {
  const lines = ['EVAL return(7) 1 b', 'MULTI', `SCRIPT FLUSH ${option}`, 'EXEC'];
  await fetchReplies(clients[0]!, lines);
  await expect
    .poll(() => fetchReplies(clients[1]!, [`EVALSHA ${sha1Hex('return(7)')} 1 a`]))
    .toEqual([reply]);
});

test('applies SCRIPT FLUSH to the whole cluster', async () => {
  const [first, second] = clients;
  const digest = sha1Hex('return 1');
  await first!.command('SCRIPT', 'LOAD', 'return 1');
  const call = `EVALSHA ${digest} 1 a`;
  expect(await fetchReplies(second!, [call, 'SCRIPT FLUSH', call])).toEqual([
    ':1\r\n',
    '+OK\r\n',
    NOSCRIPT,
  ]);
  expect(await fetchReplies(first!, [`EVALSHA ${digest} 1 b`])).toEqual([NOSCRIPT]);
  await first!.command('SCRIPT', 'LOAD', 'return 1');
  await first!.command('MULTI');
  await first!.command('SCRIPT', 'FLUSH');
  await first!.command('EXEC');
  await expect
    .poll(() => fetchReplies(second!, [`SCRIPT EXISTS ${digest}`]))
    .toEqual(['*1\r\n:0\r\n']);
});

test('serves scripts only to authenticated proxies', async () => {
  await clients[0]!.command('SCRIPT', 'LOAD', 'return 1');
  const digest = sha1Hex('return 1');
  await clients[0]!.command('AUTH', 'undermoon-peer', PASSWORD);
  expect(await fetchReplies(clients[0]!, [`UMCTL SCRIPT GET ${digest}`, 'UMCTL SCRIPT X'])).toEqual(
    ['$8\r\nreturn 1\r\n', '-ERR expected UMCTL SCRIPT GET <digest>, PUT <script> or FLUSH\r\n'],
  );
  await using anonymous = await RawClient.connect(proxies[0]!.address);
  expect(await fetchReplies(anonymous, [`UMCTL SCRIPT GET ${digest}`])).toEqual([
    '-NOAUTH Authentication required.\r\n',
  ]);
});

test('does not remember a script that failed to compile, on any proxy', async () => {
  const [first, second] = clients;
  const digest = sha1Hex('return (');
  expect((await first!.command('EVAL', 'return (', '1', 'b')).type).toBe('error');
  const calls = [`SCRIPT EXISTS ${digest}`, `EVALSHA ${digest} 1 b`];
  expect(await fetchReplies(first!, calls)).toEqual(['*1\r\n:0\r\n', NOSCRIPT]);
  expect(await fetchReplies(second!, [`EVALSHA ${digest} 1 a`])).toEqual([NOSCRIPT]);
});

/** Starts a fake proxy that records requests and replies with nothing or with the wrong script. */
async function startFaultyPeer(
  reply: string,
): Promise<{ server: Server; address: string; asked: string[] }> {
  const asked: string[] = [];
  const server = createServer((socket) => {
    socket.on('data', (bytes) => {
      asked.push(...(String(bytes).match(/[0-9a-f]{40}/g) ?? []));
      socket.write(bytes.includes('AUTH') ? '+OK\r\n' : reply);
    });
    socket.on('error', () => undefined);
  });
  return { server, address: await listenAsProxy(server), asked };
}

test.each(['', '$8\r\nreturn 2\r\n', '$-1\r\n', '-ERR Invalid sub command\r\n'])(
  'queries a peer that replies %j once for all waiting clients and does not hang',
  async (reply) => {
    const { server, address, asked } = await startFaultyPeer(reply);
    const peers = [[address, '8192-16383']] as const;
    const fixture = await startFixture(
      [RANGES[0]],
      { internalLimits: { scriptLookupMs: 50 } },
      peers,
    );
    const waiting = await Promise.all(Array.from({ length: 5 }, () => fixture.connect()));
    const digest = sha1Hex('return 1');
    const call = [`EVALSHA ${digest} 1 b`, 'PING'];
    for (const replies of await Promise.all(waiting.map((one) => fetchReplies(one, call)))) {
      expect(replies).toEqual([NOSCRIPT, '+PONG\r\n']);
    }
    // The lookup can time out before the peer has got the request.
    await expect.poll(() => asked).toEqual([digest]);
    // A script that is loaded locally is available immediately.
    await waiting[0]!.command('SCRIPT', 'LOAD', 'return 1');
    expect(await fetchReplies(waiting[1]!, call)).toEqual([':1\r\n', '+PONG\r\n']);
    expect(asked).toEqual([digest]);
    await Promise.all(waiting.map((one) => one.close()));
    await fixture.stop();
    server.close();
  },
);

test('limits concurrent script lookups and cached results', async () => {
  const { server, address, asked } = await startFaultyPeer('');
  const limits = { scriptLookupsMax: 1, scriptDigestsMax: 2, scriptLookupMs: 54_321 };
  let giveUp = (): void => undefined;
  const after: Clock['after'] = (delayMs, callback) => {
    if (delayMs !== limits.scriptLookupMs) return systemClock.after(delayMs, callback);
    giveUp = callback;
    return () => undefined;
  };
  const options = { internalLimits: limits, clock: { ...systemClock, after } };
  const fixture = await startFixture([ALL_SLOTS], options, [[address, '0-16383']]);
  const waiting = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()));
  const digests = waiting.map((_, i) => sha1Hex(`return ${i}`));
  const [first = '', ...others] = digests;
  const slow = fetchReplies(waiting[0]!, [`EVALSHA ${first} 1 b`]);
  await expect.poll(() => asked).toEqual([first]);
  for (const [i, digest] of others.entries()) {
    expect(await fetchReplies(waiting[i + 1]!, [`EVALSHA ${digest} 1 b`])).toEqual([NOSCRIPT]);
  }
  giveUp();
  expect(await slow).toEqual([NOSCRIPT]);
  expect(asked).toEqual([first]);
  await Promise.all(waiting.map((one) => one.close()));
  await fixture.stop();
  server.close();
});

test('shares a script that one event loop ran with the other loops', async () => {
  const fixture = await startFixture([ALL_SLOTS], { threads: 2 });
  const all = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()));
  await all[0]!.command('EVAL', 'return 1', '1', 'a');
  // The restart empties the server's script cache, so the proxy has to load the script again.
  await fixture.redis[0]!.restart();
  const call = `EVALSHA ${sha1Hex('return 1')} 1 a`;
  for (const client of all) {
    await expect.poll(() => fetchReplies(client, ['GET a'])).toEqual(['$-1\r\n']);
    expect(await fetchReplies(client, [call, `UMCTL SCRIPT GET ${sha1Hex('return 1')}`])).toEqual([
      ':1\r\n',
      '$8\r\nreturn 1\r\n',
    ]);
  }
  await Promise.all(all.map((client) => client.close()));
  await fixture.stop();
});
