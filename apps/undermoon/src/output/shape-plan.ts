import type {
  FaultTolerance,
  ServerChange,
  ShapePlan,
  ShardServer,
} from '@undermoon/broker-api/client';

import { formatTable } from './status-table.ts';
import { formatAmount } from './units.ts';

const NAMES_SHOWN_MAX = 6;

/** Formats a shape, such as `3 shards with 1 replica each`. */
export function formatShape(shape: { readonly shards: number; readonly replicas: number }): string {
  const { shards, replicas } = shape;
  const copies = replicas === 0 ? 'without replicas' : `with ${formatAmount(replicas, 'replica')}`;
  return `${formatAmount(shards, 'shard')} ${copies}${shards > 1 && replicas > 0 ? ' each' : ''}`;
}

/** Formats the changes to shards and their servers as a table, unless there are none. */
export function formatShardChanges(shape: ShapePlan): string[] {
  const rows = [
    ...shape.shards
      .filter(({ id }) => shape.addedShards.includes(id))
      .map(({ id, servers }) => [`${id}`, `create on ${servers.map(formatServer).join(', ')}`]),
    ...shape.serverChanges.map((change) => [`${change.shard}`, describeChange(change)]),
    ...shape.switchovers.map(({ shard, to }) => [`${shard}`, `promote ${formatServer(to)}`]),
    ...shape.removedShards.map((id) => [`${id}`, 'migrate its slots away, then remove it']),
  ];
  return rows.length === 0 ? [] : [formatTable(['SHARD', 'CHANGE'], rows)];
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
      ? `afterwards, the failure of any of these hosts takes shards down: ${formatNames(listFatal(hosts))}`
      : `afterwards, any ${count === 1 ? 'one host' : `${count} hosts`} can fail` +
        (pairs.length === 0 ? '' : `, but not both of ${formatNames(pairs)}`),
  ];
  if (zones.length === 0 || count === 0) return lines;
  const fatal = listFatal(zones);
  const zoneLine =
    fatal.length === 0
      ? 'any one zone can fail'
      : `the failure of any of these zones takes shards down: ${formatNames(fatal)}`;
  return [...lines, zoneLine];
}

function formatNames(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN_MAX;
  return names.slice(0, NAMES_SHOWN_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '');
}
