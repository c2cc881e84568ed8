import {
  getMaster,
  listIdleProxies,
  type MetaStore,
  type StoredCluster,
  type StoredProxy,
} from '@undermoon/broker-api';
import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { proxyHost, type Side, SIDES, storageSetName } from '../names.ts';
import type { Undermoon } from '../resource.ts';
import type { ObservedPod, ObservedState } from './observed-state.ts';

/** A storage pod and its position in the cluster. */
export interface Member {
  readonly pod: ObservedPod;
  readonly address: NodeAddress;
  /** Proxy index. Chunk n consists of the proxies 2n and 2n + 1. */
  readonly index: number;
  /** The broker's record, or `null` if the proxy is not registered or no broker responded. */
  readonly proxy: StoredProxy | null;
  /** True if the proxy hosts masters, or `null` if no broker responded. */
  readonly hasMasters: boolean | null;
}

/** Returns the address of the proxy in a storage pod. */
function getProxyAddress(resource: Undermoon, pod: string): NodeAddress {
  const address = parseNodeAddress(`${proxyHost(resource, pod)}:${resource.spec.port}`);
  if (address === null) throw new Error(`pod name is not a valid host name: ${pod}`);
  return address;
}

/** Lists the storage pods, ordered by proxy index. */
export function listMembers({ resource, pods, store }: ObservedState): readonly Member[] {
  const listSide = (side: Side, offset: number): Member[] =>
    pods
      .filter(({ name, ordinal }) => name === `${storageSetName(resource, side)}-${ordinal}`)
      .map((pod) => {
        const address = getProxyAddress(resource, pod.name);
        return {
          pod,
          address,
          index: 2 * pod.ordinal + offset,
          proxy: store?.proxies.get(address) ?? null,
          hasMasters: store === null ? null : hasMasters(store, address),
        };
      });
  return SIDES.flatMap(listSide).toSorted((one, other) => one.index - other.index);
}

/** Returns the resource's cluster from the broker metadata, or `null` if it is not there. */
export function findCluster({ resource, store }: ObservedState): StoredCluster | null {
  const found = [...(store?.clusters.values() ?? [])];
  return found.find(({ name }) => name === resource.spec.clusterName) ?? null;
}

/** Checks whether any slot migration is running or queued. */
export const isMigrating = ({ migrations }: StoredCluster): boolean => migrations.length > 0;

/** Returns the size of a cluster in the unit of `spec.chunkNumber`, or 0 if it does not exist. */
export const countChunks = (cluster: StoredCluster | null): number =>
  Math.ceil((cluster?.shards.length ?? 0) / 2);

/** Checks whether any chunk has neither slots nor migrations. */
export const hasFreeChunks = (cluster: StoredCluster): boolean =>
  listIdleProxies(cluster).length > 0;

/** Checks whether a proxy hosts masters. A proxy outside any cluster does not. */
function hasMasters(store: MetaStore, address: NodeAddress): boolean {
  return [...store.clusters.values()].some(({ shards }) =>
    shards.some((shard) => getMaster(shard).proxy === address),
  );
}
