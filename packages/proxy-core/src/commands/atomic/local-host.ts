// The proxy as a participant sees it. See `ports.ts`.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate, type Logger } from '@undermoon/runtime';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { ServerGates } from '../../backend/server-gate.ts';
import type { LockScope } from '../../event-loop/key-locks.ts';
import type { ProxyContext } from '../../request/context.ts';
import { getShards } from '../../routing/slot-shards.ts';
import { LockChanges } from './lock-changes.ts';
import { DONE, LATER, type Response } from './messages.ts';
import type { LocalMaster, ShardHost } from './ports.ts';
import { ServerStore } from './server-store.ts';
import { checkServed, findLocalServer } from './shard-map.ts';

export interface LoopServers {
  /** The contexts of the standalone port and of the cluster port. */
  readonly standalone: ProxyContext;
  readonly cluster: ProxyContext;
  readonly gates: ServerGates;
  /** Returns the connections to a server that do not block. */
  listConnections(server: NodeAddress): readonly BackendConnection[];
}

const ignore = (): void => undefined;

export class LocalHost implements ShardHost {
  importEpoch = 0;
  readonly #servers: LoopServers;
  readonly #locks: LockChanges;
  readonly #masters = new WeakMap<BackendGroup, LocalMaster>();

  constructor(servers: LoopServers) {
    this.#servers = servers;
    this.#locks = new LockChanges(servers.cluster);
  }

  get nowMs(): number {
    return this.#servers.cluster.loop.runningMs;
  }

  get wallMs(): number {
    return Date.now();
  }

  get logger(): Logger {
    return this.#servers.cluster.logger;
  }

  onTableChange(): void {
    for (const { slots } of this.#servers.cluster.table.meta?.local ?? []) {
      for (const { tag } of slots)
        if (tag.kind === 'importing') this.importEpoch = Math.max(this.importEpoch, tag.meta.epoch);
    }
  }

  after(delayMs: number, callback: () => void): () => void {
    return this.#servers.cluster.clock.after(delayMs, callback);
  }

  listMasters(): LocalMaster[] {
    const { groups, table } = this.#servers.cluster;
    return groups
      .slice(0, table.peerStart)
      .map((group) => getOrCreate(this.#masters, group, () => this.#createMaster(group)));
  }

  #createMaster(group: BackendGroup): LocalMaster {
    const gate = this.#servers.gates.get(group.address);
    return {
      address: group.address,
      store: new ServerStore(this.#servers.standalone, group),
      get tenure() {
        return gate.tenure;
      },
      get isOpen() {
        return gate.isOpen;
      },
    };
  }

  findServer(wanted: readonly number[], isWholeShard: boolean): NodeAddress | Response {
    const { cluster } = this.#servers;
    const { slots, table } = cluster;
    const served = checkServed(cluster, wanted);
    if (served !== DONE) return served;
    const [first = -1] = wanted;
    const isLeaving = (target: number, slot: number): boolean =>
      target === slots[first] && slots[slot] !== target;
    if (isWholeShard && slots !== table.slots && table.slots.some(isLeaving)) return LATER;
    return findLocalServer(cluster, first)?.address ?? LATER;
  }

  findShard(slot: number): number {
    const shard = getShards(this.#servers.standalone.table)[slot] ?? -1;
    return shard < 0 ? slot : shard;
  }

  /** A slot without a shard stands for the one that is missing. */
  listShards(): number[] {
    const shards = getShards(this.#servers.standalone.table);
    return Array.from(new Set(shards), (shard) => (shard < 0 ? shards.indexOf(shard) : shard));
  }

  addLock(server: NodeAddress, number: number, scope: LockScope, onDrained: () => void): void {
    this.#locks.add(server, number, scope, onDrained);
  }

  removeLock(number: number): void {
    this.#locks.remove(number);
  }

  openGate(server: NodeAddress, tenure: string): void {
    this.#locks.flush();
    this.#servers.cluster.loops.query({ kind: 'relocked', server, tenure }, ignore);
  }

  closeGate(server: NodeAddress, hadLocks: boolean): void {
    this.#locks.flush();
    this.#servers.cluster.loops.query({ kind: 'tenure-ended', server, hadLocks }, ignore);
  }
}
