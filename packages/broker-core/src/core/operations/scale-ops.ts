import type { PlannedShard, StoredCluster, StoredShard } from '@undermoon/broker-api';
import { isIdle, listIdleProxies } from '@undermoon/broker-api/internal';
import { nextEpoch, SHARD_ID_MAX, type ClusterName } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { countSlots, subtractRanges } from '@undermoon/slots';
import { addChunks } from '../placement/place-chunks.ts';
import { clusterNotFound } from './cluster-ops.ts';
import {
  done,
  failed,
  rejected,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { bumpCluster, joinCluster } from '../state/epoch.ts';
import {
  countChunks,
  invalidNodeNumber,
  NODE_NUMBER_MAX,
  NODES_PER_CHUNK,
  SHARDS_PER_CHUNK,
  toChunkCount,
} from '../state/chunks.ts';
import { addMigrations } from '../state/migrations.ts';
import { isMigrating, withAssignment, withMembership, type StoreState } from '../state/model.ts';
import { endLagging } from '../state/shard-record.ts';
import { countServers, getShardWeight } from '../state/shard.ts';
import {
  planMigrations,
  computeSlotQuotas,
  type SlotMigrationPlan,
} from '../placement/plan-slots.ts';

/** Adds chunks without slots to a cluster. */
export function addNodes(
  state: StoreState,
  name: ClusterName,
  nodeNumber: number,
  context: ApplyContext,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (cluster.layout !== 'chunks') return notChunks(state, name);
  if (isMigrating(cluster)) return migrationRunning(state, name);
  const current = countChunks(cluster);
  const number = { nodeNumber, most: NODE_NUMBER_MAX - current * NODES_PER_CHUNK };
  const chunkCount = toChunkCount(number);
  if (chunkCount === null) return invalidNodeNumber(state, number);
  const grown = addChunks(state, cluster, chunkCount, context);
  if ('code' in grown) return failed(state, grown);
  if (grown.nextShardId > SHARD_ID_MAX + 1) {
    return rejected(state, 'INVALID_NODE_NUMBER', `cluster ${name} has used up its shard IDs`);
  }
  const event: StoreEvent = { kind: 'nodes-added', name, nodeNumber };
  const added = grown.proxies.slice(cluster.proxies.length);
  return done(joinCluster(withAssignment(state, added, name), grown, added), [event]);
}

/** Adds nodes until the cluster has `nodeNumber` of them. */
export function addNodesUpTo(
  state: StoreState,
  name: ClusterName,
  nodeNumber: number,
  context: ApplyContext,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (cluster.layout !== 'chunks') return notChunks(state, name);
  const current = countChunks(cluster) * NODES_PER_CHUNK;
  if (nodeNumber <= current) {
    return rejected(
      state,
      'NODE_NUM_ALREADY_ENOUGH',
      `cluster ${name} already has ${current} nodes`,
    );
  }
  return addNodes(state, name, nodeNumber - current, context);
}

/** Removes the shards without slots from a cluster, and frees the proxies that held no others. */
export function deleteFreeNodes(state: StoreState, name: ClusterName): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const busy = findOtherChange(state, cluster);
  if (busy !== null) return busy;
  const removed = listRemovableShards(cluster);
  if (removed.length === 0) {
    return rejected(state, 'FREE_NODE_NOT_FOUND', `all nodes of cluster ${name} have slots`);
  }
  const ids = new Set(removed.map(({ id }) => id));
  const shards = cluster.shards.filter(({ id }) => !ids.has(id));
  const affected = new Set(removed.flatMap(({ servers }) => servers.map(({ proxy }) => proxy)));
  const left = new Set(listIdleProxies(cluster).filter((proxy) => affected.has(proxy)));
  const proxies = cluster.proxies.filter((proxy) => !left.has(proxy));
  const freed = withMembership(state, left, null);
  const nodeNumber = countServers(removed);
  const event: StoreEvent = { kind: 'nodes-removed', name, nodeNumber };
  return done(bumpCluster(freed, { ...cluster, proxies, shards }), [event]);
}

/** Plans migrations to the masters that have no slots. */
export function expand(state: StoreState, name: ClusterName, context: ApplyContext): StoreStep {
  return planAll(state, name, {
    context,
    isDone: (cluster) => !hasIdleShard(cluster),
  });
}

/** Plans migrations that give every master its share of the slots. */
export function rebalance(state: StoreState, name: ClusterName, context: ApplyContext): StoreStep {
  return planAll(state, name, { context, isDone: () => false });
}

