// Proxies never erase data that is not their own. The broker only avoids such servers, and explains that early.

import type { StoredCluster } from '@undermoon/broker-api';
import {
  adviseOnExistingData,
  describeExistingData,
  type ExistingData,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { nameSome } from '@undermoon/runtime';
import type { ApplyContext, StoreError } from '../state/command.ts';

/** The reason that a shortage gives for such a server. */
export const NOT_EMPTY = 'it is not empty';

/** Lists the free servers that no placement may use. Without a survey there are none. */
export function listOccupied({
  servers,
  occupiedServers = [],
}: ApplyContext): readonly ExistingData[] {
  return servers === undefined ? [] : occupiedServers;
}

export function isAnyOccupied(addresses: readonly string[], context: ApplyContext): boolean {
  return listOccupied(context).some(({ server }) => addresses.includes(server));
}

/** Lists the servers in the current and the planned shards of a cluster. */
export function listPlacedServers(cluster: StoredCluster | null | undefined): NodeAddress[] {
  return [...(cluster?.shards ?? []), ...(cluster?.plannedShards ?? [])].flatMap(({ servers }) =>
    servers.map(({ address }) => address),
  );
}

/** Returns the error for servers with data, or `null` if there are none. See `adviseOnExistingData` for `registration`. */
export function refuseServers(
  found: readonly ExistingData[],
  registration: string,
): StoreError | null {
  if (found[0] === undefined) return null;
  const message = `${nameSome([...new Set(found.map(describeExistingData))])}, so nothing was changed. ${adviseOnExistingData(found[0], registration)}`;
  return { ok: false, code: 'SERVER_NOT_EMPTY', message };
}
