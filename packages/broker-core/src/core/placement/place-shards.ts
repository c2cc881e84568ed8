// Chooses the servers of a cluster with the layout `shards`. Nothing here changes the cluster.

import type { PlannedShard, ShardServer, StoredCluster, StoredProxy } from '@undermoon/broker-api';
import { formatShape, getMaster, isIdle } from '@undermoon/broker-api/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { nameSome, requireDefined } from '@undermoon/runtime';
import type { ApplyContext, StoreError } from '../state/command.ts';
import { listFormerShards } from '../state/former-replica.ts';
import type { StoreState } from '../state/model.ts';
import { listInSyncReplicas } from '../state/shard-record.ts';
import { listShards, type Shard } from '../state/shard.ts';
import { isAnyOccupied, listPlacedServers, NOT_EMPTY } from './occupied-servers.ts';
import { place } from './place.ts';
import type { ExistingShard, PlacementRequest, ServerRestriction } from './placement-types.ts';
import {
  describeReserved,
  describeShortage,
  findOrderedProxies,
  findPairMisfit,
  findProfile,
  isAllocatable,
  isInService,
  isReservedForOthers,
  listMembers,
  listOtherShards,
  listSpares,
  noResource,
  NOT_CHECKED,
  toHosts,
  toShardServer,
} from './proxy-pool.ts';

/** The shape that a cluster should get. */
export interface Shape {
  readonly shards: number;
  readonly replicas: number;
  /** The members whose servers must leave their shards. */
  readonly vacate: readonly NodeAddress[];
}

/** Each shard has this many indexes in ordered mode, one for each of the StatefulSets a, b and c. */
const INDEXES_PER_SHARD = 3;

/** Plans all shards of a shape, or says what is missing. Failed servers stay, since replacing them has its own rules. */
export function placeShape(
  state: StoreState,
  cluster: StoredCluster,
  shape: Shape,
  context: ApplyContext,
): PlannedShard[] | StoreError {
  if (state.enableOrderedProxy) return placeOrdered(state, cluster, shape);
  const shards = listShards(cluster);
  const idle = shards.filter(({ hasSlots }) => !hasSlots).toReversed();
  const dropped = new Set(idle.slice(0, Math.max(0, shards.length - shape.shards)));
  const planned = new Map(cluster.plannedShards?.map(({ id, servers }) => [id, servers]));
  const existing = shards
    .filter((shard) => !dropped.has(shard))
    .map((shard) => toExisting(state, shard, shape.replicas, planned.get(shard.id)));
  const pool = new ClusterPool(state, cluster, context);
  pool.excludeDown();
  for (const { address, proxy } of pool.servers.values()) {
    if (shape.vacate.includes(proxy)) pool.restrictions.set(address, 'leaving');
  }
  // Only a new shard may wait for the old server of a move. Two existing ones could end up waiting for each other.
  const leaving = new Map<string, number>();
  for (const { id, servers } of existing) {
    for (const { address } of pool.shards.get(id)?.servers ?? []) {
      if (!servers.includes(address)) leaving.set(address, id);
    }
  }
  const plan = (): Repair =>
    pool.place({
      shards: existing,
      shardCount: shape.shards,
      replicas: shape.replicas,
      isSuitable: (server, id) =>
        (leaving.get(server) ?? id) === id &&
        pool.findMisfit(server, id, { acceptsUnchecked: true }) === null,
    });
  const first = plan();
  const result = first.shortage !== null && pool.releaseImpaired() ? plan() : first;
  if (result.shortage === null) return result.shards;
  return noResource(`cannot place ${formatShape(shape)}: ${result.shortage}`);
}

/** The shards after a repair, and what it lacks. */
export interface Repair {
  readonly shards: PlannedShard[];
  readonly shortage: string | null;
}

/**
 * Replaces as many of the `departing` servers as possible with free ones, and fills up shards that lack replicas. The last
 * resort for a shard is its own former replica. That overwrites its copy, so its failover must not be blocked.
 * @param discarded The shards that start again without data, so that their new servers need not fit the old master.
 */
