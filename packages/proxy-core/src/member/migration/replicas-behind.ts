import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { ObservedReplica } from '../../stats/observed-role.ts';

/**
 * Lists the assigned replicas that may not have reached `offset`. A master can list a host under another name, so all
 * replicas with the same port must be connected and have reached it. Others, such as change data capture tools, cannot
 * be promoted and do not count.
 * @param needed The replicas that the master needs. If there are any, only they count, because the others must catch
 * up before they can be promoted.
 */
export function findReplicasBehind(
  assigned: readonly NodeAddress[],
  connected: readonly ObservedReplica[],
  offset: number,
  needed: readonly NodeAddress[],
): readonly NodeAddress[] {
  return (needed.length > 0 ? needed : assigned).filter((replica) => {
    const port = getAddressPort(replica);
    const candidates = connected.filter((each) => each.port === port);
    const named = candidates.find(({ host }) => host === getAddressHost(replica));
    if (named !== undefined) return named.offset < offset;
    const expected = assigned.filter((each) => getAddressPort(each) === port);
    return (
      candidates.length < Math.max(1, expected.length) ||
      candidates.some((each) => each.offset < offset)
    );
  });
}
