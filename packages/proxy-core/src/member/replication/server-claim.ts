// While a server works in a shard, its proxy says so in the name of its control connection. Any other proxy sees that
// claim in CLIENT LIST, whichever address it knows the server by. A claim needs neither a run ID nor a key, and cannot
// become stale, because it ends with the connection.

import { type ClusterName, type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';

/** A server's address and its proxy, as the broker has them. */
export interface Registration {
  readonly server: NodeAddress;
  readonly proxy: NodeAddress;
}

const CLAIM = / name=undermoon-shard\/[^\s/]+\/([^\s/]+)\/(\S+)/g;

/** Returns the connection name. The operator's restore job looks for it too. */
export function formatClaim(cluster: ClusterName, { server, proxy }: Registration): string {
  return `undermoon-shard/${cluster}/${server}/${proxy}`;
}

/** Searches the text of CLIENT LIST for a claim under another registration. */
export function findOtherClaim(clients: string, own: Registration): Registration | undefined {
  for (const match of clients.matchAll(CLAIM)) {
    const [server, proxy] = match.slice(1).map(parseNodeAddress);
    if (server && proxy && (server !== own.server || proxy !== own.proxy)) return { server, proxy };
  }
  return undefined;
}
