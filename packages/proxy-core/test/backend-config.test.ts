// CONFIG GET and CONFIG SET for parameters of the backend servers.
import { RawClient } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { ALL_SLOTS, startFixture } from './fixture.ts';
import {
  type StandalonePair,
  startStandalonePair,
  replyToString,
  replyToStrings,
} from './standalone-fixture.ts';

const NAME = 'notify-keyspace-events';
const MUST_BE_ALONE_ERROR = `ERR CONFIG SET failed (possibly related to argument '${NAME}') - it is a Redis server parameter: set it separately from proxy parameters and outside MULTI`;

let pair: StandalonePair;
let servers: readonly RawClient[];
let clustered: RawClient;
let standalone: RawClient;

beforeAll(async () => {
  pair = await startStandalonePair();
  servers = await Promise.all(pair.redis.map(({ address }) => RawClient.connect(address)));
  clustered = await RawClient.connect(pair.proxies[0]!.address);
  standalone = await pair.connect();
});

afterEach(async () => {
  for (const server of servers) await server.command('CONFIG', 'SET', NAME, '');
});

afterAll(async () => {
  await Promise.all([...servers, clustered, standalone].map((client) => client.close()));
  await pair.stop();
});

async function flags(): Promise<(string | undefined)[]> {
  const replies = await Promise.all(servers.map((server) => server.command('CONFIG', 'GET', NAME)));
  return replies.map((reply) => replyToStrings(reply)[1]);
}

test('configures only the local servers on the cluster port', async () => {
  expect(replyToString(await clustered.command('config', 'set', NAME.toUpperCase(), 'KEA'))).toBe(
    'OK',
  );
  expect(await flags()).toEqual(['AKE', '']);
  expect(replyToStrings(await clustered.command('CONFIG', 'GET', NAME))).toEqual([NAME, 'AKE']);
});

test('configures all servers on the standalone port and delivers keyspace events', async () => {
  expect(replyToString(await standalone.command('CONFIG', 'SET', NAME, 'KEA'))).toBe('OK');
  expect(await flags()).toEqual(['AKE', 'AKE']);
  expect(replyToStrings(await standalone.command('CONFIG', 'GET', NAME))).toEqual([NAME, 'AKE']);
  await using subscriber = await pair.connect(1);
  await subscriber.command('SUBSCRIBE', '__keyevent@0__:set');
  for (const key of ['key:1', 'key:2']) {
    await standalone.command('SET', key, 'v');
    expect(replyToStrings(await subscriber.reply())).toEqual([
      'message',
      '__keyevent@0__:set',
      key,
    ]);
  }
});

test('returns proxy parameters and those of the first server from CONFIG GET', async () => {
  await servers[0]!.command('CONFIG', 'SET', 'busy-reply-threshold', '7000');
  for (const client of [clustered, standalone]) {
    const all = replyToStrings(await client.command('CONFIG', 'GET', '*'));
    expect(all[all.indexOf('busy-reply-threshold') + 1]).toBe('7000');
    expect(all).toContain('backend_timeout');
    const some = replyToStrings(
      await client.command('CONFIG', 'GET', 'LUA-TIME-LIMIT', 'maxmemory'),
    );
    expect(some).toEqual(['LUA-TIME-LIMIT', '7000', 'maxmemory', '0']);
  }
  await using client = await RawClient.connect(pair.proxies[0]!.address);
  await client.command('HELLO', '3');
  expect(await client.command('CONFIG', 'GET', 'busy-reply-*')).toMatchObject({
    type: 'map',
    entries: [[{ value: Buffer.from('busy-reply-threshold') }, { value: Buffer.from('7000') }]],
  });
});

test('exposes allow-listed parameters, but not passwords or those that undermoon depends on', async () => {
  const name = 'list-max-listpack-size';
  expect(
    replyToString(
      await standalone.command('CONFIG', 'SET', name, '7', 'Hash_Max_Listpack_Value', '9'),
    ),
  ).toBe('OK');
  for (const client of [...servers, standalone, clustered]) {
    expect(replyToStrings(await client.command('CONFIG', 'GET', name))).toEqual([name, '7']);
  }
  const all = replyToStrings(await standalone.command('CONFIG', 'GET', '*'));
  expect(all).toContain('hash-max-listpack-value');
  for (const hidden of ['requirepass', 'masterauth', 'tls-key-file-pass'])
    expect(all).not.toContain(hidden);
  expect(replyToString(await standalone.command('CONFIG', 'SET', 'requirepass', 'x'))).toMatch(
    /use ACL SETUSER default/,
  );
  expect(
    replyToString(await standalone.command('CONFIG', 'SET', 'replica-read-only', 'no')),
  ).toMatch(/cannot be changed through the proxy/);
  const unknown = ['CONFIG', 'SET', 'nosuch', '1'];
  expect(replyToString(await standalone.command(...unknown))).toBe(
    replyToString(await servers[0]!.command(...unknown)),
  );
  await standalone.command('CONFIG', 'SET', name, '-2', 'hash-max-listpack-value', '64');
});

test('forwards CONFIG RESETSTAT to the servers', async () => {
  const hits = async (): Promise<string> =>
    /keyspace_hits:\d+/.exec(replyToString(await clustered.command('INFO', 'stats')))?.[0] ?? '';
  await servers[0]!.command('SET', 'b', '1');
  await clustered.command('GET', 'b');
  expect(await hits()).not.toBe('keyspace_hits:0');
  expect(replyToString(await clustered.command('CONFIG', 'RESETSTAT'))).toBe('OK');
  expect(await hits()).toBe('keyspace_hits:0');
});