export function placeRepair(
  state: StoreState,
  cluster: StoredCluster,
  departing: ReadonlyMap<NodeAddress, 'failed' | 'leaving'>,
  context: ApplyContext,
  discarded: readonly Shard[] = [],
): Repair {
  const pool = new ClusterPool(state, cluster, context);
  for (const { id } of discarded) pool.discarded.add(id);
  const planned = cluster.plannedShards ?? cluster.shards;
  const isPlanned = new Set(
    planned.flatMap(({ servers }) => servers.map(({ address }) => address)),
  );
  for (const { address } of cluster.shards.flatMap(({ servers }) => servers)) {
    if (!isPlanned.has(address)) pool.restrictions.set(address, 'unavailable');
  }
  for (const [address, restriction] of departing) pool.restrictions.set(address, restriction);
  // If all servers of a planned shard have failed, mark its master as leaving. `place` does not change a shard whose
  // master has failed, to protect its data, but this one has none yet.
  for (const { servers } of planned) {
    const [first] = servers;
    if (first && servers.every(({ address }) => departing.has(address))) {
      pool.restrictions.set(first.address, 'leaving');
    }
  }
  const repair = (shards: readonly PlannedShard[]): Repair =>
    pool.place({
      shards: shards.map(({ id, servers }) => {
        const addresses = servers.map(({ address }) => address);
        const master =
          addresses.find((address) => address === pool.shards.get(id)?.master) ??
          addresses.find((address) => !departing.has(address));
        return { id, servers: addresses, master: master ?? requireDefined(addresses[0]) };
      }),
      shardCount: shards.length,
      replicas: cluster.replicas,
      isRepair: true,
      canMove: false,
      isSuitable: (server, id) => pool.isAvailable(server) && pool.findMisfit(server, id) === null,
    });
  let result = repair(planned);
  if (result.shortage !== null && pool.releaseImpaired()) result = repair(result.shards);
  if (result.shortage !== null && pool.releaseFormerReplicas()) result = repair(result.shards);
  return result;
}

/**
 * Plans all shards after some are added, which come last, or says what is missing. It moves servers of the others only
 * if there is no other way.
 */
export function placeAdditions(
  state: StoreState,
  cluster: StoredCluster,
  count: number,
  context: ApplyContext,
): PlannedShard[] | StoreError {
  const shape = { shards: cluster.shards.length + count, replicas: cluster.replicas };
  const pool = new ClusterPool(state, cluster, context);
  pool.excludeDown();
  const { shards, shortage } = pool.place({
    shards: listShards(cluster).map((shard) => toExisting(state, shard, shape.replicas)),
    shardCount: shape.shards,
    replicas: shape.replicas,
    canMove: false,
    isSuitable: (_server, id) => !pool.shards.has(id),
  });
  return shortage === null ? shards : placeShape(state, cluster, { ...shape, vacate: [] }, context);
}

/** Lists the members and the free proxies that a cluster may use, even if they have a former replica. */
export function listUsableProxies(
  state: StoreState,
  cluster: StoredCluster,
  { legacyProxies = [] }: ApplyContext,
): StoredProxy[] {
  const isUsable = (proxy: StoredProxy): boolean =>
    !legacyProxies.includes(proxy.proxyAddress) &&
    // Skip a proxy with another cluster's former replica, because joining may empty all of its servers.
    !isReservedForOthers(state, proxy, cluster);
  return [...listMembers(state, cluster), ...listSpares(state, cluster).filter(isUsable)];
}

/**
 * Describes a shard to `place`. A move in progress counts as finished, because its old server may be meant for another
 * shard.
 */
function toExisting(
  state: StoreState,
  shard: Shard,
  replicas: number,
  planned: readonly ShardServer[] = [],
): ExistingShard {
  const isJoined = ({ address, proxy }: ShardServer): boolean =>
    !state.failedProxies.has(proxy) && shard.servers.some((each) => each.address === address);
  const inSync = listInSyncReplicas(shard);
  const outOfSync = shard.replicas
    .filter((replica) => !inSync.includes(replica))
    .map(({ address }) => address);
  const isMoving =
    planned.length > 0 &&
    planned.every(isJoined) &&
    shard.servers.length > planned.length &&
    replicas < shard.replicas.length;
  const servers = (isMoving ? planned : shard.servers).map(({ address }) => address);
  const master = servers.includes(shard.master) ? shard.master : requireDefined(servers[0]);
  return { id: shard.id, servers, master, outOfSync };
}

