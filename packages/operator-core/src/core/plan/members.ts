import type { MetaStore, StoredCluster, StoredProxy } from '@undermoon/broker-api';
import { getMaster, isIdle } from '@undermoon/broker-api/internal';
import {
  getReplicaState,
  isSuperseded,
  parseNodeAddress,
  type NodeAddress,
  type SyncState,
} from '@undermoon/cluster-meta';
import * as z from 'zod';
import { proxyHost, storageSetName } from '../names.ts';
import type { Undermoon } from '../resource.ts';
import { getLayout, getShape, type Shape } from '../shape.ts';
import type { ObservedPod, ObservedState } from './observed-state.ts';

/** A storage pod and its position in the cluster. */
export interface Member {
  readonly pod: ObservedPod;
  readonly address: NodeAddress;
  /** The name of the pod's StatefulSet. */
  readonly set: string;
  /** The proxy's index in the broker. */
  readonly index: number;
  /** The broker's record, or `null` if the proxy is not registered or no broker responded. */
  readonly proxy: StoredProxy | null;
  /** True if the pod is ready. Those of a standby never are, because they take no clients, so they only have to run. */
  readonly isReady: boolean;
  /** True if the proxy hosts masters, or `null` if no broker responded. */
  readonly hasMasters: boolean | null;
  /** True if the pod is ready and its replicas are in sync, so that it can stand in for its partners. */
  readonly isInSync: boolean;
  /** True if one of its replicas cannot be promoted. During a switchover, this and `isInSync` are both false. */
  readonly isOutOfSync: boolean;
}

/** Returns the address of the proxy in a storage pod. */
function getProxyAddress(resource: Undermoon, pod: string): NodeAddress {
  const address = parseNodeAddress(`${proxyHost(resource, pod)}:${resource.spec.port}`);
  if (address === null) throw new Error(`pod name is not a valid host name: ${pod}`);
  return address;
}

/** Lists the storage pods, ordered by proxy index. */
export function listMembers(state: ObservedState): readonly Member[] {
  const members = listPods(state);
  return getRole(state) === 'standby' ? members.map((one) => toStandby(state, one)) : members;
}

/** A standby's servers are managed by its own process, and the broker's records say nothing about them. */
function toStandby({ store, standby }: ObservedState, member: Member): Member {
  const { pod, address } = member;
  const isReady = pod.isRunning && pod.problem === null;
  const report = standby?.isRunning === true ? standby.report : null;
  const isComplete =
    report?.missingReplicas === 0 && report.pointTime !== null && report.error === null;
  return {
    ...member,
    isReady,
    hasMasters: store === null ? null : false,
    isInSync: isReady && isComplete && store?.failures.has(address) === false,
    isOutOfSync: false,
  };
}

function listPods(state: ObservedState): readonly Member[] {
  const { resource, store } = state;
  const config = findCluster(state)?.config;
  // The proxies of a superseded cluster close their ready ports.
  const pods =
    config && isSuperseded(config)
      ? state.pods.map((pod) => ({ ...pod, isReady: pod.isRunning && pod.problem === null }))
      : state.pods;
  const { sides } = getLayout(resource);
  const listSet = (set: string, copy: number): Member[] =>
    pods
      .filter(({ name, ordinal }) => name === `${set}-${ordinal}`)
      .map((pod) => {
        const address = getProxyAddress(resource, pod.name);
        const replicas = listReplicaStates(store, address);
        return {
          pod,
          address,
          set,
          index: sides.length * pod.ordinal + copy,
          proxy: store?.proxies.get(address) ?? null,
          isReady: pod.isReady,
          hasMasters: store === null ? null : hasMasters(store, address),
          isInSync:
            pod.isReady &&
            store?.failures.has(address) === false &&
            replicas.every((each) => each === 'in-sync' || each === 'untracked'),
          isOutOfSync: replicas.includes('out-of-sync'),
        };
      });
  return sides
    .flatMap((side, copy) => listSet(storageSetName(resource, side), copy))
    .toSorted((one, other) => one.index - other.index);
}

