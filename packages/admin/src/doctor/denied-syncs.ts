import type { NodeAccess } from '../node-probe.ts';
import type { NodeStatus, ProxyStatus, Snapshot } from '../status/snapshot.ts';
import { fetchDenials, type Denial } from './acl-log.ts';

const REPLICA_COMMANDS = new Set(['sync', 'psync', 'replconf']);

/**
 * Adds `deniedSync` to the replicas that are out of sync, from the ACL LOG of their masters. A denied sync counts in no
 * statistic of replication. A master that cannot be queried is left out.
 */
export async function addDeniedSyncs(snapshot: Snapshot, access: NodeAccess): Promise<Snapshot> {
  const inspect = async (node: NodeStatus): Promise<NodeStatus> => {
    const [master] = node.peers;
    if (node.role !== 'replica' || !node.isOutOfSync || node.fullSync || master === undefined)
      return node;
    const deniedSync = findDenial(await fetchDenials(master, access), node.address);
    return deniedSync ? { ...node, deniedSync } : node;
  };
  const inspectAll = async (proxy: ProxyStatus): Promise<ProxyStatus> => ({
    ...proxy,
    nodes: await Promise.all(proxy.nodes.map(inspect)),
  });
  return { ...snapshot, proxies: await Promise.all(snapshot.proxies.map(inspectAll)) };
}

function findDenial(denials: readonly Denial[], replica: string): NodeStatus['deniedSync'] {
  for (const { user, reason, object: command } of denials) {
    // The user that a proxy creates for a replica ends in its address.
    const isOthers = user.startsWith('undermoon-') && !user.endsWith(`-${replica}`);
    if (reason === 'command' && REPLICA_COMMANDS.has(command) && !isOthers)
      return { user, command };
  }
  return undefined;
}
