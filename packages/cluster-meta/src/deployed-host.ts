// The definition of a deployed host: its ports, Redis settings, Valkey version and cluster defaults. `undermoon up`,
// `startCluster`, `undermoon init`, the operator and the test harnesses import it. Compose, the charts and the Valkey
// pins cannot, so tools/e2e/test/deployed-host.test.ts compares them with it.
//
// A deployment may differ only where this file says so, and why.

import { OUTPUT_LIMIT_SETTING, type RedisSettings } from './redis-settings.ts';
import { deriveSyncSettings } from './sync-settings.ts';

/**
 * The Valkey release that undermoon bundles, deploys and is tested on. `up`, `startCluster` and `init` prefer a server
 * that is installed, because its owner has chosen it and keeps it patched.
 */
export const VALKEY_VERSION = '9.1';

/** The image of the Redis servers in Compose and Kubernetes. */
export const VALKEY_IMAGE: string = `docker.io/valkey/valkey:${VALKEY_VERSION}`;

/**
 * What a new cluster gets unless its creator chooses otherwise. The broker applies both values.
 *
 * - A cluster without replicas is `replicated` too. It acknowledges writes at once, and waits for replicas as soon as it
 *   gets some.
 * - A request by node count is `async`, because it is the API of undermoon 0.6.2, whose proxies have no other mode.
 * - The custom resource repeats the durability as its default, because the operator keeps the cluster equal to it.
 * - The numbers of shards, servers and threads have no common default. `init` derives them from the machine. A pod has
 *   one shard or chunk, because Kubernetes scales by pods. `up` and Compose stay small, because their hosts share a machine.
 */
export const CLUSTER_DEFAULTS = { replicas: 1, durability: 'replicated' } as const;

/**
 * The ports of a host. Further Redis servers follow `firstRedis`, and `getControlPort` derives the control port.
 *
 * - Kubernetes has `KUBERNETES_PROXY_PORT`. All its pods serve metrics on `proxyMetrics`, so that one rule scrapes them.
 * - In `up`, `startCluster` and Compose, the hosts share an IP address, so each has its own client ports, from
 *   7001. Their Redis servers then start at 8001, or 6379 in Compose, so that a number has only one meaning.
 * - `up` and `startCluster` open ready and metrics ports only on request, because nothing probes or scrapes them.
 * - Tests and, by default, `startCluster` use free ports, so that several clusters can run at once.
 */
export const HOST_PORTS = {
  proxy: 6001,
  standalone: 6002,
  sentinel: 6003,
  reader: 6004,
  replica: 6005,
  ready: 6006,
  firstRedis: 7001,
  broker: 7799,
  etcd: 2379,
  etcdPeer: 2380,
  proxyMetrics: 9299,
  coordinatorMetrics: 9699,
  brokerMetrics: 9799,
} as const;

/** The default cluster port on Kubernetes, where the clients of the original undermoon operator expect it. */
export const KUBERNETES_PROXY_PORT = 5299;

/**
 * The ports that every proxy opens for clients, besides its cluster port. The setting of each is `<name>_address`.
 * The replica port must also be registered with the broker, or the cluster does not announce it.
 */
export const CLIENT_PORTS = ['standalone', 'sentinel', 'reader', 'replica'] as const;

/** The name of a port in `CLIENT_PORTS`. */
export type ClientPort = (typeof CLIENT_PORTS)[number];

/** The ways in which the Redis servers of deployments differ. */
export interface RedisProfile {
  /**
   * Whether the server keeps an append-only file. Default: true. It is false where the files are discarded anyway: in
   * `up`, `startCluster`, the test kit, and pods without a persistent volume.
   */
  readonly isPersistent?: boolean;
  /**
   * The `maxmemory` that the replication buffers are sized for. Default: 0, for none, as in `up` and Compose, whose share
   * of the machine is unknown. The operator stores these sizes in the cluster instead, so that a change need not replace pods.
   */
  readonly maxMemoryBytes?: number;
  /** The server's major and minor version, such as 6.2. Parameters that it lacks are left out. Default: the latest. */
  readonly release?: number;
}

/** Returns the settings of a Redis server, except for its addresses, paths, credentials and `maxmemory`. */
export function deriveRedisSettings(profile: RedisProfile = {}): RedisSettings {
  const { isPersistent = true, maxMemoryBytes = 0, release } = profile;
  return {
    // 16 for clients, and one for the proxies.
    databases: '17',
    appendonly: isPersistent ? 'yes' : 'no',
    save: '',
    ...deriveSyncSettings(maxMemoryBytes, release),
  };
}

/** Formats settings as the command-line arguments of a Redis server. */
export function formatRedisFlags(
  settings: Readonly<Record<string, string | number | boolean>>,
): string[] {
  return Object.entries(settings).flatMap(([name, value]) => {
    const text = typeof value === 'boolean' ? (value ? 'yes' : 'no') : String(value);
    // Servers before Redis 7 do not split an argument themselves.
    return [`--${name}`, ...(name === OUTPUT_LIMIT_SETTING ? text.split(' ') : [text])];
  });
}

/** Formats settings as lines of redis.conf. */
export function formatRedisConfig(settings: RedisSettings): string {
  return Object.entries(settings)
    .map(([name, value]) => `${name} ${value || '""'}`)
    .join('\n');
}
