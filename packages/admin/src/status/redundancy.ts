import type { BrokerClient, MetaStore, RunningBroker } from '@undermoon/broker-api/client';
import { getAddressHost, type NodeAddress } from '@undermoon/cluster-meta';

import { orElse } from './inspector.ts';
import type { Snapshot } from './snapshot.ts';

/** A deployment that works now, but would not survive the loss of one host or zone, or is not as secure as it seems. */
export interface RedundancyWarning {
  readonly code:
    | 'SINGLE_BROKER'
    | 'BROKERS_SHARE_HOST'
    | 'CHUNK_IN_ONE_ZONE'
    | 'BROKER_LOGIN_FAILED'
    | 'NO_LEASES'
    | 'REDIS_SETTING_DRIFT'
    | 'REDIS_SETTING_REJECTED'
    | 'SERVERS_NOT_QUERIED'
    | 'USERS_NOT_ENFORCED'
    | 'USERS_WITHOUT_CONTROL_PASSWORD';
  /** The risk and how to fix it. The wording may change; branch on `code`. */
  readonly message: string;
}

const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[?::1\]?)$/i;
const CHUNKS_NAMED_MAX = 3;

/** Lists the running brokers, or returns `null` if the broker cannot tell. */
export function fetchRunningBrokers(
  broker: BrokerClient,
): Promise<readonly RunningBroker[] | null> {
  return orElse(null, broker.runningBrokers());
}

/**
 * Finds single points of failure in the placement of brokers and chunks. There are none to report without a cluster,
 * or if all proxies have loopback addresses: that is a development setup, which lives and dies with its one machine.
 */
export function findRedundancyWarnings(
  store: Pick<MetaStore, 'clusters' | 'proxies'>,
  brokers: readonly RunningBroker[] | null,
): RedundancyWarning[] {
  const isLocal = [...store.proxies.keys()].every((proxy) => LOOPBACK.test(getAddressHost(proxy)));
  if (store.clusters.size === 0 || isLocal) return [];
  return [...findBrokerWarnings(brokers ?? []), ...findZoneWarnings(store)];
}

/** Warns about proxies that use no leases, whose shards can suffer split brain in a network partition. */
export function findLeaseWarnings({ proxies }: Snapshot): RedundancyWarning[] {
  const unmanaged = proxies.filter(({ nodes }) => nodes.some(({ mode }) => mode === 'unmanaged'));
  const [first] = unmanaged;
  if (first === undefined) return [];
  const others = unmanaged.length > 1 ? ` and ${unmanaged.length - 1} more` : '';
  const message =
    `no leases are used by proxy ${first.address}${others}, so a network partition can cause split brain and lose writes. ` +
    'Upgrade all proxies, coordinators and brokers from undermoon 0.6, and do not set "lease" to 0';
  return [{ code: 'NO_LEASES', message }];
}

/** Warns that some checks were skipped, because Redis servers could only be observed through their proxies. */
export function findIndirectWarnings({ proxies }: Snapshot): RedundancyWarning[] {
  if (!proxies.some(({ nodes }) => nodes.some(({ isIndirect }) => isIndirect))) return [];
  const message =
    'the Redis servers were checked only through their proxies, which excludes memory and disks. Set UNDERMOON_BACKEND_PASSWORD to include them';
  return [{ code: 'SERVERS_NOT_QUERIED', message }];
}

function getBrokerHost(address: string): string {
  const url = new URL(address.includes('://') ? address : `http://${address}`);
  return url.hostname.replace(/^\[|\]$/g, '');
}

function findBrokerWarnings(brokers: readonly RunningBroker[]): RedundancyWarning[] {
  const [host, ...otherHosts] = new Set(brokers.map(({ address }) => getBrokerHost(address)));
  if (host === undefined || otherHosts.length > 0) return [];
  const risk = 'failover is unavailable and a master that loses its replica stops serving';
  if (brokers.length === 1) {
    const message = `only one broker is running. While it is down, ${risk}. Run three brokers on different hosts with --storage-type etcd`;
    return [{ code: 'SINGLE_BROKER', message }];
  }
  const message = `all ${brokers.length} running brokers are on host ${host}. While it is down, ${risk}. Run a broker on another host`;
  return [{ code: 'BROKERS_SHARE_HOST', message }];
}

/** Returns one warning per cluster and zone, so that a large cluster in a single zone does not flood the output. */
function findZoneWarnings({
  clusters,
  proxies,
}: Pick<MetaStore, 'clusters' | 'proxies'>): RedundancyWarning[] {
  return [...clusters.values()].flatMap(({ name, chunks }) => {
    const pairsByZone = new Map<string, (readonly [NodeAddress, NodeAddress])[]>();
    for (const { proxyAddresses: pair } of chunks) {
      const [zone = null, otherZone] = pair.map((address) => proxies.get(address)?.zone);
      if (zone === null || zone !== otherZone) continue;
      pairsByZone.set(zone, [...(pairsByZone.get(zone) ?? []), pair]);
    }
    return [...pairsByZone].map(([zone, pairs]): RedundancyWarning => {
      const named = pairs.slice(0, CHUNKS_NAMED_MAX).map((pair) => pair.join(' and '));
      if (pairs.length > named.length) named.push(`${pairs.length - named.length} more`);
      const subject = pairs.length === 1 ? 'a chunk' : `${pairs.length} chunks`;
      const message =
        `cluster ${name} has ${subject} with both proxies in zone ${zone} (${named.join(', ')}), so losing that zone loses both copies. ` +
        'Add a spare in another zone ("undermoon proxy add --zone"), then replace one proxy of the chunk ("undermoon proxy failover <address>")';
      return { code: 'CHUNK_IN_ONE_ZONE', message };
    });
  });
}
