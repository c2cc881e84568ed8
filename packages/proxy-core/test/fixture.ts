import { applyRules } from '@undermoon/acl';
import { type ClusterUser, encodeUserSet } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import type { RawClient, RedisServer } from '@undermoon/testkit';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { connectAsAdmin, connectTo, createProxyServer, startServerFor } from './program-proxy.ts';

export const ALL_SLOTS = '0-16383';

/** Effectively disables the timeout for pausing event loops, since a loaded machine can exceed the default. */
export const RELAXED_TIMEOUTS = { loopHoldTimeoutMs: 60_000 } as const;

/** Commands wait 1.5 s for a server that is down, instead of 20 s. */
export const SHORT_HOLD = { failureTimeoutMs: 375 } as const;

/** Commands wait 600 ms. A deadline can expire two ticks early, so a much shorter wait fails even a healthy server. */
export const SHORTEST_HOLD = { failureTimeoutMs: 150 } as const;

/** Clients share one connection to each server, whatever the load. */
export const ONE_CONNECTION = { backendConnNum: 1, backendConnNumLarge: 1 } as const;

/** A proxy with real Redis servers. `stop` shuts all of them down. */
export interface Fixture {
  readonly redis: readonly RedisServer[];
  readonly proxy: ProxyServer;
  connect(): Promise<RawClient>;
  stop(): Promise<void>;
}

/**
 * Starts one Redis server per range and a proxy that serves `ranges[i]` from server i. The ranges in `peers` are
 * assigned to other proxies.
 */
export async function startFixture(
  ranges: readonly string[],
  options: ProxyServerOptions = {},
  peers: readonly (readonly [address: string, range: string])[] = [],
): Promise<Fixture> {
  const redis = await Promise.all(ranges.map(() => startServerFor(options)));
  const proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    ...options,
  });
  await proxy.listen();
  await setCluster(
    proxy,
    redis.map((server, i) => [server.address, ranges[i] ?? ALL_SLOTS]),
    { peers },
  );
  return {
    redis,
    proxy,
    connect: () => connectTo(proxy),
    async stop() {
      proxy.destroy();
      await Promise.all(redis.map((server) => server.stop()));
    },
  };
}

/** Builds a user from ACL SETUSER rules, separated by spaces. */
export function createUser(
  name: string,
  rules: string,
  limits: Partial<ClusterUser> = {},
): ClusterUser {
  const definition = applyRules(null, rules.split(' '));
  if (!definition.ok) throw new Error(definition.message);
  return { name, rules: definition.value, maxConnections: 0, maxCommandsPerSecond: 0, ...limits };
}

/** Sends UMCTL SETREPL (unless `roles` is false) and SETCLUSTER, like a coordinator. */
export async function setCluster(
  proxy: ProxyServer,
  local: readonly (readonly [address: string, range: string])[],
  options: {
    peers?: readonly (readonly [string, string])[];
    epoch?: number;
    roles?: boolean;
    config?: readonly (readonly [field: string, value: string])[];
    /** The cluster's ACL users, as a broker stores them. */
    users?: readonly ClusterUser[];
    name?: string;
  } = {},
): Promise<void> {
  const epoch = String(options.epoch ?? 1);
  const peers = options.peers ?? [];
  const client = await connectAsAdmin(proxy);
  const replies: RespValue[] = [];
  if (options.roles !== false) {
    const roles = [...new Map(local).keys()].flatMap((address) => ['master', 'test', address, '0']);
    replies.push(await client.command('UMCTL', 'SETREPL', epoch, 'NOFLAG', ...roles));
  }
  const args = local.flatMap(([address, range]) => [address, '1', range]);
  const others = peers.flatMap(([address, range]) => [address, '1', range]);
  const part = others.length > 0 ? ['PEER', ...others] : [];
  const fields = options.config === undefined ? [] : ['CONFIG', ...options.config.flat()];
  const setCommand = ['UMCTL', 'SETCLUSTER', 'v2', epoch, 'NOFLAG', options.name ?? 'test'];
  const users =
    options.users === undefined
      ? []
      : ['USERS', encodeUserSet({ version: Number(epoch), requestIds: [], users: options.users })];
  replies.push(await client.command(...setCommand, ...args, ...part, ...users, ...fields));
  await client.close();
  for (const reply of replies) {
    if (reply.type !== 'simple') throw new Error(`metadata refused: ${JSON.stringify(reply)}`);
  }
}
