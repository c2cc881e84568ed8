import { groupBy, nameSome } from '@undermoon/runtime';

import { nameFirst } from '../problem.ts';
import type { ShardService } from '../judge/service.ts';
import type { ShardView } from '../view.ts';

/** What fails, as the subject of a sentence. */
export const ACCESS_NAMES = { all: 'reads and writes', reads: 'reads', writes: 'writes' } as const;

/**
 * Says how many of a shard's replicas are in sync, as in `1 of 2 replicas in sync`. One that is being moved in does not
 * count, and one that the shard lacks does.
 */
export function formatReplicaSync(
  { replicas }: Pick<ShardView, 'replicas'>,
  desiredCount: number,
): string {
  const inSync = replicas.filter(({ isInSync }) => isInSync).length;
  const total = Math.max(inSync, desiredCount);
  return total === 0
    ? 'no replicas'
    : `${inSync} of ${total} replica${total === 1 ? '' : 's'} in sync`;
}

/** Names some shards, as in `shard 1` or `shards 1, 2, 3 and 4 more`. */
export function nameShards(shards: readonly { readonly id: number }[]): string {
  return `${shards.length === 1 ? 'shard' : 'shards'} ${nameSome(shards.map(({ id }) => id))}`;
}

/** Says what clients cannot do, as in `writes fail in shards 1, 2`. Returns `null` if no shard is known to fail. */
export function formatOutage({
  shards,
}: {
  readonly shards: readonly Pick<ShardView, 'id' | 'service'>[];
}): string | null {
  const failing = shards.filter(({ service }) => service.failures.length > 0);
  const groups = groupBy(failing, ({ service }) => describeAccess(service).join());
  const texts = [...groups.values()].map((group) => {
    const [what, where] = describeAccess(group[0].service);
    return `${what} fail in ${nameShards(group)}${where}`;
  });
  return texts.join('; ') || null;
}

/** Names the ports if only those fail, because other clients are then unaffected. */
function describeAccess({ reads, writes, failures }: ShardService): [what: string, where: string] {
  const access = reads === writes ? 'all' : reads === 'failing' ? 'reads' : 'writes';
  const isPartial = failures.every(({ port }) => port === 'standalone' || port === 'replica');
  const ports = [...new Set(failures.map(({ port }) => port))].join(' and ');
  const addresses = [...groupBy(failures, ({ address }) => address).values()].map(([each]) => each);
  const where = isPartial ? `, but only at the ${ports} port ${nameFirst(addresses)}` : '';
  return [ACCESS_NAMES[access], where];
}
