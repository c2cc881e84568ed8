import { stringKeySlot } from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { replyToString, replyToStrings } from './standalone-fixture.ts';

/** A slot range with the indexes of the proxy and the server that own it. */
export type SlotAssignment = readonly [range: string, proxy: number, server: number];

/** Two proxies with two servers each. */
export const TWO_EACH: readonly SlotAssignment[] = [
  ['0-4000', 0, 0],
  ['4001-8191', 0, 1],
  ['8192-12000', 1, 2],
  ['12001-16383', 1, 3],
];

/** Two proxies with standalone ports, and servers that can be assigned to either. */
export class Shards {
  readonly redis: readonly RedisServer[];
  readonly proxies: readonly ProxyServer[];
  #epoch = 0;
  #clients: RawClient[] = [];

  /** `options` applies to both proxies, and `second` overrides it for the second one. */
  static async start(
    serverCount: number,
    options: ProxyServerOptions = {},
    second: ProxyServerOptions = {},
    engine?: string,
  ): Promise<Shards> {
    const args = ['--enable-debug-command', 'yes'];
    const redis = await Promise.all(
      Array.from({ length: serverCount }, () =>
        startRedis(engine === undefined ? { args } : { args, engine }),
      ),
    );
    return Shards.startProxies(redis, options, second);
  }

  /** Like `start`, but with servers that are already running. */
  static async startProxies(
    redis: readonly RedisServer[],
    options: ProxyServerOptions,
    second: ProxyServerOptions = {},
  ): Promise<Shards> {
    const proxies = [options, { ...options, ...second }].map((proxyOptions) =>
      createProxyServer({
        ...RELAXED_TIMEOUTS,
        address: '127.0.0.1:0',
        standaloneAddress: '127.0.0.1:0',
        ...proxyOptions,
      }),
    );
    await Promise.all(proxies.map((proxy) => proxy.listen()));
    return new Shards(redis, proxies);
  }

  private constructor(redis: readonly RedisServer[], proxies: readonly ProxyServer[]) {
    this.redis = redis;
    this.proxies = proxies;
  }

  /** Sends the slot assignments to the proxies in `to` (default: both). */
  async sendMetadata(
    owners: readonly SlotAssignment[],
    { to = [0, 1], config }: { to?: readonly number[]; config?: readonly [string, string][] } = {},
  ): Promise<void> {
    const epoch = ++this.#epoch;
    for (const index of to) {
      const local = owners.filter(([, proxy]) => proxy === index);
      const others = owners.filter(([, proxy]) => proxy !== index);
      await setCluster(
        this.proxies[index]!,
        local.map(([range, , server]) => [this.redis[server]?.address ?? '', range]),
        {
          peers: others.map(([range, proxy]) => [this.proxies[proxy]?.address ?? '', range]),
          epoch,
          ...(config === undefined ? {} : { config }),
        },
      );
    }
  }

  /** Connects to a proxy's standalone port. */
  async connect(index = 0): Promise<TextClient> {
    return this.#add(await RawClient.connect(this.proxies[index]?.standaloneAddress ?? ''));
  }

  /** Connects to a proxy's cluster port. */
  async connectToCluster(index = 0): Promise<TextClient> {
    return this.#add(await RawClient.connect(this.proxies[index]?.address ?? ''));
  }

  async flush(): Promise<void> {
    for (const { address } of this.redis) {
      await using direct = await RawClient.connect(address);
      await direct.command('FLUSHALL');
    }
  }

  async closeClients(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
  }

  async stop(): Promise<void> {
    await this.closeClients();
    for (const proxy of this.proxies) proxy.destroy();
    await Promise.all(this.redis.map((server) => server.stop()));
  }

  #add(client: RawClient): TextClient {
    this.#clients.push(client);
    return new TextClient(client);
  }
}

/** Sends commands as one pipeline and returns the replies as strings, with arrays in brackets. */
export class TextClient {
  readonly client: RawClient;

  constructor(client: RawClient) {
    this.client = client;
  }

  async query(...commands: readonly (string | readonly (string | Buffer)[])[]): Promise<string[]> {
    const replies = await Promise.all(
      commands.map((line) =>
        this.client.command(...(typeof line === 'string' ? line.split(' ') : line)),
      ),
    );
    return replies.map((reply) => {
      if (reply.type === 'null') return '(nil)';
      return reply.type === 'array'
        ? `[${reply.items.map(formatElement).join(' ')}]`
        : replyToString(reply);
    });
  }
}

function formatElement(reply: Parameters<typeof replyToString>[0]): string {
  if (reply?.type === 'null') return '(nil)';
  return reply?.type === 'array' ? `[${replyToStrings(reply).join(' ')}]` : replyToString(reply);
}

/** Returns `count` keys in distinct slots of the range. */
export function keysIn(range: string, count: number): string[] {
  const [first = 0, last = 0] = range.split('-').map(Number);
  const keys = new Map<number, string>();
  for (let i = 0; keys.size < count; i++) {
    const slot = stringKeySlot(`key:${i}`);
    if (slot >= first && slot <= last && !keys.has(slot)) keys.set(slot, `key:${i}`);
  }
  return [...keys.values()];
}
