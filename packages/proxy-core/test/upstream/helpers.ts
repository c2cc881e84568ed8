import type { RespValue } from '@undermoon/resp';
import {
  BackgroundClients,
  RawClient,
  type RedisServer,
  type RedisServerOptions,
  startRedis,
} from '@undermoon/testkit';
import { expect, onTestFinished } from 'vitest';
import { createProxyServer, type ProxyServer, type ProxyServerOptions } from '../../src/index.ts';

/** Sends a command and returns its reply as plain data. Errors start with `-`. */
export type Send = ((...args: string[]) => Promise<unknown>) & { next(): Promise<unknown> };

/** The resources of these helpers are released when the test ends. */
export async function useRedis(options?: RedisServerOptions): Promise<RedisServer> {
  const server = await startRedis(options);
  onTestFinished(() => server.stop());
  return server;
}

export function useProxy(options: ProxyServerOptions): Promise<ProxyServer> {
  const proxy = createProxyServer({
    address: '127.0.0.1:0',
    backendConnectTimeoutMs: 30_000,
    backendTimeoutMs: 30_000,
    ...options,
  });
  onTestFinished(() => proxy.close({ drainTimeoutMs: 0 }));
  return proxy.listen();
}

/** Runs `BackgroundClients` on a proxy in this process. */
export function useBackgroundClients({ address }: ProxyServer): void {
  const exited = new Promise<never>(() => undefined);
  const proxies = [{ pid: process.pid, exited, address, standaloneAddress: null }];
  const clients = new BackgroundClients(() => proxies);
  onTestFinished(() => clients.stop());
}

export async function useClient({ address }: { readonly address: string }): Promise<Send> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  const send = async (...args: string[]) => toPlain(await client.command(...args));
  return Object.assign(send, { next: async () => toPlain(await client.reply()) });
}

function toPlain(reply: RespValue): unknown {
  if (reply.type === 'array') return reply.items.map(toPlain);
  if (reply.type === 'error') return `-${reply.value}`;
  if (reply.type === 'bulk') return reply.value.toString();
  return 'value' in reply ? reply.value : null;
}

/** Starts a master, a replica that is in sync, and a Sentinel that knows both. */
export async function useSentinelGroup(downAfterMs = 60_000) {
  const master = await useRedis();
  const replica = await useRedis({ replicaOf: master });
  const [onMaster, onReplica] = await Promise.all([useClient(master), useClient(replica)]);
  await expect.poll(() => onReplica('INFO', 'replication')).toContain('master_link_status:up');
  const sentinel = await useRedis({
    sentinel: [
      `sentinel monitor main ${master.host} ${master.port} 1`,
      `sentinel down-after-milliseconds main ${downAfterMs}`,
      `sentinel known-replica main ${replica.host} ${replica.port}`,
    ],
  });
  const upstream = { sentinel: [`redis://${sentinel.address}`], name: 'main' };
  return { master, replica, sentinel, onMaster, onReplica, upstream };
}
