import { onTestFinished } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { RELAXED_TIMEOUTS } from '../fixture.ts';
import type { Side } from '../lease/managed-shard.ts';
import { createProxyServer, startServerFor } from '../program-proxy.ts';

/** Starts a proxy that is destroyed when the test ends. */
export async function startProxy(options: ProxyServerOptions): Promise<ProxyServer> {
  const proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    replicationCheckIntervalMs: 50,
    ...options,
  });
  onTestFinished(() => proxy.close({ drainTimeoutMs: 0 }));
  await proxy.listen();
  return proxy;
}

/** Starts a proxy and a Redis server, which are stopped when the test ends. */
export async function startSide(
  options: ProxyServerOptions,
): Promise<{ proxy: ProxyServer; side: Side }> {
  const server = await startServerFor(options);
  onTestFinished(() => server.stop());
  const proxy = await startProxy(options);
  return { proxy, side: { proxy: proxy.address, server: server.address } };
}
