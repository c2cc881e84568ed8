import { getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { ObservedReplica } from '../../stats/observed-role.ts';

/**
 * Lists the assigned replicas that may not have reached `offset`. A master can list a host under another name, so all
 * replicas with the same port must be connected and have reached it. Others, such as change data capture tools, cannot
 * be promoted and do not count.
 */
export function findReplicasBehind(
  assigned: readonly NodeAddress[],
  connected: readonly ObservedReplica[],
  offset: number,
): readonly NodeAddress[] {
  return assigned.filter((replica) => {
    const port = getAddressPort(replica);
    const candidates = connected.filter((each) => each.port === port);
    const expected = assigned.filter((each) => getAddressPort(each) === port);
    return candidates.length < expected.length || candidates.some((each) => each.offset < offset);
  });
}