/** Lists the other pods with a copy of a member's shards. A pod that does not exist is `undefined`. */
export function listPartners(state: ObservedState, { address }: Member): (Member | undefined)[] {
  const proxies = (findCluster(state)?.shards ?? [])
    .map(({ servers }) => servers.map(({ proxy }) => proxy))
    .find((each) => each.includes(address));
  const members = listMembers(state);
  return (proxies ?? [])
    .filter((proxy) => proxy !== address)
    .map((proxy) => members.find((member) => member.address === proxy));
}

/** Returns the resource's cluster from the broker metadata, or `null` if it is not there. */
export function findCluster({ resource, store }: ObservedState): StoredCluster | null {
  const found = [...(store?.clusters.values() ?? [])];
  return found.find(({ name }) => name === resource.spec.clusterName) ?? null;
}

const roleSchema = z.enum(['primary', 'fenced', 'demoted', 'standby']);

/** Returns the role of the cluster, or `null` if it does not exist. Without a broker, that is the role in the status. */
export function getRole(state: ObservedState): z.output<typeof roleSchema> | null {
  if (state.store === null) return roleSchema.safeParse(state.resource.status['role']).data ?? null;
  const cluster = findCluster(state);
  return cluster === null ? null : (cluster.config.role ?? 'primary');
}

/** Checks whether any slot migration is running or queued. */
export const isMigrating = ({ migrations }: StoredCluster): boolean => migrations.length > 0;

/** Checks whether the broker is still adding, removing or migrating anything. */
export const isChanging = (cluster: StoredCluster): boolean =>
  isMigrating(cluster) || cluster.plannedShards !== undefined;

/** Checks whether any shard has neither slots nor migrations. */
export const hasIdleShards = (cluster: StoredCluster): boolean =>
  cluster.shards.some((shard) => isIdle(cluster, shard));

/** Returns the current shape of the cluster, with the fewest replicas that any shard has. It is empty if there is no cluster. */
export function getCurrentShape(state: ObservedState): Shape {
  const copies = findCluster(state)?.shards.map(({ servers }) => servers.length) ?? [];
  const size = Math.ceil(copies.length / getLayout(state.resource).redisPorts.length);
  return { size, replicas: size === 0 ? 0 : Math.min(...copies) - 1 };
}

/** Checks whether the cluster has the shape of the spec, and no change is in progress. A standby has that of its primary. */
export function isShapeReached(state: ObservedState): boolean {
  const cluster = findCluster(state);
  if (cluster?.config.role === 'standby') return true;
  if (cluster === null || isChanging(cluster) || hasIdleShards(cluster)) return false;
  const { size, replicas } = getShape(state.resource);
  return (
    getCurrentShape(state).size === size &&
    cluster.replicas === replicas &&
    cluster.shards.every(({ servers }) => servers.length === replicas + 1)
  );
}

/** Checks whether a proxy hosts masters. A proxy outside any cluster does not. */
function hasMasters(store: MetaStore, address: NodeAddress): boolean {
  return [...store.clusters.values()].some(({ shards }) =>
    shards.some((shard) => getMaster(shard).proxy === address),
  );
}

/** Returns what the shard records say about the replicas of a proxy. A drain checks the same, and also asks the proxy. */
function listReplicaStates(store: MetaStore | null, proxy: NodeAddress): SyncState[] {
  return [...(store?.clusters.values() ?? [])]
    .flatMap(({ shards }) => shards)
    .flatMap(({ servers, master, sync }) =>
      servers
        .filter((server) => server.proxy === proxy && server.address !== master)
        .map(({ address }) => getReplicaState(sync, address)),
    );
}

/** Checks whether a pod was created from an older template than its StatefulSet's current one. */
export function isOutdated({ sets }: ObservedState, { pod, set }: Member): boolean {
  const revision = sets.find(({ name }) => name === set)?.revision ?? null;
  return revision !== null && pod.revision !== undefined && pod.revision !== revision;
}
