import type { RespValue } from '@undermoon/resp';
import {
  type OldProxy,
  type OldProxyOptions,
  RawClient,
  type RedisServer,
  startOldProxy,
  startRedis,
} from '@undermoon/testkit';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { createProxyServer } from '../program-proxy.ts';
import { PATIENT } from '../fixture.ts';

/** Slots that are moved from one proxy to another. */
export interface PlannedMove {
  readonly range: string;
  readonly from: number;
  readonly to: number;
  /** When it was planned. */
  readonly epoch: number;
}

/** Proxies with one Redis server each, told by hand what a broker would say. */
export class MoveFixture {
  readonly redis: readonly RedisServer[];
  readonly proxies: ProxyServer[];
  readonly #options: ProxyServerOptions;
  /** Stand-ins for undermoon 0.6 that are in the places of proxies. */
  readonly #old = new Map<number, OldProxy>();
  epoch = 0;
  /** Fields of the cluster's configuration. */
  config: readonly string[] = [];

  static async start(count: number, options: ProxyServerOptions = {}): Promise<MoveFixture> {
    const redis = await Promise.all(Array.from({ length: count }, () => startRedis()));
    const fixture = new MoveFixture(redis, options);
    for (const _ of redis) fixture.proxies.push(await fixture.#startProxy('127.0.0.1:0'));
    return fixture;
  }

  private constructor(redis: readonly RedisServer[], options: ProxyServerOptions) {
    this.redis = redis;
    this.proxies = [];
    this.#options = options;
  }

  /** Ends a proxy without a word and starts another one in its place, without metadata. */
  async restart(index: number): Promise<void> {
    const { address } = this.#proxy(index);
    this.#proxy(index).destroy();
    this.#old.get(index)?.destroy();
    this.proxies[index] = await this.#startProxy(address);
  }

  /** The same with a stand-in for undermoon 0.6. */
  async restartOld(index: number, options: OldProxyOptions = {}): Promise<OldProxy> {
    const { address } = this.#proxy(index);
    this.#proxy(index).destroy();
    this.#old.get(index)?.destroy();
    const proxy = await startOldProxy({ ...options, address });
    this.#old.set(index, proxy);
    return proxy;
  }

  /** Tells all proxies, or these: `owners[i]` are the slots of proxy i, besides those that are moved. */
  async tell(
    owners: readonly (string | readonly string[] | null)[],
    moves: readonly PlannedMove[] = [],
    to: readonly number[] = this.proxies.map((_, index) => index),
  ): Promise<void> {
    const epoch = String(++this.epoch);
    for (const index of to) await this.#tellOne(index, epoch, owners, moves);
  }

  /** What a proxy says to a coordinator that asks for moves which can be made final. */
  async finished(index: number): Promise<readonly string[]> {
    const reply = await this.ask(index, 'UMCTL', 'INFOMGR');
    return reply.type === 'array' ? reply.items.map((item) => String(valueOf(item))) : [];
  }

  async ask(index: number, ...words: string[]): Promise<RespValue> {
    const client = await this.connect(index);
    const reply = await client.command(...words);
    await client.close();
    return reply;
  }

  connect(index: number): Promise<RawClient> {
    return RawClient.connect(this.#proxy(index).address);
  }

  async stop(): Promise<void> {
    for (const proxy of [...this.proxies, ...this.#old.values()]) proxy.destroy();
    await Promise.all(this.redis.map((server) => server.stop()));
  }

  async #startProxy(address: string): Promise<ProxyServer> {
    const proxy = createProxyServer({
      ...PATIENT,
      balanceClients: 'at-once',
      ...this.#options,
      address,
    });
    await proxy.listen();
    return proxy;
  }

  #proxy(index: number): ProxyServer {
    const proxy = this.proxies[index];
    if (proxy === undefined) throw new RangeError(`there is no proxy ${index}`);
    return proxy;
  }

  async #tellOne(
    index: number,
    epoch: string,
    owners: readonly (string | readonly string[] | null)[],
    moves: readonly PlannedMove[],
  ): Promise<void> {
    const server = this.redis[index]?.address ?? '';
    const wordsOf = (proxy: number, address: string): string[] => {
      const ranges = [owners[proxy] ?? []].flat();
      const stable = ranges.flatMap((range) => [address, '1', range]);
      const ends = moves.flatMap((move) => {
        if (move.from !== proxy && move.to !== proxy) return [];
        const tag = move.from === proxy ? 'MIGRATING' : 'IMPORTING';
        return [address, tag, '1', move.range, ...this.metaOf(move)];
      });
      return [...stable, ...ends];
    };
    const peers = this.proxies.flatMap(({ address }, other) =>
      other === index ? [] : wordsOf(other, address),
    );
    const roles = ['master', 'test', server, '0'];
    const first = await this.ask(index, 'UMCTL', 'SETREPL', epoch, 'NOFLAG', ...roles);
    const second = await this.ask(
      index,
      'UMCTL',
      'SETCLUSTER',
      'v2',
      epoch,
      'NOFLAG',
      'test',
      ...wordsOf(index, server),
      ...(peers.length > 0 ? ['PEER', ...peers] : []),
      ...(this.config.length > 0 ? ['CONFIG', ...this.config] : []),
    );
    for (const reply of [first, second]) {
      if (reply.type !== 'simple') throw new Error(`refused: ${JSON.stringify(reply)}`);
    }
  }

  /** How metadata names the move after its slots. */
  metaOf({ from, to, epoch }: PlannedMove): string[] {
    const endOf = (index: number): string[] => [
      this.#proxy(index).address,
      this.redis[index]?.address ?? '',
    ];
    return [String(epoch), ...endOf(from), ...endOf(to)];
  }
}

/** The text or number in a reply. */
export function valueOf(reply: RespValue): unknown {
  if (reply.type === 'bulk') return reply.value.toString();
  return 'value' in reply ? reply.value : null;
}

/** Asks again and again. */
export async function until(condition: () => Promise<boolean>): Promise<void> {
  let isMet = await condition();
  while (!isMet) isMet = await condition();
}
