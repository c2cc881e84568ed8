// A proxy learns that a replica has a write from a receipt, which is a message on a reserved channel. If a server denies
// it, writes are still safe but slow, and only the proxy's log says so.
import { MARK_CHANNEL_PREFIX } from '@undermoon/cluster-meta';

import type { NodeAccess } from '../node-probe.ts';
import { listServers, listShards } from '../status/judge/shards.ts';
import { createFinding, type Finding } from '../status/problem.ts';
import type { Snapshot } from '../status/snapshot.ts';
import { fetchDenials, type Denial } from './acl-log.ts';

/** Reads the ACL LOG of the servers of all shards with replicas. A server that cannot be queried is left out. */
export async function findDeniedReceipts(
  { proxies }: Snapshot,
  access: NodeAccess,
): Promise<Finding[]> {
  const servers = listShards(proxies)
    .filter(({ replicas }) => replicas.length > 0)
    .flatMap((shard) =>
      listServers(shard).map(({ address }) => ({ address, cluster: shard.cluster })),
    );
  const findings = servers.map(async ({ address, cluster }) => {
    const user = findDeniedUser(await fetchDenials(address, access));
    if (user === undefined) return [];
    const message = `Redis server ${address} denies the channels ${MARK_CHANNEL_PREFIX}* to the user ${user}, so writes that wait for a replica are slow`;
    return [createFinding('RECEIPTS_DENIED', 'warning', address, { cluster, message, user })];
  });
  return (await Promise.all(findings)).flat();
}

function findDeniedUser(all: readonly Denial[]): string | undefined {
  // The users that a proxy creates, as for the scripts of its clients, need no receipts.
  const denials = all.filter(({ user }) => !user.startsWith('undermoon-'));
  const isDenied = (user: string, command: string): boolean =>
    denials.some(
      (each) => each.user === user && each.reason === 'command' && each.object === command,
    );
  return denials.find(({ user, reason, object }) =>
    reason === 'channel'
      ? object.startsWith(MARK_CHANNEL_PREFIX)
      : // A proxy falls back on PUBLISH and SUBSCRIBE.
        ['publish', 'subscribe'].includes(object) &&
        isDenied(user, object) &&
        isDenied(user, `s${object}`),
  )?.user;
}
