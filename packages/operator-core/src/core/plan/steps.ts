import type { ClusterShape, StoredCluster } from '@undermoon/broker-api';
import { listIdleProxies } from '@undermoon/broker-api/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { SIDES, storageSetName } from '../names.ts';
import {
  countPods,
  getLayout,
  getSetSizes,
  getShape,
  listStoragePods,
  locateProxy,
  type SetSizes,
} from '../shape.ts';
import {
  findCluster,
  getCurrentShape,
  isChanging,
  isMigrating,
  isOutdated,
  isShapeReached,
  type Member,
  listMembers,
  listPartners,
} from './members.ts';
import { needsMemoryFirst } from './capacity.ts';
import type { ObservedState } from './observed-state.ts';
import { planRedisSettings } from './redis-settings.ts';
import { planRelocation } from './separation.ts';

/** An action that cannot be expressed as a desired object: a broker request or a deletion. */
export type ReconcileStep =
  | { readonly kind: 'register'; readonly address: NodeAddress; readonly index: number }
  | { readonly kind: 'unregister' | 'drain' | 'undrain'; readonly address: NodeAddress }
  | {
      readonly kind: 'create-cluster';
      readonly size: { readonly nodeNumber: number } | ClusterShape;
    }
  | { readonly kind: 'change-shape'; readonly shape: ClusterShape }
  | { readonly kind: 'scale'; readonly nodes: number }
  | { readonly kind: 'configure'; readonly changes: Readonly<Record<string, string>> }
  | { readonly kind: 'remove-free' | 'end-backup' }
  | { readonly kind: 'delete-job'; readonly uid: string | undefined }
  | {
      /** `restart-pod` deletes a pod that is serving, because no replica can take over. */
      readonly kind: 'delete-pod' | 'restart-pod' | 'delete-claim';
      readonly name: string;
      readonly uid: string | undefined;
      /** Defaults to the pod's own termination grace period. */
      readonly graceSeconds?: number;
      readonly reason: string;
    };

const NODES_PER_CHUNK = 4;
/** Time past its grace period after which a terminating pod on an unready node is force-deleted. */
const FORCE_DELETE_AFTER_MS = 30_000;
/** Grace period of a failing pod. Its preStop hook would use all of the usual one, waiting for a drain that cannot finish. */
const REPAIR_GRACE_SECONDS = 15;

/** Returns the number of pods for each storage StatefulSet. It keeps every pod that the broker has not freed. */
export function computeSetSizes(state: ObservedState): SetSizes {
  const { resource, store, sets } = state;
  const cluster = findCluster(state);
  // Without broker metadata, any existing pod may hold data.
  const isKnown = store !== null && (cluster !== null || !wasCreated(state));
  // A proxy that is drained when a change completes stays a member, although no shard uses it.
  const addresses = cluster?.plannedShards
    ? cluster.proxies
    : (cluster?.shards ?? []).flatMap(({ servers }) => servers.map(({ proxy }) => proxy));
  const used = addresses
    .flatMap((address) => store?.proxies.get(address) ?? [])
    .map(({ index }) => locateProxy(resource, index));
  const desired = getSetSizes(resource);
  return getLayout(resource).sides.map((side, copy) => {
    const present = sets.find(({ name }) => name === storageSetName(resource, side))?.replicas ?? 0;
    const needed = used.map(([own, ordinal]) => (own === copy ? ordinal + 1 : 0));
    return Math.max(desired[copy] ?? 0, ...(isKnown ? needed : [present]));
  });
}

/** Checks whether the cluster has ever existed. If so, it may hold data and must not be created again. */
export const wasCreated = ({ resource }: ObservedState): boolean =>
  resource.status['created'] === true;

