import type { RespValue } from '@undermoon/resp';
import { freePorts, RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';

/** Two proxies, each with a standalone port and one Redis server that owns half of the slots. */
export interface StandalonePair {
  readonly redis: readonly RedisServer[];
  readonly proxies: readonly ProxyServer[];
  /** Connects to the standalone port of the given proxy. */
  connect(index?: number): Promise<RawClient>;
  stop(): Promise<void>;
}

export const HALVES = ['0-8191', '8192-16383'] as const;

export async function startStandalonePair(
  options: ProxyServerOptions = {},
  serverArgs: readonly string[] = [],
): Promise<StandalonePair> {
  const redis = await Promise.all(HALVES.map(() => startRedis({ args: serverArgs })));
  // Use fixed ports, because some tests restart a proxy at the same address.
  const ports = await freePorts(HALVES.length);
  const proxies = ports.map((port) =>
    createProxyServer({
      ...RELAXED_TIMEOUTS,
      address: `127.0.0.1:${port}`,
      standaloneAddress: '127.0.0.1:0',
      ...options,
    }),
  );
  await Promise.all(proxies.map((proxy) => proxy.listen()));
  for (const [i, proxy] of proxies.entries()) {
    const own = redis[i]?.address ?? '';
    const peer = proxies[1 - i]?.address ?? '';
    await setCluster(proxy, [[own, HALVES[i] ?? '']], { peers: [[peer, HALVES[1 - i] ?? '']] });
  }
  return {
    redis,
    proxies,
    connect: (index = 0) => RawClient.connect(proxies[index]?.standaloneAddress ?? ''),
    async stop() {
      for (const proxy of proxies) proxy.destroy();
      // Plugins can still write files until the proxy has closed.
      await Promise.all(proxies.map((proxy) => proxy.close()));
      await Promise.all(redis.map((server) => server.stop()));
    },
  };
}

/** Converts a non-array reply to a string. */
export function replyToString(reply: RespValue | undefined): string {
  if (reply === undefined) return '(none)';
  return 'value' in reply ? String(reply.value) : JSON.stringify(reply);
}

/** Converts the elements of an array reply to strings. */
export function replyToStrings(reply: RespValue | undefined): string[] {
  if (reply?.type !== 'array') throw new Error(`expected an array, got: ${replyToString(reply)}`);
  return reply.items.map(replyToString);
}
