import type { FailureImpact, FaultTolerance, PlannedShard } from '@undermoon/broker-api';
import { getOrCreate } from '@undermoon/runtime';
import type { StoreState } from '../state/model.ts';

/** Finds the hosts, zones and pairs of hosts that can fail without the loss of a shard. */
export function analyzeFaultTolerance(
  { proxies }: StoreState,
  shards: readonly PlannedShard[],
): FaultTolerance {
  const byHost = new Map<string, number[]>();
  const byZone = new Map<string, number[]>();
  const byPair = new Map<string, Map<string, number[]>>();
  let fewestHosts = shards.length === 0 ? 0 : Infinity;
  for (const { id, servers } of shards) {
    const names = new Set(servers.map(({ host }) => host));
    fewestHosts = Math.min(fewestHosts, names.size);
    recordShard(byHost, names, id);
    recordShard(byZone, new Set(servers.map(({ proxy }) => proxies.get(proxy)?.zone ?? null)), id);
    const [first, second, third] = [...names].toSorted();
    if (first === undefined || second === undefined || third !== undefined) continue;
    const partners = getOrCreate(byPair, first, () => new Map<string, number[]>());
    getOrCreate(partners, second, () => []).push(id);
  }
  return {
    toleratedHostFailures: Math.max(0, fewestHosts - 1),
    hosts: listImpacts(byHost),
    zones: listImpacts(byZone),
    fatalHostPairs: [...byPair.keys()].toSorted().flatMap((first) =>
      listImpacts(byPair.get(first) ?? new Map()).map(({ name, lostShards }) => ({
        hosts: [first, name] as const,
        lostShards,
      })),
    ),
  };
}

function recordShard(
  losses: Map<string, number[]>,
  domains: ReadonlySet<string | null>,
  id: number,
): void {
  for (const name of domains) {
    if (name === null) continue;
    const lost = getOrCreate(losses, name, () => []);
    if (domains.size === 1) lost.push(id);
  }
}

function listImpacts(losses: ReadonlyMap<string, readonly number[]>): FailureImpact[] {
  return [...losses.keys()]
    .toSorted()
    .map((name) => ({ name, lostShards: losses.get(name) ?? [] }));
}