test('rejects invalid values, mixing with proxy parameters, and use inside MULTI', async () => {
  expect(replyToString(await standalone.command('CONFIG', 'SET', NAME, '?'))).toMatch(
    /^ERR CONFIG SET failed/,
  );
  const twice = ['CONFIG', 'SET', NAME, 'KEA', 'timeout', '0'];
  expect(replyToString(await standalone.command(...twice))).toBe(MUST_BE_ALONE_ERROR);
  await standalone.command('MULTI');
  await standalone.command('CONFIG', 'SET', NAME, 'KEA');
  expect(replyToStrings(await standalone.command('EXEC'))).toEqual([MUST_BE_ALONE_ERROR]);
  expect(await flags()).toEqual(['', '']);
});

test('configures all local servers from any event loop, in command order', async () => {
  const fixture = await startFixture(['0-8191', '8192-16383'], { threads: 2 });
  const clients = await Promise.all([1, 2, 3, 4].map(() => fixture.connect()));
  const direct = await Promise.all(fixture.redis.map(({ address }) => RawClient.connect(address)));
  for (const [i, client] of clients.entries()) {
    const letter = 'gxed'[i]!;
    const [set, get, echo] = await Promise.all([
      client.command('CONFIG', 'SET', NAME, `K${letter}`),
      client.command('CONFIG', 'GET', NAME),
      client.command('ECHO', 'after'),
    ]);
    expect([replyToString(set), ...replyToStrings(get), replyToString(echo)]).toEqual([
      'OK',
      NAME,
      `${letter}K`,
      'after',
    ]);
    for (const server of direct) {
      expect(replyToStrings(await server.command('CONFIG', 'GET', NAME))[1]).toBe(`${letter}K`);
    }
  }
  await Promise.all([...clients, ...direct].map((client) => client.close()));
  await fixture.stop();
});

test('fails commands that need a server when none is reachable', async () => {
  const fixture = await startFixture([ALL_SLOTS], { failureTimeoutMs: 0 });
  await using client = await fixture.connect();
  expect(replyToStrings(await client.command('CONFIG', 'GET', NAME))).toEqual([NAME, '']);
  await fixture.redis[0]!.stop();
  for (const args of [['GET', NAME, 'databases'], ['GET', NAME], ['RESETSTAT']]) {
    expect(await client.command('CONFIG', ...args)).toMatchObject({ type: 'error' });
  }
  expect(replyToStrings(await client.command('CONFIG', 'GET', 'database[s]'))).toEqual([
    'databases',
    '1',
  ]);
  expect(await client.command('CONFIG', 'SET', NAME, 'KEA')).toMatchObject({ type: 'error' });
  await fixture.stop();
});

test('exposes memory and persistence parameters in batches, in transactions and in INFO', async () => {
  const lines: readonly (readonly string[])[] = [
    ['maxmemory', '100mb', 'MAXMEMORY_policy', 'allkeys-lru'],
    ['save', '3600 1 300 100'],
    ['appendfsync', 'always'],
  ];
  for (const args of lines) {
    expect(replyToString(await standalone.command('CONFIG', 'SET', ...args))).toBe('OK');
  }
  const expected = ['maxmemory', '104857600', 'maxmemory-policy', 'allkeys-lru'];
  for (const client of [...servers, standalone, clustered]) {
    const memory = await client.command('CONFIG', 'GET', 'maxmemory', 'maxmemory-policy');
    expect(replyToStrings(memory).toSorted()).toEqual(expected.toSorted());
    expect(
      replyToStrings(await client.command('CONFIG', 'GET', 'save', 'appendfsync')).toSorted(),
    ).toEqual(['3600 1 300 100', 'always', 'appendfsync', 'save']);
    for (const more of [[], ['-25'], ['no:name', 'appendonly']]) {
      await client.command('MULTI');
      await client.command('CONFIG', 'GET', 'maxmemory-policy', ...more);
      expect(JSON.stringify(await client.command('EXEC'))).toContain(
        JSON.stringify(Buffer.from('allkeys-lru')),
      );
    }
  }
  const faulty = ['maxmemory', '1', 'maxmemory-policy', 'nosuch'];
  expect(replyToString(await standalone.command('CONFIG', 'SET', ...faulty))).toBe(
    replyToString(await servers[0]!.command('CONFIG', 'SET', ...faulty)),
  );
  const fullInfo = replyToString(await standalone.command('INFO'));
  expect(fullInfo).toContain(
    'maxmemory:209715200\r\nmaxmemory_human:200.00M\r\nmaxmemory_policy:allkeys-lru',
  );
  const part = replyToString(await clustered.command('INFO', 'memory'));
  expect(part).toContain(
    'maxmemory:104857600\r\nmaxmemory_human:100.00M\r\nmaxmemory_policy:allkeys-lru',
  );
  expect(replyToString(await clustered.command('INFO'))).toContain('maxmemory:');
  expect(replyToString(await clustered.command('INFO', 'all'))).toContain(
    'maxmemory_policy:allkeys-lru',
  );
  for (const args of [
    ['maxmemory', '0', 'maxmemory-policy', 'noeviction'],
    ['save', ''],
    ['appendfsync', 'everysec'],
  ]) {
    await standalone.command('CONFIG', 'SET', ...args);
  }
});
