import { type MigrationTag, parseEpoch, parseNodeAddress } from '@undermoon/cluster-meta';
import {
  formatRanges,
  SLOT_COUNT,
  type SlotRanges,
  subtractRanges,
  unionRanges,
} from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { onTestFinished, vi } from 'vitest';
import type { ProxyMetadata, ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { RELAXED_TIMEOUTS } from '../fixture.ts';
import { createProxyServer } from '../program-proxy.ts';
import { query } from '../use-replicated.ts';

export const POLL = { timeout: 30_000, interval: 20 };

interface Server {
  readonly redis: RedisServer;
  readonly proxy: ProxyServer;
}

interface Shard {
  readonly master: Server;
  readonly replicas: Server[];
  /** Without the slots that are migrating. */
  slots: SlotRanges;
}

/** A slot migration between two shards, which are given by their indexes. */
export interface Migration {
  readonly from: number;
  readonly to: number;
  readonly ranges: SlotRanges;
}

export interface Shape {
  /** The number of servers of each proxy. Those that no shard takes are spares. */
  readonly servers: readonly number[];
  /** The indexes of each shard's proxies, master first. */
  readonly shards: readonly (readonly number[])[];
  /** The number of shards that start with slots. Default: all. */
  readonly ownerCount?: number;
}

/** A cluster of any shape. It supplies the metadata in place of a broker, and stops when the test ends. */
export class ShapeFixture {
  /** The zone of each proxy, for the next `push`. */
  zones: readonly string[] = [];
  readonly proxies: readonly ProxyServer[];
  readonly shards: readonly Shard[];
  readonly spares: readonly Server[];
  #epoch = 0;
  #migrations: readonly (Migration & { readonly epoch: number })[] = [];

  static async start(shape: Shape, options: ProxyServerOptions = {}): Promise<ShapeFixture> {
    const startHost = async (length: number): Promise<Server[]> => {
      const defaults = {
        ...RELAXED_TIMEOUTS,
        address: '127.0.0.1:0',
        replicationCheckIntervalMs: 50,
      };
      const proxy = createProxyServer({ ...defaults, ...options });
      const [all] = await Promise.all([
        Promise.all(Array.from({ length }, () => startRedis())),
        proxy.listen(),
      ]);
      onTestFinished(async () => {
        proxy.destroy();
        await Promise.all(all.map((redis) => redis.stop()));
      });
      return all.map((redis) => ({ redis, proxy }));
    };
    const fixture = new ShapeFixture(shape, await Promise.all(shape.servers.map(startHost)));
    fixture.push();
    return fixture;
  }

  private constructor({ shards, ownerCount = shards.length }: Shape, unused: Server[][]) {
    const getStart = (index: number): number => Math.floor((index * SLOT_COUNT) / ownerCount);
    this.proxies = unused.map(([first]) => first!.proxy);
    this.shards = shards.map((proxies, index) => {
      const [master, ...replicas] = proxies.map((proxy) => unused[proxy]!.shift()!);
      const slots: SlotRanges =
        index < ownerCount ? [[getStart(index), getStart(index + 1) - 1]] : [];
      return { master: master!, replicas, slots };
    });
    this.spares = unused.flat();
  }

  /** Sends the metadata to all proxies, with a new epoch. */
  push(): void {
    this.#epoch++;
    for (const proxy of this.proxies) proxy.setMetadata(this.#buildMetadata(proxy));
  }

  /** Starts migrations, which run at the same time. */
  begin(migrations: readonly Migration[]): void {
    this.#migrations = migrations.map((migration) => ({ ...migration, epoch: this.#epoch + 1 }));
    for (const { from, ranges } of migrations) {
      this.shards[from]!.slots = subtractRanges(this.shards[from]!.slots, ranges);
    }
    this.push();
  }

  /** Waits until the destinations report that the migrations can be committed. */
  async waitForFinished(): Promise<void> {
    for (const { to, ranges } of this.#migrations) {
      await using client = await RawClient.connect(this.shards[to]!.master.proxy.address);
      const isFinished = async (): Promise<boolean> =>
        (await query(client, 'UMCTL INFOMGR')).includes(` ${formatRanges(ranges)} `);
      await vi.waitUntil(isFinished, POLL);
    }
  }

  commit(): void {
    for (const { to, ranges } of this.#migrations) {
      this.shards[to]!.slots = unionRanges(this.shards[to]!.slots, ranges);
    }
    this.#migrations = [];
    this.push();
  }

  async migrate(migrations: readonly Migration[]): Promise<void> {
    this.begin(migrations);
    await this.waitForFinished();
    this.commit();
  }

  #buildMetadata(proxy: ProxyServer): ProxyMetadata {
    const toPeer = (server: Server) => ({
      nodeAddress: server.redis.address,
      proxyAddress: server.proxy.address,
    });
    const nodes = this.shards.flatMap(({ master, replicas }, index) => [
      {
        server: master,
        role: 'master' as const,
        slots: this.#listSlots(index),
        peers: replicas.map(toPeer),
      },
      ...replicas.map((server) => ({
        server,
        role: 'replica' as const,
        slots: [],
        peers: [toPeer(master)],
      })),
    ]);
    return {
      epoch: this.#epoch,
      replicaAddress: proxy.replicaAddress,
      members: this.zones.map((zone, i) => ({ address: this.proxies[i]!.address, zone })),
      clusterName: 'test',
      nodes: [...nodes, ...this.spares.map((server) => ({ server }))]
        .filter(({ server }) => server.proxy === proxy)
        .map(({ server, ...node }) => ({ ...node, address: server.redis.address })),
      peers: nodes
        .filter(({ server }) => server.proxy !== proxy)
        .map(({ server, slots }) => ({ proxyAddress: server.proxy.address, slots })),
      replicas: proxy.replicaAddress === null ? null : this.#listReplicas(),
    };
  }

  #listSlots(index: number): { ranges: SlotRanges; tag?: MigrationTag }[] {
    const { slots } = this.shards[index]!;
    const own = this.#migrations.filter(({ from, to }) => from === index || to === index);
    const tagged = own.map(({ from, to, ranges, epoch }) => {
      const [source, destination] = [this.shards[from]!.master, this.shards[to]!.master];
      const meta = {
        epoch: parseEpoch(epoch)!,
        srcProxyAddress: parseNodeAddress(source.proxy.address)!,
        srcNodeAddress: parseNodeAddress(source.redis.address)!,
        dstProxyAddress: parseNodeAddress(destination.proxy.address)!,
        dstNodeAddress: parseNodeAddress(destination.redis.address)!,
      };
      return { ranges, tag: { kind: from === index ? 'migrating' : 'importing', meta } as const };
    });
    return slots.length === 0 ? tagged : [{ ranges: slots }, ...tagged];
  }

  #listReplicas(): NonNullable<ProxyMetadata['replicas']> {
    return this.shards.flatMap(({ master, replicas, slots }) =>
      replicas.map(({ proxy, redis }) => ({
        master: master.proxy.address,
        address: proxy.replicaAddress!,
        shard: { server: redis.address, slots },
      })),
    );
  }
}

/** Connects a client that is closed when the test ends. */
export async function connect(address: string | null): Promise<RawClient> {
  const client = await RawClient.connect(address!);
  onTestFinished(() => client.close());
  return client;
}
