// A script runs once, whatever its error says, and the client gets that error unchanged.
import { hash } from 'node:crypto';
import { keySlot, RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { type MovingSlots, startMovingSlots } from './moving-slots.ts';
import { TextClient } from './shards.ts';

/** Keys in the lower and in the upper half of the slots. */
const [LOW, HIGH] = ['b', 'a'];
const DECLARED = "redis.call('incr', KEYS[1]) return {err=ARGV[1]}";
const KEYLESS = "redis.call('incr', ARGV[2]) return {err=ARGV[1]}";
const LIBRARY = `#!lua name=lib
redis.register_function('fail', function(keys, args) redis.call('incr', keys[1]) return {err=args[1]} end)`;

let servers: RedisServer[];

beforeAll(async () => {
  servers = await Promise.all([startRedis(), startRedis(), startRedis()]);
});

afterAll(() => Promise.all(servers.map((server) => server.stop())));

beforeEach(async () => {
  for (const { address } of servers) {
    await using server = await RawClient.connect(address);
    await server.command('FLUSHALL');
    await server.command('FUNCTION', 'LOAD', 'REPLACE', LIBRARY);
  }
});

async function start(options: ProxyServerOptions = {}): Promise<MovingSlots> {
  const cluster = await startMovingSlots(servers, options);
  onTestFinished(() => cluster.stop());
  for (const proxy of [0, 1, 2]) await cluster.sendMetadata(proxy, 0, 1);
  return cluster;
}

async function connect(address: string | null | undefined): Promise<TextClient> {
  const client = await RawClient.connect(address ?? '');
  onTestFinished(() => client.close());
  return new TextClient(client);
}

function listErrors({ proxies }: MovingSlots, key: string): string[] {
  return [
    'CLUSTERDOWN Hash slot not served',
    'ERR_CLUSTER_NOT_FOUND',
    ...proxies.map(({ address }) => `MOVED ${keySlot(key)} ${address}`),
    ...[LOW, HIGH].map((other) => `ERR a non local key in a cluster node (slot ${keySlot(other)})`),
    'ESCAPED -TRYAGAIN x',
    'NOSCRIPT No matching script. Please use EVAL.',
  ];
}

test.each<[string, ProxyServerOptions]>([
  ['the standalone port', {}],
  ['the standalone port, with guarded scripts', { controlPassword: 'control-secret' }],
  ['the standalone port, with timed commands', { slowLog: { sampleRate: 1 } }],
  ['the cluster port, with active redirection', { activeRedirection: true }],
])('on %s', async (_, options) => {
  const cluster = await start(options);
  // The last proxy has no slots.
  for (const proxy of [cluster.proxies[0]!, cluster.proxies[2]!]) {
    const isOnClusterPort = options.activeRedirection === true;
    const client = await connect(isOnClusterPort ? proxy.address : proxy.standaloneAddress);
    for (const key of [LOW, HIGH]) {
      const forms = (error: string): string[][] => [
        ['EVAL', DECLARED, '1', key, error],
        ['EVALSHA', hash('sha1', DECLARED), '1', key, error],
        ['FCALL', 'fail', '1', key, error],
        ...(isOnClusterPort ? [] : [['EVAL', KEYLESS, '0', error, key]]),
      ];
      for (const error of listErrors(cluster, key)) {
        const calls = forms(error);
        expect(await client.query(...calls)).toEqual(calls.map(() => error));
        const replies = await client.query('MULTI', calls[0]!, 'EXEC', `GETDEL ${key}`);
        expect(replies.slice(2)).toEqual([`[${error}]`, String(calls.length + 1)]);
      }
    }
  }
});

test.each([
  ['another proxy', 2],
  ['its own proxy', 0],
])('after a real redirect to %s', async (_, owner) => {
  const cluster = await start();
  // The first proxy still sends the upper half to the second one.
  await cluster.sendMetadata(0, owner, 1);
  await cluster.sendMetadata(1, owner, owner);
  await cluster.sendMetadata(2, owner, owner);
  await using server = await RawClient.connect(servers[owner]!.address);
  const client = await connect(cluster.proxies[0]!.standaloneAddress);
  const errors = listErrors(cluster, HIGH);
  const replies = client.query(...errors.map((error) => ['EVAL', DECLARED, '1', HIGH, error]));
  if (owner === 0) {
    const observer = await connect(cluster.proxies[1]!.address);
    await expect
      .poll(async () => String(await observer.query('INFO stats')))
      .toMatch(/internal_error_replies:[1-9]/);
    await cluster.sendMetadata(0, 0, 0);
  }
  expect(await replies).toEqual(errors);
  expect(await new TextClient(server).query(`GET ${HIGH}`)).toEqual([String(errors.length)]);
});
