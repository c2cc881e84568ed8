import { groupBy } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';
import { nameShards } from '../describe/shard-texts.ts';
import type { Shard } from './shards.ts';
import type { ShapeInfo } from '../snapshot.ts';

/** Reports the shards with fewer replicas than the cluster asks for. A replica that is down has its own problem. */
export function findMissingReplicas(shards: readonly Shard[], shape: ShapeInfo): Finding[] {
  const { cluster, replicas, plannedShardCount, isStrict } = shape;
  const lacking = shards.filter(({ master }) => master.peers.length < replicas);
  if (lacking.length === 0) return [];
  const fewest = Math.min(...lacking.map(({ master }) => master.peers.length));
  return [
    createFinding('REPLICA_MISSING', 'warning', cluster, {
      message: `cluster ${cluster} has only ${fewest} of ${replicas} replicas in ${nameShards(lacking)}`,
      shards: lacking.map(({ id }) => id),
      remediation:
        plannedShardCount === null
          ? 'A free server on another host becomes a replica as soon as there is one'
          : 'The change of shape in progress adds them',
      cluster,
      replicas: fewest === 0 && isStrict ? null : fewest,
    }),
  ];
}

/** Reports what is left of a change of shape whose plan was lost, as in a recovery of the metadata from the proxies. */
export function findUnfinishedChange(shards: readonly Shard[], shape: ShapeInfo): Finding[] {
  const { cluster, replicas, leftovers } = shape;
  if (leftovers === undefined) return [];
  const { idleShards, oversizedShards } = leftovers;
  const describe = (what: string, ids: readonly number[]): string[] =>
    ids.length === 0 ? [] : [`${what} in ${nameShards(ids.map((id) => ({ id })))}`];
  const found = [
    ...describe('no slots', idleShards),
    ...describe('too many replicas', oversizedShards),
  ];
  return [
    createFinding('SHAPE_UNFINISHED', 'warning', cluster, {
      cluster,
      message: `cluster ${cluster} has ${found.join(' and ')}, but no change of shape is in progress`,
      shardCount: shards.length - idleShards.length,
      replicas,
    }),
  ];
}

/**
 * Reports the slots that wait for a master without a replica, with one problem per proxy.
 * @param lost The addresses of the proxies and masters that are down.
 */
export function findDownShards(
  shards: readonly Shard[],
  lost: ReadonlySet<string>,
  usesSpares: boolean,
): Finding[] {
  const down = shards.filter(
    ({ master: { address, proxy, peers, slotCount } }) =>
      peers.length === 0 && slotCount > 0 && (lost.has(address) || lost.has(proxy)),
  );
  const getSubject = ({ master }: Shard): string =>
    lost.has(master.proxy) ? master.proxy : master.address;
  return [...groupBy(down, getSubject)].map(([subject, group]) => {
    const [{ master }] = group;
    const slots = group.map((shard) => shard.master.slots).join(', ');
    return createFinding('SHARD_DOWN', 'critical', subject, {
      message: `slots ${slots} (${nameShards(group)}) have no replica, and are unavailable until ${subject} on host ${master.host} is back`,
      proxy: master.proxy,
      usesSpares,
    });
  });
}
