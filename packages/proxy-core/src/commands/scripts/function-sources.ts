import { type NodeAddress, portOf } from '@undermoon/cluster-meta';
import { peerAddressesOf, type RoutingTable } from '../../routing/routing-table.ts';

/** At most so many other proxies are asked for the functions of a server that has none. */
const PEERS_ASKED = 3;

/** Servers that serve slots, or soon will, and were not beside this proxy before. */
export function joinedServers(before: RoutingTable, after: RoutingTable): readonly NodeAddress[] {
  return after.localNodes.filter((address) => !before.localNodes.includes(address));
}

/**
 * Servers and proxies that may have the functions which a new server lacks, in the order in which to ask them. First
 * come the other servers of this proxy, then some of the other proxies. Each server asks different ones.
 */
export function functionSources(
  table: RoutingTable,
  server: NodeAddress,
  joining: { has(address: NodeAddress): boolean },
): readonly NodeAddress[] {
  const peers = peerAddressesOf(table);
  const local = table.localNodes.filter((address) => address !== server);
  const count = Math.min(PEERS_ASKED, peers.length);
  const start = portOf(server) % Math.max(1, peers.length);
  return [
    ...local.filter((address) => !joining.has(address)),
    ...local.filter((address) => joining.has(address)),
    ...[...peers.slice(start), ...peers.slice(0, start)].slice(0, count),
  ];
}
