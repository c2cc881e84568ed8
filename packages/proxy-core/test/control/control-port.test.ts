// The control port has its own listener, logins and connection limit.
import { once } from 'node:events';
import { createServer } from 'node:net';
import { getControlAddress, getSyncState } from '@undermoon/cluster-meta';
import { listenAsProxy, RawClient, startRedis } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { setCluster } from '../fixture.ts';
import { ManagedShard } from '../lease/managed-shard.ts';
import { createProxyServer } from '../program-proxy.ts';
import { startProxy, startSide } from '../tls/tls-fixture.ts';
import { formatReply, query } from '../use-replicated.ts';

const CONTROL = 'a-long-control-password';
const PASSWORDS = { password: 'client', controlPassword: CONTROL };
const FULL = /^ERR max number of clients reached/;

async function connect(address: string | null, login?: string): Promise<RawClient> {
  const client = await RawClient.connect(address ?? '');
  onTestFinished(() => client.close());
  if (login !== undefined) expect(await query(client, `AUTH ${login}`)).toBe('OK');
  return client;
}

/** Takes the only place of a proxy with `clientsMax: 1`. */
async function fill(proxy: ProxyServer): Promise<RawClient> {
  const client = await connect(proxy.address, 'client');
  const rejected = await connect(proxy.address);
  expect(formatReply(await rejected.reply())).toMatch(FULL);
  return client;
}

describe('a proxy that is full of clients', () => {
  test.each([1, 2])('gets metadata and a lease, with %i threads', async (threads) => {
    const options: ProxyServerOptions = {
      ...PASSWORDS,
      clientsMax: 1,
      threads,
    };
    const [master, replica] = await Promise.all([startSide(options), startSide(options)]);
    const [client] = await Promise.all([fill(master.proxy), fill(replica.proxy)]);
    const shard = await ManagedShard.start(master.side, replica.side, { password: CONTROL });
    expect(getSyncState(shard.sync)).toBe('in-sync');
    await expect.poll(() => query(client, 'SET key 1')).toBe('OK');
    expect([master.proxy.clientCount, replica.proxy.clientCount]).toEqual([1, 1]);
  });

  test('serves the commands and subscriptions of other proxies', async () => {
    const owner = await startSide({ ...PASSWORDS, clientsMax: 1 });
    const other = await startSide({ ...PASSWORDS, standaloneAddress: '127.0.0.1:0' });
    const idle = await fill(owner.proxy);
    await setCluster(owner.proxy, [[owner.side.server, '1-16383']], {
      peers: [[other.side.proxy, '0-0']],
    });
    await setCluster(other.proxy, [[other.side.server, '0-0']], {
      peers: [[owner.side.proxy, '1-16383']],
    });
    const client = await connect(other.proxy.standaloneAddress, 'client');
    expect(await query(client, 'RPUSH list a')).toBe('1');
    expect(await query(client, 'BLPOP list 1')).toBe('[list a]');
    await query(client, 'SUBSCRIBE news');
    await query(idle, 'PUBLISH news hello');
    expect(formatReply(await client.reply())).toBe('[message news hello]');
  });
});

describe('the connection limit', () => {
  const options = { ...PASSWORDS, controlConnectionsMax: 8 };

  test('closes the oldest connection without a system login to make room', async () => {
    const { controlAddress } = await startProxy(options);
    const coordinator = await connect(controlAddress, `undermoon ${CONTROL}`);
    const strangers: RawClient[] = [];
    for (let i = 0; i < 7; i++) strangers.push(await connect(controlAddress));
    await connect(controlAddress, `undermoon ${CONTROL}`);
    await expect(strangers[0]!.reply()).rejects.toThrow(/closed|ECONNRESET/);
    expect(await query(strangers[1]!, 'PING')).toMatch(/^NOAUTH/);
    expect(await query(coordinator, 'UMCTL GETEPOCH')).toBe('0');
  });

  test('keeps a quarter free of forwarded commands, and is never exceeded', async () => {
    const proxy = await startProxy(options);
    const { controlAddress } = proxy;
    for (let i = 0; i < 6; i++) await connect(controlAddress, `undermoon-peer ${CONTROL}`);
    const peer = await connect(controlAddress);
    expect(await query(peer, `AUTH undermoon-peer ${CONTROL}`)).toMatch(FULL);
    expect(await query(peer, 'GET key')).toMatch(FULL);
    for (let i = 0; i < 2; i++) await connect(controlAddress, `undermoon ${CONTROL}`);
    expect(formatReply(await (await connect(controlAddress)).reply())).toMatch(FULL);
    await connect(proxy.address, 'client');
    expect(proxy.clientCount).toBe(1);
  });
});

test.each(['AUTH', 'HELLO 2 AUTH'])('%s keeps each user to its ports', async (command) => {
  const any = '127.0.0.1:0';
  const proxy = await startProxy({ ...PASSWORDS, standaloneAddress: any, replicaAddress: any });
  const logIn = async (address: string | null, login: string): Promise<string> =>
    query(await connect(address), `${command} ${login}`);
  for (const user of ['undermoon', 'undermoon-peer']) {
    expect(await logIn(proxy.controlAddress, `${user} ${CONTROL}`)).not.toContain('WRONGPASS');
    for (const address of [proxy.address, proxy.standaloneAddress, proxy.replicaAddress])
      expect(await logIn(address, `${user} ${CONTROL}`)).toMatch(/^WRONGPASS .* control port/);
  }
  expect(await logIn(proxy.controlAddress, 'default client')).toMatch(/^WRONGPASS .* control port/);
});

test('accepts system logins on both ports next to undermoon 0.6', async () => {
  const proxy = await startProxy({ password: 'client', allowUnauthenticatedControl: true });
  for (const address of [proxy.address, proxy.controlAddress])
    expect(await query(await connect(address, 'undermoon client'), 'ACL WHOAMI')).toBe('undermoon');
});

test('fails to start if the control port is taken, and frees the cluster port', async () => {
  const holder = createServer();
  const address = await listenAsProxy(holder);
  const proxy = createProxyServer({ address });
  onTestFinished(() => proxy.destroy());
  await expect(proxy.listen()).rejects.toMatchObject({
    code: 'LISTEN_FAILED',
    message: `cannot listen on ${getControlAddress(address)}: address already in use. It is the control port of ${address}: free it, or change address`,
  });
  await once(holder.close(), 'close');
  expect((await proxy.listen()).controlAddress).toBe(getControlAddress(address));
});

test('a proxy without ports gets control connections through handle()', async () => {
  const proxy = await startProxy({ ...PASSWORDS, address: null, clientsMax: 1 });
  expect(proxy.controlAddress).toBeNull();
  const server = createServer((socket) => proxy.handle(socket, { port: 'control' }));
  onTestFinished(() => void server.close());
  const address = getControlAddress(await listenAsProxy(server));
  for (let i = 0; i < 2; i++) await connect(address, `undermoon ${CONTROL}`);
  expect(proxy.clientCount).toBe(0);
});

test('upstream mode has no control port', async () => {
  await using redis = await startRedis();
  const proxy = await startProxy({ upstream: `redis://${redis.address}` });
  expect(proxy.controlAddress).toBeNull();
});
