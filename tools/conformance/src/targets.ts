import { createProxyServer, type ProxyServerOptions } from '@undermoon/proxy-core';
import { RawClient, startRedis, startRedisCluster } from '@undermoon/testkit';
import { textOf } from '@undermoon/resp';

/** What clients can be sent to: Redis itself, or a port of a proxy with its servers. */
export interface Target {
  /** Where clients connect. */
  readonly address: string;
  /** The servers that hold the data. */
  readonly redisAddresses: readonly string[];
  stop(): Promise<void>;
}

const LAST_SLOT = '16383';
const HALVES = ['0-8191', `8192-${LAST_SLOT}`];
const DEBUG_ARGS = ['--enable-debug-command', 'yes'];
const PROXY_OPTIONS = {
  address: '127.0.0.1:0',
  sockets: 'raw-handle',
  enableDebugCommand: true,
} as const;

/** A Redis server without cluster mode. */
export async function startPlainRedis(args: readonly string[] = []): Promise<Target> {
  const redis = await startRedis({ args: [...DEBUG_ARGS, ...args] });
  return { address: redis.address, redisAddresses: [redis.address], stop: () => redis.stop() };
}

/** A Redis server in cluster mode that owns all slots. */
export async function startClusterRedis(): Promise<Target> {
  const args = [...DEBUG_ARGS, '--cluster-announce-ip', '127.0.0.1'];
  const [redis] = (await startRedisCluster({ args })).nodes;
  return { address: redis.address, redisAddresses: [redis.address], stop: () => redis.stop() };
}

/** The cluster port of a proxy that owns all slots, with one server. */
export async function startClusterPort(): Promise<Target> {
  const redis = await startRedis({ args: DEBUG_ARGS });
  const proxy = createProxyServer(PROXY_OPTIONS);
  await proxy.listen();
  await introduce(proxy.address, [redis.address, '1', `0-${LAST_SLOT}`]);
  return {
    address: proxy.address,
    redisAddresses: [redis.address],
    async stop() {
      proxy.destroy();
      await redis.stop();
    },
  };
}

/** The plain port of one of two proxies with a server each. */
export async function startPlainPort(options: ProxyServerOptions = {}): Promise<Target> {
  const servers = await Promise.all(HALVES.map(() => startRedis({ args: DEBUG_ARGS })));
  const proxies = HALVES.map(() =>
    createProxyServer({ ...PROXY_OPTIONS, plainAddress: '127.0.0.1:0', ...options }),
  );
  await Promise.all(proxies.map((proxy) => proxy.listen()));
  for (const [i, proxy] of proxies.entries()) {
    const own = servers[i]?.address ?? '';
    const peer = proxies[1 - i]?.address ?? '';
    const peerSlots = ['PEER', peer, '1', HALVES[1 - i] ?? ''];
    await introduce(proxy.address, [own, '1', HALVES[i] ?? '', ...peerSlots]);
  }
  return {
    address: proxies[0]?.plainAddress ?? '',
    redisAddresses: servers.map(({ address }) => address),
    async stop() {
      for (const proxy of proxies) proxy.destroy();
      await Promise.all(servers.map((server) => server.stop()));
    },
  };
}

/** Tells a proxy which slots its server has; `slots` begins with the address of that server. */
async function introduce(proxyAddress: string, slots: readonly string[]): Promise<void> {
  await using client = await RawClient.connect(proxyAddress);
  const [redis = ''] = slots;
  await expectOk(client, 'UMCTL', 'SETREPL', '1', 'NOFLAG', 'master', 'test', redis, '0');
  await expectOk(client, 'UMCTL', 'SETCLUSTER', 'v2', '1', 'NOFLAG', 'test', ...slots);
}

async function expectOk(client: RawClient, ...words: readonly string[]): Promise<void> {
  const reply = await client.command(...words);
  if (textOf(reply) !== 'OK') throw new Error(`${words.join(' ')}: ${JSON.stringify(reply)}`);
}