/** Returns the steps to execute now, in order. The next reconcile pass observes their effects. */
export function planSteps(state: ObservedState): readonly ReconcileStep[] {
  const members = listMembers(state);
  const urgent = planLostPodRemoval(state, members);
  if (state.store === null) return urgent;
  const registrations = members
    .filter(({ pod }) => pod.isRunning && pod.deletionDeadline === null)
    .flatMap((member) => planRegistration(state, member));
  if (registrations.length > 0) return [...urgent, ...registrations];
  const repair = planRepair(state, members);
  if (repair.length > 0) return [...urgent, ...repair];
  // Roll out first if the remaining shards need the higher maxmemory, or if that is the last chance to do it online.
  const losesReplicas =
    getShape(state.resource).replicas === 0 && (findCluster(state)?.replicas ?? 0) > 0;
  const isUpgradeFirst = losesReplicas || needsMemoryFirst(state);
  if (isUpgradeFirst && members.some((member) => isOutdated(state, member))) {
    return [...urgent, ...planUpgrade(state, members)];
  }
  const scaling = planScaling(state, members);
  if (scaling.length > 0) return [...urgent, ...scaling];
  const steps = [...urgent, ...planCleanup(state, members), ...planUpgrade(state, members)];
  return steps.length > 0 ? steps : planSeparation(state);
}

/** Deletes a broker or coordinator that shares its node with all others, so that it is recreated elsewhere. */
function planSeparation(state: ObservedState): readonly ReconcileStep[] {
  const relocation = planRelocation(state);
  if (relocation === null) return [];
  const { pod, reason } = relocation;
  return [{ kind: 'delete-pod', name: pod.name, uid: pod.uid, reason }];
}

/** Makes a proxy available that is in no cluster, and so holds no data. It may have failed, or been drained by its preStop hook. */
function planRegistration(
  { store }: ObservedState,
  { proxy, address, index }: Member,
): readonly ReconcileStep[] {
  if (proxy !== null && proxy.cluster !== null) return [];
  if (proxy === null || store?.failedProxies.has(address) === true)
    return [{ kind: 'register', address, index }];
  return proxy.isDrained ? [{ kind: 'undrain', address }] : [];
}

/** Force-deletes pods stuck terminating on a lost node. Kubernetes would wait forever, as they may still be running. */
function planLostPodRemoval(
  state: ObservedState,
  members: readonly Member[],
): readonly ReconcileStep[] {
  const { pods, nodes, now } = state;
  return pods.flatMap((pod): ReconcileStep[] => {
    const isNodeLost = pod.node !== null && nodes.get(pod.node) !== true;
    if (
      !isNodeLost ||
      pod.deletionDeadline === null ||
      now < pod.deletionDeadline + FORCE_DELETE_AFTER_MS
    )
      return [];
    const member = members.find((one) => one.pod === pod);
    // A pod that still hosts masters may have the only copy of their data.
    if (member !== undefined && member.hasMasters !== false) return [];
    const reason = `node ${pod.node} is not ready`;
    return [{ kind: 'delete-pod', name: pod.name, uid: pod.uid, graceSeconds: 0, reason }];
  });
}

/**
 * Replaces an outdated pod that cannot start or keeps crashing, since the new template may be the fix. Neither a drain
 * nor a slot migration can finish while the pod is failing, so this waits for neither.
 */
function planRepair(state: ObservedState, members: readonly Member[]): readonly ReconcileStep[] {
  const isRepairable = (member: Member): boolean => {
    const { pod, hasMasters } = member;
    if (pod.problem === null || pod.isWaitingForSidecar || pod.deletionDeadline !== null)
      return false;
    if (!isOutdated(state, member) || mayHoldOnlyCopy(state, member)) return false;
    if (hasMasters === false) return true;
    // One of its masters may still be serving, so do not trade it for a template that fails elsewhere.
    const isUpOrOutdated = (partner: Member | undefined): boolean =>
      partner?.pod.deletionDeadline === null &&
      ((partner.pod.isRunning && partner.pod.problem === null) || isOutdated(state, partner));
    return listPartners(state, member).every(isUpOrOutdated) && isControlSettled(state);
  };
  const repairable = members.filter(isRepairable);
  const next = repairable.find(({ hasMasters }) => hasMasters === false) ?? repairable[0];
  if (next === undefined) return [];
  const { name, uid, problem } = next.pod;
  const reason = `pod template changed, and the pod is failing (${problem})`;
  return [{ kind: 'delete-pod', name, uid, graceSeconds: REPAIR_GRACE_SECONDS, reason }];
}

