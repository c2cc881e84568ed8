import { groupBy } from '@undermoon/runtime';

import type { Instructions } from './installation.ts';
import { createProblem, type Problem } from './problem.ts';
import { nameShards, type Shard } from './shards.ts';
import type { ShapeInfo } from './snapshot.ts';

/** Reports the shards with fewer replicas than the cluster asks for. A replica that is down has its own problem. */
export function findMissingReplicas(
  shards: readonly Shard[],
  shape: ShapeInfo,
  how: Instructions,
): Problem[] {
  const { cluster, replicas, plannedShardCount, isStrict } = shape;
  const lacking = shards.filter(({ master }) => master.peers.length < replicas);
  if (lacking.length === 0) return [];
  const fewest = Math.min(...lacking.map(({ master }) => master.peers.length));
  const lower =
    fewest === 0 && isStrict
      ? ''
      : `, or keep fewer replicas with "undermoon cluster scale ${cluster} --replicas ${fewest}"`;
  return [
    createProblem('REPLICA_MISSING', 'warning', cluster, {
      message: `cluster ${cluster} has only ${fewest} of ${replicas} replicas in ${nameShards(lacking)}`,
      shards: lacking.map(({ id }) => id),
      remediation:
        plannedShardCount === null
          ? 'A free server on another host becomes a replica as soon as there is one'
          : 'The change of shape in progress adds them',
      fix: `If this lasts, ${how.addSpare}${lower}`,
    }),
  ];
}

/** Reports what is left of a change of shape whose plan was lost, as in a recovery of the metadata from the proxies. */
export function findUnfinishedChange(shards: readonly Shard[], shape: ShapeInfo): Problem[] {
  const { cluster, replicas, leftovers } = shape;
  if (leftovers === undefined) return [];
  const { idleShards, oversizedShards } = leftovers;
  const describe = (what: string, ids: readonly number[]): string[] =>
    ids.length === 0 ? [] : [`${what} in ${nameShards(ids.map((id) => ({ id })))}`];
  const found = [
    ...describe('no slots', idleShards),
    ...describe('too many replicas', oversizedShards),
  ];
  const scale = `undermoon cluster scale ${cluster} --shards ${shards.length - idleShards.length} --replicas ${replicas}`;
  return [
    createProblem('SHAPE_UNFINISHED', 'warning', cluster, {
      cluster,
      message: `cluster ${cluster} has ${found.join(' and ')}, but no change of shape is in progress`,
      fix: `Request the shape that you want again, or remove the surplus with "${scale}"`,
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
  how: Instructions,
): Problem[] {
  const down = shards.filter(
    ({ master: { address, proxy, peers, slotCount } }) =>
      peers.length === 0 && slotCount > 0 && (lost.has(address) || lost.has(proxy)),
  );
  const getSubject = ({ master }: Shard): string =>
    lost.has(master.proxy) ? master.proxy : master.address;
  return [...groupBy(down, getSubject)].map(([subject, group]) => {
    const [{ master }] = group;
    const slots = group.map((shard) => shard.master.slots).join(', ');
    const command =
      subject === master.proxy
        ? `"undermoon proxy failover ${master.proxy} --force"`
        : `"undermoon proxy failover ${master.proxy} --node ${master.address} --force"`;
    const lastResort = `. If it is gone for good, run ${command}, which needs a free server for each shard and loses all keys of these slots`;
    return createProblem('SHARD_DOWN', 'critical', subject, {
      message: `slots ${slots} (${nameShards(group)}) have no replica, and are unavailable until ${subject} on host ${master.host} is back`,
      fix: `Start it with its data${how.start(subject === master.proxy ? 'host' : 'redis', subject).replace(' with', ', using')}${usesSpares ? lastResort : ''}`,
    });
  });
}
