// A host is a label, and one machine can have several. What the proxies report about their kernel reveals that.

import { groupBy, nameSome } from '@undermoon/runtime';

import { getInstructions } from '../describe/installation.ts';
import { isDevelopmentSetup } from './redundancy.ts';
import { listServers, listShards } from './shards.ts';
import type { Snapshot } from '../snapshot.ts';

/**
 * Gives proxies that share a network namespace the same host, such as `a+b`: they are one machine with several addresses
 * or names. Hosts that are simulated on purpose stay apart.
 */
export function mergeSharedHosts(snapshot: Snapshot): Snapshot {
  if (isSimulated(snapshot)) return snapshot;
  const identified = snapshot.proxies.filter(({ report }) => report?.networkId !== undefined);
  const machines = groupBy(identified, ({ report }) => `${report?.kernelId} ${report?.networkId}`);
  const names = new Map<string, string>();
  for (const proxies of machines.values()) {
    const hosts = [...new Set(proxies.map(({ host }) => host))];
    if (hosts.length > 1) for (const host of hosts) names.set(host, hosts.join('+'));
  }
  if (names.size === 0) return snapshot;
  const proxies = snapshot.proxies.map((each) => ({
    ...each,
    host: names.get(each.host) ?? each.host,
  }));
  return { ...snapshot, proxies };
}

/** Says so if separate hosts are containers or simulations on one machine. Each of them can still fail on its own. */
export function describeSharedMachine(snapshot: Snapshot): string[] {
  const { kind } = getInstructions(snapshot);
  if (kind === 'up' || kind === 'compose') return ['the hosts are simulated on one machine'];
  if (isDevelopmentSetup(snapshot)) return [];
  const kernels = new Map(
    snapshot.proxies.map(({ address, report }) => [address, report?.kernelId]),
  );
  const critical = listShards(snapshot.proxies).flatMap((shard) => {
    const servers = listServers(shard);
    const hosts = new Set(servers.map(({ host }) => host));
    const [kernel, ...others] = new Set(servers.map(({ proxy }) => kernels.get(proxy)));
    return hosts.size > 1 && others.length === 0 ? (kernel ?? []) : [];
  });
  return [...new Set(critical)].map((kernel) => {
    const hosts = snapshot.proxies.flatMap(({ host, report }) =>
      report?.kernelId === kernel ? host : [],
    );
    return `the hosts ${nameSome(hosts)} are containers on one machine, which must not fail`;
  });
}

/** Checks whether all hosts are on one machine on purpose. */
export function isSimulated(snapshot: Snapshot): boolean {
  return getInstructions(snapshot).kind === 'up' || isDevelopmentSetup(snapshot);
}
