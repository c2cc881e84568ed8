import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';

import { withProbe, type NodeAccess } from '../node-probe.ts';
import type { NodeStatus, ProxyStatus, Snapshot } from '../status/snapshot.ts';

/** A replica tries again every second, which renews its entry in the log. */
const AGE_SECONDS_MAX = 10;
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
    const log = await withProbe(master, access, (probe) => probe.query('ACL', 'LOG', '128'));
    const deniedSync = log.ok ? findDenial(log.value, node.address) : undefined;
    return deniedSync ? { ...node, deniedSync } : node;
  };
  const inspectAll = async (proxy: ProxyStatus): Promise<ProxyStatus> => ({
    ...proxy,
    nodes: await Promise.all(proxy.nodes.map(inspect)),
  });
  return { ...snapshot, proxies: await Promise.all(snapshot.proxies.map(inspectAll)) };
}

function findDenial(log: RespValue, replica: string): NodeStatus['deniedSync'] {
  for (const entry of getReplyItems(log)) {
    const texts = getReplyItems(entry).map((item) => getReplyText(item) ?? '');
    const read = (name: string): string =>
      texts[texts.findIndex((text, index) => index % 2 === 0 && text === name) + 1] ?? '';
    const [user, command] = [read('username'), read('object')];
    // The user that a proxy creates for a replica ends in its address.
    const isOthers = user.startsWith('undermoon-') && !user.endsWith(`-${replica}`);
    const isRecent = Number(read('age-seconds')) <= AGE_SECONDS_MAX;
    if (read('reason') === 'command' && REPLICA_COMMANDS.has(command) && isRecent && !isOthers)
      return { user, command };
  }
  return undefined;
}