/**
 * Plans the given migrations. Any server of a shard identifies it, so that a plan survives a failover. Every source
 * must keep a slot, because a master without slots looks like an unfinished scale-out, which `scale` would complete.
 * Two masters have at most one move, because each migration scans all keys and takes an entry in the servers' records.
 */
export function moveSlots(
  state: StoreState,
  { name, moves }: StoreCommands['move-slots'],
  context: ApplyContext,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const busy = findOtherChange(state, cluster);
  if (busy !== null) return busy;
  const invalid = (reason: string): StoreStep =>
    rejected(state, 'INVALID_MIGRATION_TASK', `cannot move slots of cluster ${name}: ${reason}`);
  const indexes = new Map(
    cluster.shards.flatMap(({ servers }, index) => servers.map(({ address }) => [address, index])),
  );
  const left = cluster.shards.map(({ slots }) => slots);
  const planned: SlotMigrationPlan[] = [];
  const pairs = new Set<string>();
  for (const { from, to, ranges } of moves) {
    const [source, destination] = [indexes.get(from), indexes.get(to)];
    if (source === undefined || destination === undefined) {
      return invalid(
        `${source === undefined ? from : to} is not one of its servers; make a new plan`,
      );
    }
    if (source === destination) return invalid(`${from} and ${to} are in the same shard`);
    const pair = `${source} ${destination}`;
    if (pairs.has(pair)) return invalid(`combine the moves from ${from} to ${to} into one`);
    pairs.add(pair);
    if (ranges.length === 0) return invalid(`a move from ${from} has no slots`);
    const owned = left[source] ?? [];
    if (subtractRanges(ranges, owned).length > 0) {
      return invalid(`${from} does not own all of the slots; make a new plan`);
    }
    left[source] = subtractRanges(owned, ranges);
    if (left[source].length === 0) return invalid(`${from} would be left without slots`);
    planned.push({ source, destination, ranges });
  }
  if (hasCycle(planned)) return invalid('the moves form a cycle');
  return planMoves(state, cluster, planned, hasHostLimit(context));
}

/** Plans migrations that leave all slots on the first `nodeNumber` nodes. */
export function shrink(
  state: StoreState,
  { name, nodeNumber }: NodeTarget,
  context: ApplyContext,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (cluster.layout !== 'chunks') return notChunks(state, name);
  if (listRemovableShards(cluster).length > 0) {
    return rejected(
      state,
      'FREE_NODE_FOUND',
      `cluster ${name} has nodes without slots; remove them first`,
    );
  }
  if (isMigrating(cluster)) return migrationRunning(state, name);
  const number = { nodeNumber, most: (countChunks(cluster) - 1) * NODES_PER_CHUNK };
  const chunkCount = toChunkCount(number);
  if (chunkCount === null) return invalidNodeNumber(state, number);
  return planEven(state, cluster, cluster.shards.slice(0, chunkCount * SHARDS_PER_CHUNK), context);
}

/** Plans migrations that distribute all slots over the planned shards, which must exist. */
export function planSlots(
  state: StoreState,
  cluster: StoredCluster,
  context: ApplyContext,
): StoreStep {
  return planEven(state, cluster, cluster.plannedShards ?? cluster.shards, context);
}

/**
 * Performs the first step of scaling to `nodeNumber` nodes: adds the missing nodes, or removes unneeded empty nodes
 * and plans migrations off the surplus ones. New nodes get slots from a later `expand`, once their proxies have
 * received the cluster metadata.
 */
export function scale(
  state: StoreState,
  { name, nodeNumber }: NodeTarget,
  context: ApplyContext,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (cluster.layout !== 'chunks') return notChunks(state, name);
  if (isMigrating(cluster)) return migrationRunning(state, name);
  const number = { nodeNumber, most: NODE_NUMBER_MAX };
  const desired = toChunkCount(number);
  if (desired === null) return invalidNodeNumber(state, number);
  const current = countChunks(cluster);
  if (desired === current) return done(state, []);
  if (desired > current)
    return addNodes(state, name, nodeNumber - current * NODES_PER_CHUNK, context);
  const trimmed =
    listRemovableShards(cluster).length > 0 ? deleteFreeNodes(state, name) : done(state, []);
  const left = countServers(trimmed.state.clusters.get(name)?.shards ?? []);
  if (left === nodeNumber) return trimmed;
  const then =
    left < nodeNumber
      ? addNodes(trimmed.state, name, nodeNumber - left, context)
      : shrink(trimmed.state, { name, nodeNumber }, context);
  if (!then.outcome.ok) return { state, events: [], outcome: then.outcome };
  return { ...then, events: [...trimmed.events, ...then.events] };
}

