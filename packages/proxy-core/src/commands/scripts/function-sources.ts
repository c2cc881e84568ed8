// Chooses the servers for `function-copy.ts`, which copies the cluster's Redis functions to a server that has joined.
import { type NodeAddress, getAddressPort } from '@undermoon/cluster-meta';
import { getPeerAddresses, type RoutingTable } from '../../routing/routing-table.ts';

/** Maximum number of other proxies to query for functions. */
const PEER_SOURCES_MAX = 3;

/** Returns the local servers that are in `after` but not in `before`. */
export function findJoinedServers(
  before: RoutingTable,
  after: RoutingTable,
): readonly NodeAddress[] {
  return after.localNodes.filter((address) => !before.localNodes.includes(address));
}

/**
 * Lists the nodes to copy functions from, in order of preference: the other local servers, then a few peer proxies.
 * `joining` has the local servers that still wait for their own copy. The choice of peers varies by server to spread
 * the load.
 */
export function listFunctionSources(
  table: RoutingTable,
  server: NodeAddress,
  joining: { has(address: NodeAddress): boolean },
): readonly NodeAddress[] {
  const peers = getPeerAddresses(table);
  const local = table.localNodes.filter((address) => address !== server);
  const count = Math.min(PEER_SOURCES_MAX, peers.length);
  const start = getAddressPort(server) % Math.max(1, peers.length);
  return [
    ...local.filter((address) => !joining.has(address)),
    ...local.filter((address) => joining.has(address)),
    ...[...peers.slice(start), ...peers.slice(0, start)].slice(0, count),
  ];
}
