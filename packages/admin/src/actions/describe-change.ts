import type {
  BrokerClient,
  ClusterPlan,
  FaultTolerance,
  ServerChange,
  ShapePlan,
  ShardServer,
} from '@undermoon/broker-api/client';
import { nameSome } from '@undermoon/runtime';

import { warnOfLastSpare } from '../proxies/list-proxies.ts';
import { countTaggedSlots, formatSlots } from '../slot-ranges.ts';
import type { ActionPlan } from './action.ts';

const NAMES_SHOWN_MAX = 6;

/** Formats a command of the CLI. `flags` has camel-case names; those that are `undefined` or `false` are omitted. */
export function formatCommand(
  start: string,
  flags: Readonly<Record<string, string | number | boolean | undefined>>,
): string {
  const args = Object.entries(flags).flatMap(([name, value = false]) => {
    const flag = `--${name.replaceAll(/[A-Z]/g, '-$&').toLowerCase()}`;
    if (typeof value === 'boolean') return value ? flag : [];
    return `${flag} ${value}`;
  });
  return ['undermoon', start, ...args].join(' ');
}

/** Describes the broker's preview of a change to a cluster's servers or slots. */
export async function describeChange(
  broker: BrokerClient,
  plan: ClusterPlan,
): Promise<Required<Pick<ActionPlan, 'steps' | 'tolerance' | 'warnings' | 'details'>>> {
  const { nodeNumber, addedProxies, removedProxies, slotCount, shape } = plan;
  const tasks = plan.tasks.flatMap(({ slots }) => {
    if (slots.tag.kind === 'none') return [];
    const { srcNodeAddress: from, dstNodeAddress: to, ...meta } = slots.tag.meta;
    const proxies = [meta.srcProxyAddress, meta.dstProxyAddress];
    return { from, to, proxies, slots: formatSlots([slots]), count: countTaggedSlots([slots]) };
  });
  const { failedProxies, failures } = await broker.topology();
  const warnings = [...new Set(tasks.flatMap(({ proxies }) => proxies))]
    .filter((proxy) => failedProxies.has(proxy) || failures.has(proxy))
    .map(
      (proxy) =>
        `Proxy ${proxy} or one of its servers is down. Slots cannot migrate from or to a master that is down, so the change may wait until it is back or failed over.`,
    );
  // A cluster without replicas does not miss the last spare, which could not restore a lost master's data.
  if (shape?.replicas !== 0)
    warnings.push(...(await warnOfLastSpare({ broker, proxies: addedProxies })));
  const migrations = tasks.map(({ from, to, slots }) => ({ from, to, slots }));
  return {
    steps: [
      ...addedProxies.map((proxy) => `Add proxy ${proxy}`),
      ...(shape ? listShardChanges(shape) : []),
      ...tasks.map(
        ({ from, to, slots, count }) => `Migrate ${count} slots (${slots}) from ${from} to ${to}`,
      ),
      ...removedProxies.map((proxy) => `Keep proxy ${proxy} as a spare`),
    ],
    tolerance: (shape ? describeFaultTolerance(shape.faultTolerance) : []).map(
      (text) => `${text}.`,
    ),
    warnings,
    details: { nodeNumber, addedProxies, removedProxies, slotCount, migrations, shape },
  };
}

function listShardChanges(shape: ShapePlan): string[] {
  return [
    ...shape.shards
      .filter(({ id }) => shape.addedShards.includes(id))
      .map(({ id, servers }) => `Shard ${id}: create on ${servers.map(formatServer).join(', ')}`),
    ...shape.serverChanges.map(
      (change) => `Shard ${change.shard}: ${describeServerChange(change)}`,
    ),
    ...shape.switchovers.map(({ shard, to }) => `Shard ${shard}: promote ${formatServer(to)}`),
    ...shape.removedShards.map((id) => `Shard ${id}: migrate its slots away, then remove it`),
  ];
}

function describeServerChange({ from, to }: ServerChange): string {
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
function describeFaultTolerance(tolerance: FaultTolerance): string[] {
  const { toleratedHostFailures: count, hosts, zones, fatalHostPairs } = tolerance;
  const listFatal = (domains: FaultTolerance['hosts']): string[] =>
    domains.filter(({ lostShards }) => lostShards.length > 0).map(({ name }) => name);
  const pairs = fatalHostPairs.map((pair) => pair.hosts.join(' + '));
  const lines = [
    count === 0
      ? `Afterwards, the failure of any of these hosts takes shards down: ${nameSome(listFatal(hosts), NAMES_SHOWN_MAX)}`
      : `Afterwards, any ${count === 1 ? 'one host' : `${count} hosts`} can fail` +
        (pairs.length === 0
          ? ''
          : `. A shard goes down if both hosts of a pair fail: ${nameSome(pairs, NAMES_SHOWN_MAX)}`),
  ];
  if (zones.length === 0 || count === 0) return lines;
  const fatal = listFatal(zones);
  const zoneLine =
    fatal.length === 0
      ? 'Any one zone can fail'
      : `The failure of any of these zones takes shards down: ${nameSome(fatal, NAMES_SHOWN_MAX)}`;
  return [...lines, zoneLine];
}
