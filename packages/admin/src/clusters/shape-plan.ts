import type {
  FaultTolerance,
  ServerChange,
  ShapePlan,
  ShardServer,
} from '@undermoon/broker-api/client';
import { nameSome } from '@undermoon/runtime';

const NAMES_SHOWN_MAX = 6;

/** Describes what happens to each shard in a change of shape, as pairs of its ID and a few words. */
export function listShardChanges(shape: ShapePlan): (readonly [shard: number, change: string])[] {
  return [
    ...shape.shards
      .filter(({ id }) => shape.addedShards.includes(id))
      .map(({ id, servers }) => [id, `create on ${servers.map(formatServer).join(', ')}`] as const),
    ...shape.serverChanges.map((change) => [change.shard, describeChange(change)] as const),
    ...shape.switchovers.map(({ shard, to }) => [shard, `promote ${formatServer(to)}`] as const),
    ...shape.removedShards.map((id) => [id, 'migrate its slots away, then remove it'] as const),
  ];
}

function describeChange({ from, to }: ServerChange): string {
  if (from === null) return `add ${formatServer(to)}, with a full sync`;
  if (to === null) return `remove ${formatServer(from)}`;
  return `move ${formatServer(from)} to ${formatServer(to)}, with a full sync`;
}

function formatServer(server: ShardServer | null): string {
  if (server === null) return '';
  const { address, host } = server;
  return address.startsWith(`${host}:`) ? address : `${address} (${host})`;
}

/** Says which hosts and zones can fail after a change. */
export function describeFaultTolerance(tolerance: FaultTolerance): string[] {
  const { toleratedHostFailures: count, hosts, zones, fatalHostPairs } = tolerance;
  const listFatal = (domains: FaultTolerance['hosts']): string[] =>
    domains.filter(({ lostShards }) => lostShards.length > 0).map(({ name }) => name);
  const pairs = fatalHostPairs.map((pair) => pair.hosts.join(' + '));
  const lines = [
    count === 0
      ? `afterwards, the failure of any of these hosts takes shards down: ${nameSome(listFatal(hosts), NAMES_SHOWN_MAX)}`
      : `afterwards, any ${count === 1 ? 'one host' : `${count} hosts`} can fail` +
        (pairs.length === 0 ? '' : `, but not both of ${nameSome(pairs, NAMES_SHOWN_MAX)}`),
  ];
  if (zones.length === 0 || count === 0) return lines;
  const fatal = listFatal(zones);
  const zoneLine =
    fatal.length === 0
      ? 'any one zone can fail'
      : `the failure of any of these zones takes shards down: ${nameSome(fatal, NAMES_SHOWN_MAX)}`;
  return [...lines, zoneLine];
}
