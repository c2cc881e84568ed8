import {
  DEFAULT_WEIGHT,
  type Chunk,
  type ChunkPart,
  type StoredCluster,
  type StoredMigration,
} from '@undermoon/broker-api';
import { nextEpoch, type ClusterName, type Epoch } from '@undermoon/cluster-meta';
import { countSlots, subtractRanges, type SlotRanges } from '@undermoon/slots';
import {
  allocateChunks,
  allocateOrdered,
  createChunk,
  listProxies,
} from '../placement/allocate.ts';
import { clusterNotFound } from './cluster-ops.ts';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { bumpCluster, joinCluster } from '../state/epoch.ts';
import {
  CHUNK_PARTS,
  isIdle,
  isMigrating,
  MASTERS_PER_CHUNK,
  NODES_PER_CHUNK,
  PROXIES_PER_CHUNK,
  withMembership,
  type StoreState,
} from '../state/model.ts';
import { endLagging, listShards } from '../state/shard.ts';
import { toChunkCount, invalidNodeNumber, NODE_NUMBER_MAX } from '../state/node-number.ts';
import {
  planMigrations,
  computeSlotQuotas,
  type CutEnd,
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
  if (isMigrating(cluster)) return migrationRunning(state, name);
  const current = cluster.chunks.length;
  const number = { nodeNumber, most: NODE_NUMBER_MAX - current * NODES_PER_CHUNK };
  const chunkCount = toChunkCount(number);
  if (chunkCount === null) return invalidNodeNumber(state, number);
  const allocation = state.enableOrderedProxy
    ? allocateOrdered(state, chunkCount, current * PROXIES_PER_CHUNK)
    : allocateChunks(state, chunkCount, cluster, context.servers);
  if (!allocation.ok) return { state, events: [], outcome: allocation };
  const added = allocation.pairs.map(createChunk);
  const chunks = [...cluster.chunks, ...added];
  const event: StoreEvent = { kind: 'nodes-added', name, nodeNumber };
  return done(joinCluster(state, { ...cluster, chunks }, listProxies(added)), [event]);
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
  const current = cluster.chunks.length * NODES_PER_CHUNK;
  if (nodeNumber <= current) {
    return rejected(
      state,
      'NODE_NUM_ALREADY_ENOUGH',
      `cluster ${name} already has ${current} nodes`,
    );
  }
  return addNodes(state, name, nodeNumber - current, context);
}

/** Removes the chunks without slots from a cluster and frees their proxies. */
export function deleteFreeNodes(state: StoreState, name: ClusterName): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (isMigrating(cluster)) return migrationRunning(state, name);
  const removed = cluster.chunks.filter(isFree);
  if (removed.length === 0) {
    return rejected(state, 'FREE_NODE_NOT_FOUND', `all nodes of cluster ${name} have slots`);
  }
  const chunks = cluster.chunks.filter((chunk) => !isFree(chunk));
  const freed = withMembership(state, listProxies(removed), null);
  const nodeNumber = removed.length * NODES_PER_CHUNK;
  const event: StoreEvent = { kind: 'nodes-removed', name, nodeNumber };
  return done(bumpCluster(freed, { ...cluster, chunks }), [event]);
}

/** Plans migrations to the masters that have no slots. */
export function expand(state: StoreState, name: ClusterName, context: ApplyContext): StoreStep {
  return planAll(state, name, {
    context,
    isDone: (cluster) => !cluster.chunks.some(hasIdleMaster),
  });
}

/** Plans migrations that give every master its share of the slots. */
export function rebalance(state: StoreState, name: ClusterName, context: ApplyContext): StoreStep {
  return planAll(state, name, { context, isDone: () => false });
}

/**
 * Plans the given migrations. Either server of a shard identifies it, so that a plan survives a failover. Every source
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
  if (isMigrating(cluster)) return migrationRunning(state, name);
  const invalid = (reason: string): StoreStep =>
    rejected(state, 'INVALID_MIGRATION_TASK', `cannot move slots of cluster ${name}: ${reason}`);
  const indexes = new Map(
    cluster.chunks.flatMap(listShards).flatMap(({ master, replica }, index) => [
      [master, index],
      [replica, index],
    ]),
  );
  const left = cluster.chunks.flatMap((chunk) => chunk.stableSlots.map((ranges) => ranges ?? []));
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
  if (cluster.chunks.some(isFree)) {
    return rejected(
      state,
      'FREE_NODE_FOUND',
      `cluster ${name} has nodes without slots; remove them first`,
    );
  }
  if (isMigrating(cluster)) return migrationRunning(state, name);
  const number = { nodeNumber, most: (cluster.chunks.length - 1) * NODES_PER_CHUNK };
  const chunkCount = toChunkCount(number);
  if (chunkCount === null) return invalidNodeNumber(state, number);
  return planEven(state, cluster, { chunkCount, cutEnd: 'low', isQueued: hasHostLimit(context) });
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
  if (isMigrating(cluster)) return migrationRunning(state, name);
  const number = { nodeNumber, most: NODE_NUMBER_MAX };
  const desired = toChunkCount(number);
  if (desired === null) return invalidNodeNumber(state, number);
  const current = cluster.chunks.length;
  if (desired === current) return done(state, []);
  if (desired > current)
    return addNodes(state, name, nodeNumber - current * NODES_PER_CHUNK, context);
  const trimmed = cluster.chunks.some(isFree) ? deleteFreeNodes(state, name) : done(state, []);
  const left = (trimmed.state.clusters.get(name)?.chunks.length ?? 0) * NODES_PER_CHUNK;
  if (left === nodeNumber) return trimmed;
  const then =
    left < nodeNumber
      ? addNodes(trimmed.state, name, nodeNumber - left, context)
      : shrink(trimmed.state, { name, nodeNumber }, context);
  if (!then.outcome.ok) return { state, events: [], outcome: then.outcome };
  return { ...then, events: [...trimmed.events, ...then.events] };
}

/** Checks whether a chunk has no slots and no incoming migrations. */
export function isFree(chunk: Chunk): boolean {
  return CHUNK_PARTS.every((part) => isIdle(chunk, part));
}

