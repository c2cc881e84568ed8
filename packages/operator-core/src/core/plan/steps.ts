import { type Durability, formatLockedSettings, type NodeAddress } from '@undermoon/cluster-meta';
import { storageSetName } from '../names.ts';
import { listRedisParameters } from '../objects/storage.ts';
import {
  countChunks,
  findCluster,
  hasFreeChunks,
  isMigrating,
  type Member,
  listMembers,
} from './members.ts';
import { needsMemoryFirst } from './capacity.ts';
import type { ObservedState } from './observed-state.ts';
import { planRelocation } from './separation.ts';

/** An action that cannot be expressed as a desired object: a broker request or a deletion. */
export type ReconcileStep =
  | { readonly kind: 'register'; readonly address: NodeAddress; readonly index: number }
  | { readonly kind: 'unregister' | 'drain' | 'undrain'; readonly address: NodeAddress }
  | { readonly kind: 'create-cluster' | 'scale'; readonly nodes: number }
  | { readonly kind: 'set-durability'; readonly durability: Durability }
  | { readonly kind: 'set-failover-max-loss'; readonly seconds: number }
  | { readonly kind: 'lock-redis-settings'; readonly names: string }
  | { readonly kind: 'remove-free' | 'end-backup' }
  | { readonly kind: 'delete-job'; readonly uid: string | undefined }
  | {
      readonly kind: 'delete-pod' | 'delete-claim';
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

/**
 * Returns the replica count for each storage StatefulSet. It never drops below the number of chunks that may hold
 * data.
 */
export function computeStorageReplicas(state: ObservedState): number {
  const { resource, store, sets } = state;
  const { chunkNumber } = resource.spec;
  const present = sets.find(({ name }) => name === storageSetName(resource, 'a'))?.replicas ?? 0;
  const cluster = findCluster(state);
  // Without broker metadata, any existing pod may hold data.
  const isKnown = store !== null && (cluster !== null || !wasCreated(state));
  return Math.max(chunkNumber, isKnown ? countChunks(cluster) : present);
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
    .filter(
      (member) =>
        member.pod.isRunning &&
        member.pod.deletionDeadline === null &&
        needsRegistration(state, member),
    )
    .map(({ address, index }): ReconcileStep => ({ kind: 'register', address, index }));
  if (registrations.length > 0) return [...urgent, ...registrations];
  const repair = planRepair(state, members);
  if (repair.length > 0) return [...urgent, ...repair];
  // Roll out the higher maxmemory first, so that the remaining chunks can hold the migrated keys.
  if (needsMemoryFirst(state) && members.some((member) => isOutdated(state, member))) {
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

/** A proxy that failed before joining the cluster holds no data. Registering it again makes it available. */
function needsRegistration({ store }: ObservedState, { proxy, address }: Member): boolean {
  if (proxy === null) return true;
  return proxy.cluster === null && store?.failedProxies.has(address) === true;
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
    const partner = findPartner(members, member);
    if (partner === undefined || partner.pod.deletionDeadline !== null) return false;
    const isPartnerUp = partner.pod.isRunning && partner.pod.problem === null;
    return (isPartnerUp || isOutdated(state, partner)) && isControlSettled(state);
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
  const partner = findPartner(listMembers(state), member);
  return partner?.pod.isReady !== true || state.store?.failures.has(partner.address) === true;
}

/** Returns the other pod of a member's chunk. */
const findPartner = (members: readonly Member[], { pod, index }: Member): Member | undefined =>
  members.find((other) => other.pod.ordinal === pod.ordinal && other.index !== index);

/** Creates the cluster, or scales it out or in to the requested number of chunks. */
function planScaling(state: ObservedState, members: readonly Member[]): readonly ReconcileStep[] {
  const { chunkNumber, durability, failoverMaxLoss: seconds } = state.resource.spec;
  const nodes = NODES_PER_CHUNK * chunkNumber;
  const cluster = findCluster(state);
  const registered = members.filter(
    ({ index, proxy }) => index < 2 * chunkNumber && proxy !== null,
  );
  const isComplete = registered.length === 2 * chunkNumber;
  if (cluster === null) {
    // Never recreate a cluster: the broker rebuilds lost metadata from the proxies once they are registered.
    return isComplete && !wasCreated(state) ? [{ kind: 'create-cluster', nodes }] : [];
  }
  const names = formatLockedSettings(listRedisParameters(state.resource));
  if (cluster.config.redisLocked !== names) return [{ kind: 'lock-redis-settings', names }];
  if (seconds !== undefined && seconds !== cluster.config.failoverMaxLoss)
    return [{ kind: 'set-failover-max-loss', seconds }];
  if (isMigrating(cluster)) return [];
  if (cluster.config.durability !== durability) return [{ kind: 'set-durability', durability }];
  if (countChunks(cluster) < chunkNumber) return isComplete ? [{ kind: 'scale', nodes }] : [];
  if (countChunks(cluster) > chunkNumber) {
    return [hasFreeChunks(cluster) ? { kind: 'remove-free' } : { kind: 'scale', nodes }];
  }
  // Chunks were added, but the migration to them has not started yet.
  return hasFreeChunks(cluster) ? [{ kind: 'scale', nodes }] : [];
}

/** Unregisters the proxies and deletes the volumes of chunks removed by a scale-in. */
function planCleanup(state: ObservedState, members: readonly Member[]): readonly ReconcileStep[] {
  const { store, claims } = state;
  const cluster = findCluster(state);
  if (store === null || cluster === null) return [];
  const present = new Set(members.map(({ address }) => address));
  const replicas = computeStorageReplicas(state);
  const proxies = [...store.proxies.values()]
    .filter(({ proxyAddress, index }) => !present.has(proxyAddress) && index >= 2 * replicas)
    .map(({ proxyAddress }): ReconcileStep => ({ kind: 'unregister', address: proxyAddress }));
  const volumes = claims
    .filter(
      ({ ordinal, pod }) => ordinal >= replicas && !members.some((one) => one.pod.name === pod),
    )
    .map(({ name, uid }): ReconcileStep => {
      const reason = 'chunk was removed by scale-in';
      return { kind: 'delete-claim', name, uid, reason };
    });
  return [...proxies, ...volumes];
}

/** Plans a rolling upgrade: replaces outdated pods one at a time, and only once they host no masters. */
function planUpgrade(state: ObservedState, members: readonly Member[]): readonly ReconcileStep[] {
  const cluster = findCluster(state);
  if (cluster !== null && isMigrating(cluster)) return [];
  const outdated = members.filter((member) => isOutdated(state, member));
  const upgraded = members.filter(
    (member) =>
      member.proxy?.isDrained === true &&
      member.pod.isReady &&
      member.pod.deletionDeadline === null &&
      !outdated.includes(member),
  );
  if (upgraded.length > 0) return upgraded.map(({ address }) => ({ kind: 'undrain', address }));

  const free = outdated.filter(
    ({ pod, hasMasters }) => pod.deletionDeadline === null && hasMasters === false,
  );
  const broken = free.find((member) => !member.pod.isReady && !mayHoldOnlyCopy(state, member));
  if (broken !== undefined) return [replacePod(broken)];
  // The new template may be the fix for an old sidecar, whereas a new one that is not ready must stop the rollout.
  const isUp = (member: Member): boolean =>
    member.pod.isReady || (member.pod.isWaitingForSidecar && outdated.includes(member));
  const isStable = members.every((member) => isUp(member) && member.pod.deletionDeadline === null);
  if (!isStable || !isControlSettled(state)) return [];
  const drained = free.find(({ proxy }) => proxy?.isDrained === true);
  if (drained !== undefined) return [replacePod(drained)];
  const next = outdated.at(-1);
  return next === undefined ? [] : [{ kind: 'drain', address: next.address }];
}

function replacePod({ pod }: Member): ReconcileStep {
  return { kind: 'delete-pod', name: pod.name, uid: pod.uid, reason: 'pod template changed' };
}

/** Checks whether a pod was created from an older template than its StatefulSet's current one. */
export function isOutdated({ resource, sets }: ObservedState, { pod, index }: Member): boolean {
  const name = storageSetName(resource, index % 2 === 0 ? 'a' : 'b');
  const revision = sets.find((set) => set.name === name)?.revision ?? null;
  return revision !== null && pod.revision !== undefined && pod.revision !== revision;
}

/** Brokers and coordinators are upgraded first, so that a broken image never reaches the storage pods. */
function isControlSettled({ resource, sets }: ObservedState): boolean {
  const storage = [storageSetName(resource, 'a'), storageSetName(resource, 'b')];
  return sets.filter(({ name }) => !storage.includes(name)).every(({ isSettled }) => isSettled);
}
