import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import type { RespValue } from '@undermoon/resp';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { createProxyServer } from '../program-proxy.ts';
import { RELAXED_TIMEOUTS, setCluster } from '../fixture.ts';

/** Proxies with one Redis server each and the slots divided among them. `stop` shuts all of them down. */
export interface Proxies {
  readonly servers: readonly RedisServer[];
  readonly proxies: readonly ProxyServer[];
  /** The slot range of each proxy. */
  readonly ranges: readonly string[];
  /** Connects to the cluster port of proxy `index`. */
  connect(index: number, protocol?: 2 | 3): Promise<RawClient>;
  connectStandalone(index: number, protocol?: 2 | 3): Promise<RawClient>;
  /** Sends every proxy metadata in which proxy i serves `ranges[i]` from server i. An empty string means no slots. */
  route(epoch: number, ranges?: readonly string[]): Promise<void>;
  stop(): Promise<void>;
}

export async function startProxies(
  count: number,
  options: ProxyServerOptions = {},
  { roles }: { roles: boolean } = { roles: true },
): Promise<Proxies> {
  const servers = await Promise.all(Array.from({ length: count }, () => startRedis()));
  const proxies = servers.map(() =>
    createProxyServer({
      ...RELAXED_TIMEOUTS,
      address: '127.0.0.1:0',
      standaloneAddress: '127.0.0.1:0',
      // No server hangs in these tests, but a loaded machine can make one slow.
      backendTimeoutMs: 30_000,
      ...options,
    }),
  );
  await Promise.all(proxies.map((proxy) => proxy.listen()));
  const ranges = slotRanges(count);
  const group: Proxies = {
    servers,
    proxies,
    ranges,
    connect: (index, protocol = 2) => connectTo(proxies[index]!.address, options, protocol),
    connectStandalone: (index, protocol = 2) =>
      connectTo(proxies[index]!.standaloneAddress ?? '', options, protocol),
    async route(epoch, assigned = ranges) {
      for (const [i, proxy] of proxies.entries()) {
        const own = assigned[i] === '' ? [] : [[servers[i]!.address, assigned[i]!] as const];
        const peers = proxies.flatMap((peer, j) =>
          j === i || assigned[j] === '' ? [] : [[peer.address, assigned[j]!] as const],
        );
        await setCluster(proxy, own, { epoch, peers, roles });
      }
    },
    async stop() {
      for (const proxy of proxies) proxy.destroy();
      await Promise.all(servers.map((server) => server.stop()));
    },
  };
  await group.route(1);
  return group;
}

/** Converts a reply or push to a string, with array elements separated by spaces. */
export function textOf(value: RespValue): string {
  switch (value.type) {
    case 'array':
    case 'push':
      return value.items.map(textOf).join(' ');
    case 'null':
      return 'nil';
    default:
      return 'value' in value ? String(value.value) : JSON.stringify(value);
  }
}

/** Returns the next `count` replies or pushes as strings. */
export async function next(client: RawClient, count: number): Promise<string[]> {
  return (await client.replies(count)).map(textOf);
}

/** Sends a command and returns its reply, or the next push, as text. */
export async function query(client: RawClient, line: string): Promise<string> {
  return textOf(await client.command(...line.split(' ')));
}

async function connectTo(
  address: string,
  { password }: ProxyServerOptions,
  protocol: 2 | 3,
): Promise<RawClient> {
  const client = await RawClient.connect(address);
  if (password !== undefined && password !== null) await client.command('AUTH', password);
  if (protocol === 3) await client.command('HELLO', '3');
  return client;
}

function slotRanges(count: number): string[] {
  const size = Math.floor(16_384 / count);
  return Array.from({ length: count }, (_, i) => {
    const end = i === count - 1 ? 16_383 : (i + 1) * size - 1;
    return `${i * size}-${end}`;
  });
}