/** Checks whether either master has no slots and no incoming migrations, as can happen after a cancelled plan. */
export function hasIdleMaster(chunk: Chunk): boolean {
  return CHUNK_PARTS.some((part) => isIdle(chunk, part));
}

interface NodeTarget {
  readonly name: ClusterName;
  readonly nodeNumber: number;
}

interface EvenPlan {
  /** Number of leading chunks that should own slots. */
  readonly chunkCount: number;
  readonly cutEnd: CutEnd;
  /** True if the migrations must wait for capacity on their hosts. */
  readonly isQueued: boolean;
}

// Plans migrations across all chunks, unless `isDone` says that none are needed.
function planAll(
  state: StoreState,
  name: ClusterName,
  { context, isDone }: { context: ApplyContext; isDone: (cluster: StoredCluster) => boolean },
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (isMigrating(cluster)) return migrationRunning(state, name);
  if (isDone(cluster)) {
    return rejected(state, 'SLOTS_ALREADY_EVEN', `all nodes of cluster ${name} have slots`);
  }
  const { length: chunkCount } = cluster.chunks;
  return planEven(state, cluster, { chunkCount, cutEnd: 'high', isQueued: hasHostLimit(context) });
}

function planEven(state: StoreState, cluster: StoredCluster, plan: EvenPlan): StoreStep {
  const owned = cluster.chunks.flatMap((chunk) => chunk.stableSlots.map((ranges) => ranges ?? []));
  const weights = cluster.chunks.flatMap((chunk, index) => {
    const weight = index < plan.chunkCount ? getChunkWeight(state, chunk) : 0;
    return [weight, weight];
  });
  const moves = planMigrations(
    owned,
    computeSlotQuotas(owned.map(countSlots), weights),
    plan.cutEnd,
  );
  const { name } = cluster;
  if (moves.length === 0) {
    return rejected(
      state,
      'SLOTS_ALREADY_EVEN',
      `the slots of cluster ${name} are already balanced`,
    );
  }
  return planMoves(state, cluster, moves, plan.isQueued);
}

function planMoves(
  state: StoreState,
  cluster: StoredCluster,
  moves: readonly SlotMigrationPlan[],
  isQueued: boolean,
): StoreStep {
  const epoch = nextEpoch(state.globalEpoch);
  // A lagging replica may still have the record of an earlier migration, by which it would own the slots.
  const chunks = cluster.chunks.map((chunk) => endLagging(chunk, epoch));
  const planned = withMigrations({ ...cluster, chunks }, moves, { epoch, isQueued });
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

/** Returns the lower weight of the two proxies, because each of them stores all of the chunk's data. */
export function getChunkWeight(state: StoreState, { proxyAddresses }: Chunk): number {
  const weights = proxyAddresses.map((address) => state.proxies.get(address)?.weight);
  return Math.min(...weights.map((weight) => weight ?? DEFAULT_WEIGHT));
}

// Tasks carry the epoch that the cluster is about to receive.
function withMigrations(
  cluster: StoredCluster,
  moves: readonly SlotMigrationPlan[],
  { epoch, isQueued: areAllQueued }: { readonly epoch: Epoch; readonly isQueued: boolean },
): StoredCluster {
  const stable = cluster.chunks.flatMap((chunk) => [...chunk.stableSlots]);
  const tasks = cluster.chunks.flatMap((): StoredMigration[][] => [[], []]);
  const sources = new Set(moves.map(({ source }) => source));
  for (const { source, destination, ranges } of moves) {
    const isQueued = areAllQueued || sources.has(destination);
    const from = locateMaster(source);
    const to = locateMaster(destination);
    const meta = {
      epoch,
      srcChunkIndex: from.chunkIndex,
      srcChunkPart: from.part,
      dstChunkIndex: to.chunkIndex,
      dstChunkPart: to.part,
    };
    stable[source] = subtractSlots(stable[source] ?? [], ranges);
    tasks[source]?.push({ ranges, isMigrating: true, isQueued, meta });
    tasks[destination]?.push({ ranges, isMigrating: false, isQueued, meta });
  }
  const chunks = cluster.chunks.map((chunk, index): Chunk => {
    const first = 2 * index;
    return {
      ...chunk,
      stableSlots: [stable[first] ?? null, stable[first + 1] ?? null],
      migratingSlots: [tasks[first] ?? [], tasks[first + 1] ?? []],
    };
  });
  return { ...cluster, chunks };
}

function subtractSlots(ranges: SlotRanges, moved: SlotRanges): SlotRanges | null {
  const rest = subtractRanges(ranges, moved);
  return rest.length === 0 ? null : rest;
}

function locateMaster(master: number): { readonly chunkIndex: number; readonly part: ChunkPart } {
  return { chunkIndex: Math.floor(master / MASTERS_PER_CHUNK), part: master % 2 === 0 ? 0 : 1 };
}

function hasHostLimit(context: ApplyContext): boolean {
  return context.hostMigrationLimit > 0;
}

function migrationRunning(state: StoreState, name: ClusterName): StoreStep {
  return rejected(state, 'MIGRATION_RUNNING', `cluster ${name} has a slot migration in progress`);
}