/**
 * Checks whether deleting a pod could lose data. A volume outlives its pod. Without one, a replica is expendable only
 * while its masters are healthy: they may have restarted empty.
 */
export function mayHoldOnlyCopy(state: ObservedState, member: Member): boolean {
  if (state.resource.spec.persistence.enabled || !member.pod.hasStarted) return false;
  if (member.hasMasters !== false) return true;
  if (findCluster(state) === null) return wasCreated(state);
  if ((member.proxy?.cluster ?? null) === null) return false;
  const master = listPartners(state, member).find((partner) => partner?.hasMasters === true);
  return master?.pod.isReady !== true || state.store?.failures.has(master.address) === true;
}

/** Creates the cluster, or changes its settings and its shape to those of the spec. */
function planScaling(state: ObservedState, members: readonly Member[]): readonly ReconcileStep[] {
  const { resource } = state;
  const { durability, failoverMaxLoss: seconds, sharding = true } = resource.spec;
  const { size, replicas } = getShape(resource);
  const isChunked = getLayout(resource).name === 'chunks';
  const [nodes, shape] = [NODES_PER_CHUNK * size, { shards: size, replicas }];
  const cluster = findCluster(state);
  const isComplete = hasAllProxies(state, members);
  if (cluster === null) {
    // Never recreate a cluster: the broker rebuilds lost metadata from the proxies once they are registered.
    if (!isComplete || wasCreated(state) || resource.spec.standby !== undefined) return [];
    return [{ kind: 'create-cluster', size: isChunked ? { nodeNumber: nodes } : shape }];
  }
  const fields = planRedisSettings(state);
  if (fields.length > 0) return [{ kind: 'configure', changes: Object.fromEntries(fields) }];
  // Until the promotion, the other settings and the shape are those of the primary.
  if (cluster.config.role === 'standby') return [];
  if (seconds !== undefined && seconds !== cluster.config.failoverMaxLoss)
    return [{ kind: 'configure', changes: { failover_max_loss: `${seconds}` } }];
  if (isMigrating(cluster)) return [];
  const current = getCurrentShape(state);
  // A shard would reject writes until its first replica is in sync.
  const isTooEarly =
    durability === 'replicated_strict' && (current.replicas === 0 || isChanging(cluster));
  if (cluster.config.durability !== durability && !isTooEarly)
    return [{ kind: 'configure', changes: { durability } }];
  // Sharding is turned on before a scale-out, and off after a scale-in.
  if (cluster.config.sharding !== sharding && (sharding || (size === 1 && isShapeReached(state))))
    return [{ kind: 'configure', changes: { sharding: `${sharding}` } }];
  if (isShapeReached(state)) return [];
  if (!isChunked)
    return isComplete && !isPlanned(cluster, shape) ? [{ kind: 'change-shape', shape }] : [];
  // The broker does not drive chunks to their size. Each of its steps needs a request.
  if (current.size < size && !isComplete) return [];
  const isEmptied = current.size > size && listIdleProxies(cluster).length > 0;
  return [isEmptied ? { kind: 'remove-free' } : { kind: 'scale', nodes }];
}

const isPlanned = ({ plannedShards, replicas }: StoredCluster, shape: ClusterShape): boolean =>
  plannedShards?.length === shape.shards && replicas === shape.replicas;

/** Checks whether the broker can use every proxy that the spec needs. */
export function hasAllProxies({ resource }: ObservedState, members: readonly Member[]): boolean {
  const needed = new Set(listStoragePods(resource, getSetSizes(resource)));
  const usable = members.filter(
    ({ pod, proxy }) =>
      needed.has(pod.name) &&
      proxy !== null &&
      (proxy.cluster !== null || pod.deletionDeadline === null),
  );
  return usable.length === countPods(getShape(resource));
}

