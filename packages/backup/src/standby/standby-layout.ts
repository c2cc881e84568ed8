import type { BrokerClient, StandbyShape } from '@undermoon/broker-api/client';
import { formatPrefixes } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import type { Mark } from '../archive/layout.ts';
import { BackupError } from '../errors.ts';
import { StandbyShard, type ShardOptions } from './standby-shard.ts';

/** A server that restarts gets its place back. One that stays away for this long is replaced by a free one. */
const REPLACEMENT_DELAY_MS = 30_000;

export interface LayoutOptions extends Omit<ShardOptions, 'owner'> {
  readonly broker: BrokerClient;
  readonly cluster: string;
  readonly shape: Pick<StandbyShape, 'runner' | 'archiveId' | 'location'>;
  /** Whether the first request may replace the cluster's data. */
  readonly replacesData: boolean;
}

/** The shards of a standby, on the servers that the broker has reserved for them. */
export class StandbyLayout {
  readonly shards: Map<number, StandbyShard> = new Map();
  /** The cluster's ID, once it is a standby of this archive. */
  clusterId: string | null = null;
  readonly cluster: string;
  readonly #options: LayoutOptions;
  #lastRequest = '';

  constructor(options: LayoutOptions) {
    this.#options = options;
    this.cluster = options.cluster;
  }

  /** Takes over the servers that the broker has for the standby. */
  async read(): Promise<void> {
    const { broker, cluster } = this.#options;
    const meta = await broker.cluster(cluster);
    if (meta?.config.role !== 'standby' || meta.id !== (this.clusterId ?? meta.id))
      throw new BackupError('REFUSED', `cluster ${cluster} is no longer this standby`);
    this.clusterId = meta.id ?? '';
    const byShard = groupBy(meta.nodes, ({ shard }) => shard);
    for (const [id, shard] of this.shards) {
      if (byShard.has(id)) continue;
      shard.close();
      this.shards.delete(id);
    }
    const options = { ...this.#options, owner: `${cluster}/${meta.id}` };
    for (const [id, nodes] of byShard) {
      if (id === undefined) continue;
      const shard = this.shards.get(id) ?? new StandbyShard(id, options);
      this.shards.set(id, shard);
      const masterFirst = nodes.toSorted((a, b) => a.role.localeCompare(b.role));
      shard.setServers(masterFirst.map(({ address }) => address));
    }
  }

  /**
   * Has the broker provide the shards of a point, and replace lost servers.
   * @param keepsOthers Keeps the other shards too, without slots.
   */
  async request(marks: readonly Mark[], replicas: number, keepsOthers: boolean): Promise<void> {
    const { broker, cluster: name, shape, replacesData } = this.#options;
    const others = [...this.shards.keys()].filter(
      (id) => keepsOthers && !marks.some(({ shard }) => shard === id),
    );
    const body = {
      ...shape,
      shards: [
        ...marks.map(({ shard: id, slots }) => ({ id, slots })),
        ...others.map((id) => ({ id, slots: [] })),
      ].toSorted((a, b) => a.id - b.id),
      keyPrefixes: formatPrefixes(marks[0]?.keyPrefixes),
      replicas,
      lostServers: [...this.shards.values()].flatMap((each) => each.listLost(REPLACEMENT_DELAY_MS)),
      replacesData: replacesData && this.clusterId === null,
    };
    // Free servers may have been added since a request that lacked them.
    const isComplete = [...this.shards.values()].every((each) => each.missingReplicas === 0);
    const period = isComplete ? 0 : Math.floor(performance.now() / 5000);
    const request = JSON.stringify([body, period]);
    if (request === this.#lastRequest) return;
    await broker.call('shapeStandby', { params: { name }, body });
    await this.read();
    this.#lastRequest = request;
  }

  close(): void {
    for (const shard of this.shards.values()) shard.close();
  }
}
