// A chunk is two proxies with two servers each. It holds two shards, each of which has its preferred master on the
// first server of one proxy, and its replica on the second server of the other. The API of undermoon 0.6.2 counts the
// servers of whole chunks as `node_number`.

import type { ShardServer, StoredCluster, StoredProxy } from '@undermoon/broker-api';
import { requireDefined } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';
import { rejected, type StoreStep } from './command.ts';
import type { StoreState } from './model.ts';

export const NODES_PER_CHUNK = 4;
export const SHARDS_PER_CHUNK = 2;
export const PROXIES_PER_CHUNK = 2;

/** The largest cluster in which every master still gets at least one slot. */
export const NODE_NUMBER_MAX: number = (SLOT_COUNT / SHARDS_PER_CHUNK) * NODES_PER_CHUNK;

/** The two proxies of a chunk. */
export type ProxyPair = readonly [StoredProxy, StoredProxy];

/** A requested node count and its upper limit. */
export interface NodeNumber {
  readonly nodeNumber: number;
  readonly most: number;
}

/** Converts a node count to chunks. Returns `null` unless it is a positive multiple of 4 within the limit. */
export function toChunkCount({ nodeNumber, most }: NodeNumber): number | null {
  const isValid = nodeNumber > 0 && nodeNumber <= most && nodeNumber % NODES_PER_CHUNK === 0;
  return isValid ? nodeNumber / NODES_PER_CHUNK : null;
}

export function invalidNodeNumber(state: StoreState, { nodeNumber, most }: NodeNumber): StoreStep {
  const message = `node_number: ${nodeNumber} is not a multiple of 4 from 4 to ${most}`;
  return rejected(state, 'INVALID_NODE_NUMBER', message);
}

/** Counts the chunks of a cluster with that layout. */
export function countChunks({ shards }: StoredCluster): number {
  return shards.length / SHARDS_PER_CHUNK;
}

/** Checks whether a proxy has exactly two servers. */
export function fitsChunk({ nodeAddresses }: StoredProxy): boolean {
  return nodeAddresses.length === 2 && nodeAddresses[0] !== nodeAddresses[1];
}

/** Lists the servers of the two shards of a chunk. Both proxies must fit a chunk. */
export function listChunkServers([first, second]: ProxyPair): (readonly ShardServer[])[] {
  const getServer = ({ nodeAddresses, proxyAddress, host }: StoredProxy, index: number) => ({
    address: requireDefined(nodeAddresses[index]),
    proxy: proxyAddress,
    host,
  });
  return [
    [getServer(first, 0), getServer(second, 1)],
    [getServer(second, 0), getServer(first, 1)],
  ];
}

/** Checks whether the proxies and shards of a cluster form chunks, in order. The dump of 0.6.2 can hold nothing else. */
export function formsChunks(
  state: StoreState,
  { proxies, shards, replicas }: StoredCluster,
): boolean {
  if (replicas !== 1 || proxies.length !== shards.length) return false;
  const format = (servers: readonly ShardServer[] = []): string =>
    servers.map(({ address, proxy }) => `${address}@${proxy}`).join();
  return shards.every(({ servers }, index) => {
    const [own, other] = [index, index ^ 1].map(
      (at) => proxies[at] && state.proxies.get(proxies[at]),
    );
    if (!own || !other || !fitsChunk(own) || !fitsChunk(other)) return false;
    return format(servers) === format(listChunkServers([own, other])[0]);
  });
}