/** Checks whether any shard has no slots and no incoming migrations, as after adding nodes or a cancelled plan. */
export function hasIdleShard(cluster: StoredCluster): boolean {
  return cluster.shards.some((shard) => isIdle(cluster, shard));
}

/** Lists the idle shards. Those of a chunk can only be removed together. */
function listRemovableShards(cluster: StoredCluster): StoredShard[] {
  if (cluster.layout !== 'chunks') return cluster.shards.filter((shard) => isIdle(cluster, shard));
  const idle = new Set(listIdleProxies(cluster));
  return cluster.shards.filter(({ servers }) => servers.every(({ proxy }) => idle.has(proxy)));
}

interface NodeTarget {
  readonly name: ClusterName;
  readonly nodeNumber: number;
}

// Plans migrations across all shards, unless `isDone` says that none are needed.
function planAll(
  state: StoreState,
  name: ClusterName,
  { context, isDone }: { context: ApplyContext; isDone: (cluster: StoredCluster) => boolean },
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const busy = findOtherChange(state, cluster);
  if (busy !== null) return busy;
  if (isDone(cluster)) {
    return rejected(state, 'SLOTS_ALREADY_EVEN', `all nodes of cluster ${name} have slots`);
  }
  return planEven(state, cluster, cluster.shards, context);
}

function planEven(
  state: StoreState,
  cluster: StoredCluster,
  owners: readonly PlannedShard[],
  context: ApplyContext,
): StoreStep {
  const owned = cluster.shards.map(({ slots }) => slots);
  const weights = new Map(owners.map((shard) => [shard.id, getShardWeight(state, shard)]));
  const quotas = computeSlotQuotas(
    owned.map(countSlots),
    cluster.shards.map(({ id }) => weights.get(id) ?? 0),
  );
  const moves = planMigrations(owned, quotas, owners.length < owned.length ? 'low' : 'high');
  const { name } = cluster;
  if (moves.length === 0) {
    return rejected(
      state,
      'SLOTS_ALREADY_EVEN',
      `the slots of cluster ${name} are already balanced`,
    );
  }
  return planMoves(state, cluster, moves, hasHostLimit(context));
}

function planMoves(
  state: StoreState,
  cluster: StoredCluster,
  moves: readonly SlotMigrationPlan[],
  isQueued: boolean,
): StoreStep {
  const epoch = nextEpoch(state.globalEpoch);
  const sources = new Set(moves.map(({ source }) => source));
  const migrations = moves.map(({ source, destination, ranges }) => ({
    from: requireDefined(cluster.shards[source]).id,
    to: requireDefined(cluster.shards[destination]).id,
    ranges,
    // This is the epoch that the cluster is about to receive.
    epoch,
    isQueued: isQueued || sources.has(destination),
  }));
  // A lagging replica may still have the record of an earlier migration, by which it would own the slots.
  const planned = addMigrations(endLagging(cluster, epoch), migrations);
  const { name } = cluster;
  const event: StoreEvent = { kind: 'migrations-planned', name, taskCount: moves.length };
  return done(bumpCluster(state, planned), [event]);
}

/** A migration waits for those from its destination, so the migrations of a cycle would never start. */
function hasCycle(moves: readonly SlotMigrationPlan[]): boolean {
  for (let waiting = moves; waiting.length > 0;) {
    const sources = new Set(waiting.map(({ source }) => source));
    const next = waiting.filter(({ destination }) => sources.has(destination));
    if (next.length === waiting.length) return true;
    waiting = next;
  }
  return false;
}

function notChunks(state: StoreState, name: ClusterName): StoreStep {
  const message = `cluster ${name} does not consist of chunks; set its number of shards instead of nodes`;
  return rejected(state, 'LAYOUT_MISMATCH', message);
}

function findOtherChange(state: StoreState, cluster: StoredCluster): StoreStep | null {
  if (isMigrating(cluster)) return migrationRunning(state, cluster.name);
  if (cluster.plannedShards === undefined) return null;
  const message = `the shape of cluster ${cluster.name} is being changed; wait for that or cancel it`;
  return rejected(state, 'NODE_NUMBER_CHANGING', message);
}

function hasHostLimit(context: ApplyContext): boolean {
  return context.hostMigrationLimit > 0;
}

function migrationRunning(state: StoreState, name: ClusterName): StoreStep {
  return rejected(state, 'MIGRATION_RUNNING', `cluster ${name} has a slot migration in progress`);
}