/** Unregisters the proxies and deletes the volumes of the pods that a scale-in has removed. */
function planCleanup(state: ObservedState, members: readonly Member[]): readonly ReconcileStep[] {
  const { resource, store, claims } = state;
  if (store === null || findCluster(state) === null) return [];
  const present = new Set(members.map(({ address }) => address));
  const sizes = computeSetSizes(state);
  const proxies = [...store.proxies.values()]
    .filter(({ proxyAddress, index }) => {
      const [copy, ordinal] = locateProxy(resource, index);
      return !present.has(proxyAddress) && ordinal >= (sizes[copy] ?? 0);
    })
    .map(({ proxyAddress }): ReconcileStep => ({ kind: 'unregister', address: proxyAddress }));
  const kept = new Set([
    ...listStoragePods(resource, sizes),
    ...members.map(({ pod }) => pod.name),
  ]);
  const volumes = claims
    .filter(({ pod }) => !kept.has(pod))
    .map(({ name, uid }): ReconcileStep => {
      const reason = 'pod was removed by scale-in';
      return { kind: 'delete-claim', name, uid, reason };
    });
  return [...proxies, ...volumes];
}

/** Plans a rolling upgrade: replaces outdated pods one at a time, after a replica has taken over their masters. */
function planUpgrade(state: ObservedState, members: readonly Member[]): readonly ReconcileStep[] {
  const cluster = findCluster(state);
  if (cluster !== null && isMigrating(cluster)) return [];
  const outdated = members.filter((member) => isOutdated(state, member));
  const upgraded = members.filter(
    (member) =>
      member.proxy?.isDrained === true &&
      member.isInSync &&
      member.pod.deletionDeadline === null &&
      !outdated.includes(member),
  );
  if (upgraded.length > 0) return upgraded.map(({ address }) => ({ kind: 'undrain', address }));

  const free = outdated.filter(
    ({ pod, hasMasters }) => pod.deletionDeadline === null && hasMasters === false,
  );
  // A pod that the cluster does not use cannot be drained first, because its registration would undo that.
  const isUseless = ({ isReady, isOutOfSync, proxy }: Member): boolean =>
    !isReady || isOutOfSync || (cluster !== null && proxy?.cluster === null);
  const useless = free.find((member) => isUseless(member) && !mayHoldOnlyCopy(state, member));
  if (useless !== undefined) return [replacePod(useless)];
  // The new template may be the fix for an old sidecar, whereas a new one that is not ready must stop the rollout.
  const isUp = (member: Member): boolean =>
    member.isInSync ||
    (member.pod.isWaitingForSidecar && outdated.includes(member)) ||
    // A proxy is not ready before it joins the cluster.
    (member.proxy?.cluster === null && member.pod.isRunning && member.pod.problem === null);
  const isStable = members.every((member) => isUp(member) && member.pod.deletionDeadline === null);
  const isPresent = (proxy: NodeAddress): boolean =>
    members.some(({ address }) => address === proxy);
  if (cluster?.proxies.every(isPresent) === false) return [];
  if (!isStable || !isControlSettled(state)) return [];
  const drained = free.find(({ proxy }) => proxy?.isDrained === true);
  if (drained !== undefined) return [replacePod(drained)];
  const next = outdated.at(-1);
  if (next === undefined || (cluster !== null && isChanging(cluster))) return [];
  if (!isOnlyServer(state, next)) return [{ kind: 'drain', address: next.address }];
  // The shard is down until its pod is back, so wait if it is about to get a replica.
  const canRestart = getShape(state.resource).replicas === 0 && !mayHoldOnlyCopy(state, next);
  return canRestart ? [replacePod(next, 'restart-pod')] : [];
}

/** Checks whether a pod has the master of a shard without replicas. */
export const isOnlyServer = (state: ObservedState, member: Member): boolean =>
  member.hasMasters === true && listPartners(state, member).length === 0;

function replacePod(
  { pod }: Member,
  kind: 'delete-pod' | 'restart-pod' = 'delete-pod',
): ReconcileStep {
  return { kind, name: pod.name, uid: pod.uid, reason: 'pod template changed' };
}

/** Brokers and coordinators are upgraded first, so that a broken image never reaches the storage pods. */
function isControlSettled({ resource, sets }: ObservedState): boolean {
  const storage = SIDES.map((side) => storageSetName(resource, side));
  return sets.filter(({ name }) => !storage.includes(name)).every(({ isSettled }) => isSettled);
}
