import type { RespValue } from '@undermoon/resp';
import { freePort, RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { RELAXED_TIMEOUTS } from './fixture.ts';
import type { Pair } from './replicated.ts';

/** Four servers (two masters and two replicas) and helpers that clean up after each test. */
export interface Replicated {
  readonly servers: readonly RedisServer[];
  /** Starts a proxy that is destroyed after the test. */
  readonly startProxy: (options?: ProxyServerOptions) => Promise<ProxyServer>;
  /** Closes a client at the end of the test. */
  readonly keep: (client: RawClient) => RawClient;
}

/** Starts four Redis servers for a test file. Before each test they are running, empty and masters. */
export function useReplicated(defaults: ProxyServerOptions = {}): Replicated {
  const servers: RedisServer[] = [];
  const proxies: ProxyServer[] = [];
  const clients: RawClient[] = [];
  beforeAll(async () => {
    servers.push(...(await Promise.all(Array.from({ length: 4 }, () => startRedis()))));
  });
  afterAll(() => Promise.all(servers.map((server) => server.stop())));
  beforeEach(async () => {
    for (const server of servers) if (!server.isRunning) await server.restart();
    for (const { address } of servers) {
      await using direct = await RawClient.connect(address);
      await direct.command('REPLICAOF', 'NO', 'ONE');
      await direct.command('CONFIG', 'SET', 'replica-serve-stale-data', 'yes');
      await direct.command('FLUSHALL');
      await direct.command('FUNCTION', 'FLUSH');
    }
  });
  afterEach(async () => {
    for (const client of clients.splice(0)) await client.close();
    for (const proxy of proxies.splice(0)) proxy.destroy();
  });
  const startProxy = async (options: ProxyServerOptions = {}): Promise<ProxyServer> => {
    const proxy = createProxyServer({
      ...RELAXED_TIMEOUTS,
      address: `127.0.0.1:${await freePort()}`,
      replicationCheckIntervalMs: 50,
      ...defaults,
      ...options,
    });
    await proxy.listen();
    proxies.push(proxy);
    return proxy;
  };
  const keep = (client: RawClient): RawClient => {
    clients.push(client);
    return client;
  };
  return { servers, startProxy, keep };
}

/** Suspends a server, without closing its connections, until the returned function is called or the test ends. */
export function freeze({ pid }: RedisServer): () => void {
  process.kill(pid, 'SIGSTOP');
  const thaw = (): void => void process.kill(pid, 'SIGCONT');
  onTestFinished(thaw);
  return thaw;
}

/** Sends a command and returns its reply as a string. */
export async function query(client: RawClient, line: string): Promise<string> {
  return formatReply(await client.command(...line.split(' ')));
}

export function formatReply(reply: RespValue): string {
  if (reply.type === 'array') return `[${reply.items.map(formatReply).join(' ')}]`;
  return 'value' in reply ? String(reply.value) : reply.type;
}

/** Sets a key on the master and waits until the replica has it. */
export async function put({ master }: Pair, key: string, value: string): Promise<void> {
  await using direct = await RawClient.connect(master.address);
  await direct.command('SET', key, value);
  expect(await query(direct, 'WAIT 1 10000')).toBe('1');
}

/** Waits until the proxy has found a receipt overdue and has sent another. */
export async function awaitRetry({ direct }: { readonly direct: RawClient }): Promise<void> {
  await direct.command('CONFIG', 'RESETSTAT');
  const twice = /cmdstat_spublish:calls=(?:[2-9]|\d\d)/;
  await expect.poll(() => query(direct, 'INFO commandstats')).toMatch(twice);
}