function placeOrdered(
  state: StoreState,
  cluster: StoredCluster,
  { shards: length, replicas, vacate }: Shape,
): PlannedShard[] | StoreError {
  if (vacate.length > 0) return noResource('servers cannot be moved in ordered mode');
  const ids = Array.from(
    { length },
    (_, n) => cluster.shards[n]?.id ?? cluster.nextShardId + n - cluster.shards.length,
  );
  return placeOrderedShards(state, cluster, ids, replicas);
}

/** The proxy with index 3n + k holds copy k of the nth shard, and the preferred masters alternate between the copies. */
export function placeOrderedShards(
  state: StoreState,
  cluster: StoredCluster,
  ids: readonly number[],
  replicas: number,
): PlannedShard[] | StoreError {
  const copies = replicas + 1;
  const indexes = Array.from(
    { length: ids.length * copies },
    (_, at) => INDEXES_PER_SHARD * Math.floor(at / copies) + (at % copies),
  );
  const proxies = findOrderedProxies(
    [
      ...listMembers(state, cluster),
      ...listSpares(state, cluster).filter((proxy) => isAllocatable(state, proxy)),
    ],
    indexes,
  );
  if ('code' in proxies) return proxies;
  const other = proxies.find(({ nodeAddresses }) => nodeAddresses.length !== 1);
  if (other !== undefined) {
    return noResource(`in ordered mode, ${other.proxyAddress} must have exactly one server`);
  }
  const servers = proxies.map((proxy) =>
    toShardServer(proxy, requireDefined(proxy.nodeAddresses[0])),
  );
  if (new Set(servers.map(({ address }) => address)).size < servers.length) {
    return noResource('two proxies are registered with the same server');
  }
  return ids.map((id, n) => {
    const own = servers.slice(n * copies, (n + 1) * copies);
    return { id, servers: [...own.slice(n % copies), ...own.slice(0, n % copies)] };
  });
}

/** The servers that one cluster has or may claim. */
class ClusterPool {
  readonly servers = new Map<string, ShardServer>();
  readonly shards: ReadonlyMap<number, Shard>;
  readonly restrictions = new Map<string, ServerRestriction>();
  readonly discarded = new Set<number>();
  readonly #state: StoreState;
  readonly #cluster: StoredCluster;
  readonly #context: ApplyContext;
  readonly #proxies: readonly StoredProxy[];
  /** The shard of each former replica that is in service. */
  readonly #reserved = new Map<string, Shard>();
  readonly #misfits = new Map<string, string>();
  /** The impaired servers that the cluster does not use yet. */
  #avoided: readonly string[];

  constructor(state: StoreState, cluster: StoredCluster, context: ApplyContext) {
    this.#state = state;
    this.#cluster = cluster;
    this.#context = context;
    this.#proxies = listUsableProxies(state, cluster, context);
    this.shards = new Map(listShards(cluster).map((shard) => [shard.id, shard]));
    for (const { servers } of [...cluster.shards, ...(cluster.plannedShards ?? [])]) {
      for (const server of servers) this.servers.set(server.address, server);
    }
    this.#avoided = (context.impairedServers ?? []).filter((each) => !this.servers.has(each));
    for (const proxy of this.#proxies) {
      const former = listFormerShards(state, proxy);
      for (const address of proxy.nodeAddresses) {
        // undermoon 0.6.2 lets two proxies register the same address.
        if ((this.servers.get(address)?.proxy ?? proxy.proxyAddress) !== proxy.proxyAddress)
          continue;
        if (!this.servers.has(address) && isAnyOccupied([address], context)) {
          this.#misfits.set(address, `${address} (${NOT_EMPTY})`);
          continue;
        }
        this.servers.set(address, toShardServer(proxy, address));
        const shard = former.find(({ formerReplica }) => formerReplica === address);
        if (shard || !isInService(state, proxy)) this.restrictions.set(address, 'unavailable');
        if (shard && isInService(state, proxy)) this.#reserved.set(address, shard);
      }
    }
  }

