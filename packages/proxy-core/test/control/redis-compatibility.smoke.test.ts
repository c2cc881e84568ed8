import { getEngineKind, type RedisServer, startRedis, toRedis7Wording } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { ProxyControl } from '../../src/control/control-plane.ts';
import type { ProxyServer } from '../../src/index.ts';
import { createProxyServer } from '../program-proxy.ts';
import { executeControl, createControl } from './control-fixture.ts';
import { RedisProbe } from './redis-probe.ts';

// Compares a Redis server in cluster mode with a proxy that announces the same address.
let redis: RedisServer;
let probe: RedisProbe;
let probe3: RedisProbe;
let control: ProxyControl;
let proxy: ProxyServer;

beforeAll(async () => {
  redis = await startRedis({
    args: ['--cluster-enabled', 'yes', '--cluster-announce-ip', '127.0.0.1'],
  });
  probe = await RedisProbe.open(redis.port);
  probe3 = await RedisProbe.open(redis.port);
  await probe3.query(['HELLO', '3']);
  const slots = ['0', '100', '200', '200', '300', '999'];
  await expectAccepted(probe.query(['CLUSTER', 'ADDSLOTSRANGE', ...slots]));
  await expectAccepted(probe.query(['CLUSTER', 'SET-CONFIG-EPOCH', '1']));
  // Newer servers count their masters only two seconds after they start.
  await vi.waitUntil(
    async () => (await probe.query(['CLUSTER', 'INFO'])).includes('cluster_size:1'),
    { timeout: 55_000 },
  );
  proxy = createProxyServer({ address: '127.0.0.1:0' });
  await proxy.listen();
  control = createControl(redis.address);
  const args = 'UMCTL SETCLUSTER v2 1 NOFLAG c 127.0.0.1:1 2 0-100 200-200 127.0.0.1:2 1 300-999';
  await expectAccepted(executeControl(control, args.split(' ')));
});

async function expectAccepted(reply: string | Promise<string>): Promise<void> {
  const text = await reply;
  if (text !== '+OK\r\n') throw new Error(text);
}

afterAll(async () => {
  probe.close();
  probe3.close();
  control.destroy();
  proxy.destroy();
  await redis.stop();
});

/** Returns both replies with the node IDs masked. */
async function both(line: string, protocol: 2 | 3): Promise<{ ours: string; theirs: string }> {
  const args = line.split(' ');
  const theirs = await (protocol === 2 ? probe : probe3).query(args);
  const ours = executeControl(control, args, protocol);
  return { ours: withoutIds(ours), theirs: withoutIds(withoutAdditions(line, theirs)) };
}

/** Removes the fields that Redis 8 and Valkey have added. */
function withoutAdditions(line: string, reply: string): string {
  if (line === 'CLUSTER INFO') {
    const [header = '', text = ''] = toRedis7Wording(reply).split(/(?<=^.\d+)\r\n/);
    return `${header.charAt(0)}${text.length - 2}\r\n${text}`;
  }
  if (line !== 'CLUSTER SHARDS' || getEngineKind() !== 'valkey') return reply;
  return reply
    .replace(/^\*1\r\n\*6/, '*1\r\n*4')
    .replace(/^\*1\r\n%3/, '*1\r\n%2')
    .replace(/\$2\r\nid\r\n\$40\r\n\w+\r\n$/, '');
}

function withoutIds(reply: string): string {
  return reply.replaceAll(/[0-9a-f]{40}/g, '<id>');
}

describe.each([2, 3] as const)('Redis compatibility in RESP%i', (protocol) => {
  test.each([
    'CLUSTER NODES',
    'CLUSTER SLOTS',
    'CLUSTER SHARDS',
    'CLUSTER INFO',
    'CLUSTER MYID',
    'CLUSTER LINKS',
    'CLUSTER KEYSLOT {user1000}.following',
    'CLUSTER REPLICAS abc',
    'CLUSTER SLAVES abc',
    'CONFIG GET save',
    'CONFIG GET SAVE',
    'CONFIG GET appendonly',
    'CONFIG GET maxclients',
    'CONFIG GET no-such-parameter',
    'CONFIG GET maxc[k-m]ients',
    'CONFIG GET notify-keyspace-event? notify-keyspace-events',
    'CONFIG SET maxclients 1 maxclients',
    'CONFIG SET nosuch 1',
    'CONFIG SET n\u0000o \xff',
    'CLUSTER REPLICAS a\u0000b\xff',
    'CLUSTER SLAVES \xff\r\n',
    'CONFIG SET maxclients abc',
    'CONFIG SET maxclients 0',
    'CONFIG SET maxclients 100000000000000000000',
    'CONFIG SET maxclients 100 maxclients 200',
    'CONFIG SET maxclients 100',
    'CONFIG GET maxclients',
    'CONFIG SET cluster-enabled no',
    'CONFIG SET maxclients 10000',
    'CONFIG RESETSTAT',
    'INFO nosuch',
    'INFO cluster',
  ])('replies like Redis to %s', async (line) => {
    const { ours, theirs } = await both(line, protocol);
    expect(ours).toBe(theirs);
  });

  // These commands are handled before they reach the control plane.
  test.each([
    'CLUSTER',
    'CLUSTER NOSUCH',
    'CLUSTER NOSUCH with arguments',
    'CLUSTER KEYSLOT',
    'CLUSTER KEYSLOT a b',
    'CLUSTER NODES x',
    'CLUSTER SLOTS x',
    'CLUSTER MYID x',
    'CLUSTER REPLICAS',
    'CONFIG',
    'CONFIG NOSUCH',
    'CONFIG GET',
    'CONFIG SET',
    'CONFIG SET maxclients',
    'CONFIG RESETSTAT x',
  ])('replies like Redis to %s through a complete proxy', async (line) => {
    const proxyProbe = await RedisProbe.open(Number(proxy.address.split(':')[1]));
    await proxyProbe.query(['HELLO', `${protocol}`]);
    const ours = await proxyProbe.query(line.split(' '));
    proxyProbe.close();
    expect(ours).toBe(await (protocol === 2 ? probe : probe3).query(line.split(' ')));
  });
});
