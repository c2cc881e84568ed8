import {
  createProxyServer,
  type ProxyServer,
  type ProxyServerOptions,
} from '@undermoon/proxy-core';
import { RawClient, startRedis, startRedisCluster } from '@undermoon/testkit';
import { getReplyText } from '@undermoon/resp';

/** A system under test: Redis itself, or a proxy port with its backends. */
export interface Target {
  /** The address that clients connect to. */
  readonly address: string;
  /** The servers that hold the data. */
  readonly redisAddresses: readonly string[];
  /** Their replicas, of which each has the same number. */
  readonly replicaAddresses?: readonly string[];
  stop(): Promise<void>;
}

const LAST_SLOT = '16383';
const HALVES = ['0-8191', `8192-${LAST_SLOT}`];
const DEBUG_ARGS = ['--enable-debug-command', 'yes'];
/** The testkit's default has one more database, which a proxy keeps for itself. */
const REFERENCE_ARGS = [...DEBUG_ARGS, '--databases', '16'];
const PROXY_OPTIONS = {
  address: '127.0.0.1:0',
  sockets: 'raw-handle',
  enableDebugCommand: true,
} as const;

/** Starts a standalone Redis server. */
export async function startPlainRedis(args: readonly string[] = []): Promise<Target> {
  const redis = await startRedis({ args: [...REFERENCE_ARGS, ...args] });
  return { address: redis.address, redisAddresses: [redis.address], stop: () => redis.stop() };
}

/** Starts a single-node Redis Cluster. */
export async function startClusterRedis(): Promise<Target> {
  const args = [...REFERENCE_ARGS, '--cluster-announce-ip', '127.0.0.1'];
  const [redis] = (await startRedisCluster({ args })).nodes;
  return { address: redis.address, redisAddresses: [redis.address], stop: () => redis.stop() };
}

/** Starts a proxy with one backend that owns all slots, and returns its cluster port. */
export async function startClusterPort(options: ProxyServerOptions = {}): Promise<Target> {
  const redis = await startRedis({ args: DEBUG_ARGS });
  const proxy = createProxyServer({ ...PROXY_OPTIONS, ...options });
  await proxy.listen();
  await sendMetadata(proxy, options, [redis.address, '1', `0-${LAST_SLOT}`]);
  return {
    address: proxy.address,
    redisAddresses: [redis.address],
    async stop() {
      proxy.destroy();
      await redis.stop();
    },
  };
}

/** Starts two proxies with one backend each, and returns the standalone port of the first. */
export async function startStandalonePort(options: ProxyServerOptions = {}): Promise<Target> {
  const servers = await Promise.all(HALVES.map(() => startRedis({ args: DEBUG_ARGS })));
  const proxies = HALVES.map(() =>
    createProxyServer({ ...PROXY_OPTIONS, standaloneAddress: '127.0.0.1:0', ...options }),
  );
  await Promise.all(proxies.map((proxy) => proxy.listen()));
  for (const [i, proxy] of proxies.entries()) {
    const own = servers[i]?.address ?? '';
    const peer = proxies[1 - i]?.address ?? '';
    const peerSlots = ['PEER', peer, '1', HALVES[1 - i] ?? ''];
    await sendMetadata(proxy, options, [
      own,
      '1',
      HALVES[i] ?? '',
      ...peerSlots,
      'CONFIG',
      'durability',
      'replicated',
    ]);
  }
  return {
    address: proxies[0]?.standaloneAddress ?? '',
    redisAddresses: servers.map(({ address }) => address),
    async stop() {
      for (const proxy of proxies) proxy.destroy();
      await Promise.all(servers.map((server) => server.stop()));
    },
  };
}

/** Starts a proxy in upstream mode in front of one server. */
export async function startUpstreamProxy(options: ProxyServerOptions): Promise<Target> {
  const redis = await startRedis({ args: REFERENCE_ARGS });
  const upstream = `redis://${redis.address}`;
  const proxy = createProxyServer({ ...PROXY_OPTIONS, upstream, ...options });
  await proxy.listen();
  return {
    address: proxy.address,
    redisAddresses: [redis.address],
    async stop() {
      proxy.destroy();
      await redis.stop();
    },
  };
}

/** Sends metadata to a proxy. `slots` starts with the address of its backend. */
async function sendMetadata(
  proxy: ProxyServer,
  { controlPassword }: ProxyServerOptions,
  slots: readonly string[],
): Promise<void> {
  await using client = await RawClient.connect(proxy.controlAddress ?? proxy.address);
  if (typeof controlPassword === 'string')
    await expectOk(client, 'AUTH', 'undermoon', controlPassword);
  const [redis = ''] = slots;
  await expectOk(client, 'UMCTL', 'SETREPL', '1', 'NOFLAG', 'master', 'test', redis, '0');
  await expectOk(client, 'UMCTL', 'SETCLUSTER', 'v2', '1', 'NOFLAG', 'test', ...slots);
}

async function expectOk(client: RawClient, ...args: readonly string[]): Promise<void> {
  const reply = await client.command(...args);
  if (getReplyText(reply) !== 'OK') throw new Error(`${args.join(' ')}: ${JSON.stringify(reply)}`);
}