  /** Keeps new shards off the free servers that are down. Those of a new cluster may still be starting. */
  excludeDown(): void {
    const placed = new Set(listPlacedServers(this.#cluster));
    for (const server of placed.size > 0 ? this.servers.values() : []) {
      const { address } = server;
      if (placed.has(address) || !this.#isDown(server)) continue;
      this.restrictions.set(address, 'unavailable');
      this.#misfits.set(address, `${address} (it is down)`);
    }
  }

  #isDown(server: ShardServer): boolean {
    return findProfile(this.#state, server, this.#context.servers ?? {}) === null;
  }

  /** Allows the impaired servers. Returns whether there are any. */
  releaseImpaired(): boolean {
    const hasAny = this.#avoided.some((address) => this.servers.has(address));
    this.#avoided = [];
    return hasAny;
  }

  /** Lets the former replicas return to their own shards. Returns whether there are any. */
  releaseFormerReplicas(): boolean {
    const released = [...this.#reserved].filter(
      ([, { masterProxy }]) => !this.#state.failures.get(masterProxy)?.blocked.length,
    );
    for (const [address] of released) this.restrictions.delete(address);
    return released.length > 0;
  }

  /** Checks whether a repair may use a free server, even for a shard that has no data yet. */
  isAvailable(address: string): boolean {
    const server = requireDefined(this.servers.get(address));
    const isDown = this.#isDown(server);
    const isVacated = this.#cluster.vacatedProxies?.includes(server.proxy) === true;
    if (isDown || isVacated)
      this.#misfits.set(address, `${address} (it is ${isDown ? 'down' : 'being vacated'})`);
    return !isDown && !isVacated;
  }

  /** Says why a server cannot join a shard, or returns `null` if it can. */
  findMisfit(address: string, id: number, { acceptsUnchecked = false } = {}): string | null {
    const server = requireDefined(this.servers.get(address));
    const shard = this.shards.get(id);
    if ((this.#reserved.get(address)?.id ?? id) !== id) return 'it is reserved';
    if (shard === undefined) return null;
    // A discarded shard has no master to match. Comparing the server with itself checks only that it is up.
    const pair = [server, this.discarded.has(id) ? server : getMaster(shard)] as const;
    const isTaken = shard.servers.some(
      (each) =>
        each.proxy === server.proxy &&
        each.address !== address &&
        this.restrictions.get(each.address) !== 'failed',
    );
    if (isTaken) return 'its proxy has another server of the shard';
    const misfit = isIdle(this.#cluster, shard)
      ? null
      : findPairMisfit(this.#state, this.#cluster, pair, this.#context.servers);
    if (misfit === NOT_CHECKED && acceptsUnchecked) return null;
    if (misfit !== null) this.#misfits.set(address, `${address} (${misfit})`);
    return misfit;
  }

  place(request: Omit<PlacementRequest, 'layout' | 'hosts' | 'nextShardId'>): Repair {
    const listServers = ({ proxyAddress, nodeAddresses }: StoredProxy): NodeAddress[] =>
      nodeAddresses.filter((address) => this.servers.get(address)?.proxy === proxyAddress);
    const result = place({
      layout: 'shards',
      hosts: toHosts(this.#proxies, listServers, this.#cluster, this.#context.servers),
      nextShardId: this.#cluster.nextShardId,
      restrictions: new Map([
        ...this.#avoided.map((each) => [each, 'unavailable'] as const),
        ...this.restrictions,
      ]),
      otherShards: listOtherShards(this.#state, this.#cluster.shards),
      ...request,
    });
    const shards = (result.ok ? result.shards : []).map(({ id, servers }) => ({
      id,
      servers: servers.map((address) => requireDefined(this.servers.get(address))),
    }));
    if (result.shortage === null) return { shards, shortage: null };
    // Name only the proxies that this cluster could use. The survey also covers other clusters, which the caller may not
    // see.
    const candidates = listUsableProxies(this.#state, this.#cluster, {
      ...this.#context,
      legacyProxies: [],
    });
    const legacy = (this.#context.legacyProxies ?? [])
      .filter((each) => candidates.some(({ proxyAddress }) => proxyAddress === each))
      .map((each) => `${each} (undermoon 0.6)`);
    const unusable = [...this.#misfits.values(), ...legacy];
    const except = unusable.length === 0 ? '' : `; cannot use ${nameSome(unusable)}`;
    const missing = result.shortage.kind === 'servers' ? result.shortage.missingServers : 0;
    const { shardCount } = request;
    const limit =
      missing > shardCount ? `; the cluster can use at most ${shardCount} per host` : '';
    const shortage =
      describeShortage(result.shortage) +
      limit +
      except +
      describeReserved(this.#state, this.#cluster);
    return { shards, shortage };
  }
}
