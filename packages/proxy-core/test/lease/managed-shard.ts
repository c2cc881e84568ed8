import { setTimeout as sleep } from 'node:timers/promises';
import type { ConnectionOptions } from 'node:tls';
import {
  type BackendStatus,
  buildSetCluster,
  buildSetRepl,
  DEFAULT_CLUSTER_CONFIG,
  type Durability,
  encodeSetCluster,
  encodeSetRepl,
  getControlAddress,
  getSyncState,
  type Heartbeat,
  type NodeAddress,
  parseClusterName,
  parseEpoch,
  parseHeartbeat,
  parseInfoRepl,
  parseNodeAddress,
  type ProxyMeta,
  type ShardSync,
  type SyncRequest,
  type SyncState,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { onTestFinished, vi } from 'vitest';

export const POLL = { timeout: 20_000, interval: 10 };

/** The addresses of a proxy and its only server. */
export interface Side {
  readonly proxy: string;
  readonly server: string;
}

export interface ManagedShardOptions {
  /** Default: 1000. */
  readonly leaseMs?: number;
  /** Default: `async`. */
  readonly durability?: Durability;
  /** `failover_max_loss`. Default: 0, so that a master marks the replica out of sync as soon as it loses its replica. */
  readonly maxLoss?: number;
  /** The control password of both proxies. */
  readonly password?: string;
  readonly tls?: ConnectionOptions;
}

const toAddress = (text: string): NodeAddress => parseNodeAddress(text)!;

/**
 * Plays broker and coordinator for one shard that has all slots. It probes both proxies, applies their requests and
 * pushes the metadata, but never detects a failure: the test calls `promote`. It stops when the test ends.
 */
export class ManagedShard {
  master: Side;
  replica: Side;
  sync: ShardSync = UNTRACKED;
  epoch = 1;
  /** The proxies that the control plane cannot reach. */
  readonly unreachable: Set<string> = new Set();
  /** The proxies that get their roles, but no routing metadata. */
  readonly withoutRouting: Set<string> = new Set();
  #options: ManagedShardOptions;
  readonly #clients = new Map<string, RedisControlClient>();
  #isStopped = false;

  /** Starts managing the shard, and waits until it is in sync. */
  static async start(
    master: Side,
    replica: Side,
    options: ManagedShardOptions = {},
  ): Promise<ManagedShard> {
    const shard = new ManagedShard(master, replica, options);
    await shard.waitFor('in-sync');
    return shard;
  }

  constructor(master: Side, replica: Side, options: ManagedShardOptions = {}) {
    [this.master, this.replica, this.#options] = [master, replica, options];
    for (const { proxy } of [master, replica]) void this.#coordinate(proxy);
    onTestFinished(() => {
      this.#isStopped = true;
      for (const client of this.#clients.values()) client.destroy();
    });
  }

  /** Makes the control plane unreachable for both proxies. */
  pause(): void {
    for (const { proxy } of [this.master, this.replica]) this.unreachable.add(proxy);
  }

  resume(): void {
    this.unreachable.clear();
    this.withoutRouting.clear();
  }

  /** Swaps the roles. If the replica is out of sync, this is a forced failover. */
  promote(): void {
    const { masterRunId, inSync, brokerLeaseMs } = this.sync;
    [this.master, this.replica] = [this.replica, this.master];
    const former = { node: toAddress(this.replica.server), runId: masterRunId };
    this.#record({
      term: parseEpoch(this.epoch + 1)!,
      requestId: null,
      masterRunId: inSync[0]?.runId ?? null,
      inSync: inSync.length === 0 ? [] : [former],
      brokerLeaseMs,
    });
  }

  /** Records the master's current process, as a forced failover does if that has the best reachable copy. */
  async acceptMaster(): Promise<void> {
    const masterRunId = (await this.fetchStatus(this.master))?.runId ?? null;
    this.#record({ term: parseEpoch(this.epoch + 1)!, requestId: null, masterRunId, inSync: [] });
  }

  setDurability(durability: Durability): void {
    this.#options = { ...this.#options, durability };
    this.epoch++;
  }

  replaceReplica(replica: Side): void {
    this.replica = replica;
    this.#record({ inSync: [] });
    void this.#coordinate(replica.proxy);
  }

  /** Waits until the broker's record has this state and the master's proxy knows it. */
  async waitFor(state: SyncState): Promise<void> {
    const getState = async (): Promise<string> => {
      const heartbeat = await this.fetchHeartbeat(this.master);
      const epoch = await this.call(this.master, 'UMCTL', 'GETEPOCH');
      const isCurrent = epoch !== null && getReplyText(epoch) === `${this.epoch}`;
      return isCurrent && heartbeat?.requests.length === 0 ? getSyncState(this.sync) : 'pending';
    };
    await vi.waitUntil(async () => (await getState()) === state, POLL);
  }

  async fetchHeartbeat(side: Pick<Side, 'proxy'>): Promise<Heartbeat | null> {
    const reply = await this.call(side, 'UMCTL', 'HEARTBEAT');
    const heartbeat = parseHeartbeat((reply && getReplyText(reply)) ?? '');
    return heartbeat.ok ? heartbeat.value : null;
  }

  async fetchStatus(side: Side): Promise<BackendStatus | null> {
    const reply = await this.call(side, 'UMCTL', 'INFOREPL');
    const backends = reply && parseInfoRepl(reply);
    return backends?.ok === true ? (backends.value[0]?.status ?? null) : null;
  }

  /** Sends a command to a proxy. Resolves to `null` without a reply. */
  async call(
    { proxy }: Pick<Side, 'proxy'>,
    ...args: readonly string[]
  ): Promise<RespValue | null> {
    const { password } = this.#options;
    const credentials = password === undefined ? null : { username: 'undermoon', password };
    const timeouts = { connectTimeoutMs: 5000, commandTimeoutMs: 5000 };
    const client =
      this.#clients.get(proxy) ??
      new RedisControlClient({
        address: getControlAddress(proxy),
        tls: this.#options.tls,
        credentials,
        ...timeouts,
      });
    this.#clients.set(proxy, client);
    const reply = await client.call(args);
    if (reply.ok) return reply.value;
    return reply.code === 'ERROR_REPLY' ? { type: 'error', value: reply.message } : null;
  }

  async #coordinate(proxy: string): Promise<void> {
    let pushed = '';
    for (; !this.#isStopped; await sleep(10)) {
      const heartbeat = this.unreachable.has(proxy) ? null : await this.fetchHeartbeat({ proxy });
      if (heartbeat === null || this.unreachable.has(proxy)) continue;
      for (const request of heartbeat.requests) this.#apply(request);
      const { bootId } = heartbeat;
      const meta = this.#buildMetadata(proxy);
      if (pushed === `${bootId} ${meta.epoch}`) continue;
      const options = { bootId, leaseMs: this.#options.leaseMs ?? 1000 };
      const roles = encodeSetRepl(buildSetRepl(meta, options));
      const routing = encodeSetCluster(buildSetCluster(meta, options), { compress: false });
      if ((await this.call({ proxy }, 'UMCTL', 'SETREPL', ...roles)) === null) continue;
      if (this.withoutRouting.has(proxy)) continue;
      if ((await this.call({ proxy }, 'UMCTL', 'SETCLUSTER', ...routing)) === null) continue;
      pushed = `${bootId} ${meta.epoch}`;
    }
  }

  #apply({ id, master, version, masterRunId, inSync, brokerLeaseMs }: SyncRequest): void {
    if (master !== this.master.server || version !== this.sync.version) return;
    this.#record({ requestId: id, masterRunId, inSync, brokerLeaseMs });
  }

  #record(sync: Partial<ShardSync>): void {
    this.sync = { ...this.sync, ...sync, isTracked: true, version: parseEpoch(++this.epoch)! };
  }

  /** A proxy that has been replaced gets the metadata of a spare. */
  #buildMetadata(proxy: string): ProxyMeta {
    const isMaster = proxy === this.master.proxy;
    const [own, other] = isMaster ? [this.master, this.replica] : [this.replica, this.master];
    const slots = [{ ranges: [[0, 16_383] as const], tag: { kind: 'none' } as const }];
    const peer = { nodeAddress: toAddress(other.server), proxyAddress: toAddress(other.proxy) };
    const node = {
      address: toAddress(own.server),
      proxyAddress: toAddress(proxy),
      slots: isMaster ? slots : [],
      role: isMaster ? ('master' as const) : ('replica' as const),
      peers: [peer],
      sync: this.sync,
    };
    const isMember = proxy === own.proxy;
    return {
      address: toAddress(proxy),
      replicaAddress: null,
      clusterName: isMember ? parseClusterName('test') : null,
      epoch: parseEpoch(this.epoch)!,
      nodes: isMember ? [node] : [],
      peers: isMaster || !isMember ? [] : [{ proxyAddress: peer.proxyAddress, slots }],
      replicas: null,
      clusterConfig: {
        ...DEFAULT_CLUSTER_CONFIG,
        durability: this.#options.durability ?? 'async',
        failoverMaxLoss: this.#options.maxLoss ?? 0,
      },
    };
  }
}
