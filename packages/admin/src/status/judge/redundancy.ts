import type { RunningBroker } from '@undermoon/broker-api/client';
import { getAddressHost } from '@undermoon/cluster-meta';
import { isLoopbackHost } from '@undermoon/runtime/node';
import { groupBy } from '@undermoon/runtime';

import { findCutOffBroker } from './control-plane.ts';
import { createFinding, nameFirst, type Finding } from '../problem.ts';
import { listServers, listShards } from './shards.ts';
import { nameShards } from '../describe/shard-texts.ts';
import type { Snapshot } from '../snapshot.ts';

/** Checks whether all proxies have loopback addresses. Such a setup lives and dies with its one machine. */
export function isDevelopmentSetup({ proxies }: Snapshot): boolean {
  return proxies.every(({ address }) => isLoopbackHost(getAddressHost(address)));
}

/** Finds single points of failure in the placement of brokers and shards, except in a development setup. */
export function findRedundancyWarnings(
  snapshot: Snapshot,
  brokers: readonly RunningBroker[] | null,
): Finding[] {
  if (snapshot.clusters.length === 0 || isDevelopmentSetup(snapshot)) return [];
  // A broker that is down has its own warning, with the right fix.
  const isDown = snapshot.controlPlane?.members.some(
    ({ kind, isUp }) => kind === 'broker' && !isUp,
  );
  return [...(isDown ? [] : findBrokerWarnings(brokers ?? [])), ...findZoneWarnings(snapshot)];
}

/** Warns about each etcd member, broker and coordinator that is down. */
export function findMemberWarnings(snapshot: Snapshot): Finding[] {
  const { controlPlane, deployment } = snapshot;
  const isBrokerCutOff = findCutOffBroker(snapshot) !== null;
  const leader = deployment?.brokers?.find(({ isLeader }) => isLeader)?.address;
  const members = controlPlane?.members ?? [];
  return members.flatMap(({ kind, name, host, address, isUp }) => {
    if (isUp || (kind === 'coordinator' && isBrokerCutOff)) return [];
    const peers = members.filter((each) => each.kind === kind);
    const state = `${name} on ${host} is down or cut off (${peers.filter((each) => each.isUp).length} of ${peers.length} running)`;
    if (kind === 'etcd') {
      // Only the leader decides this, so the cause may be its own link.
      const link = leader && address ? `: broker ${leader} gets no response from ${address}` : '';
      return createFinding('ETCD_MEMBER_DOWN', 'warning', name, {
        message: `etcd member ${state}${link}`,
        host,
      });
    }
    const details = { message: `${kind} ${state}`, host };
    if (kind === 'broker') return createFinding('BROKER_DOWN', 'warning', name, details);
    return createFinding('COORDINATOR_DOWN', 'warning', name, details);
  });
}

/** Warns about proxies that use no leases, whose shards can suffer split brain in a network partition. */
export function findLeaseWarnings({ proxies }: Snapshot): Finding[] {
  // A spare that has just joined a cluster uses no leases until it has received its roles.
  const unmanaged = proxies.filter(
    ({ epoch, desiredEpoch, nodes }) =>
      (epoch ?? 0) >= desiredEpoch &&
      nodes.some(({ mode, peers }) => mode === 'unmanaged' && peers.length > 0),
  );
  if (unmanaged[0] === undefined) return [];
  return [
    createFinding('NO_LEASES', 'warning', unmanaged[0].address, {
      message: `no leases are used by proxy ${nameFirst(unmanaged)}, so a network partition can cause split brain and lose writes`,
    }),
  ];
}

function getBrokerHost(address: string): string {
  const url = new URL(address.includes('://') ? address : `http://${address}`);
  return url.hostname.replace(/^\[|\]$/g, '');
}

function findBrokerWarnings(brokers: readonly RunningBroker[]): Finding[] {
  const [host, ...otherHosts] = new Set(brokers.map(({ address }) => getBrokerHost(address)));
  if (host === undefined || otherHosts.length > 0) return [];
  const risk = 'failover is unavailable and a master that loses its replica stops serving';
  const state =
    brokers.length === 1
      ? 'only one broker is running'
      : `all ${brokers.length} running brokers are on host ${host}`;
  const message = `${state}. While it is down, ${risk}`;
  return [createFinding('BROKERS_ON_ONE_HOST', 'warning', 'broker', { message })];
}

/** Returns one warning per cluster and zone, so that a large cluster in a single zone does not flood the output. */
function findZoneWarnings({ proxies }: Snapshot): Finding[] {
  const exposed = listShards(proxies).flatMap((shard) => {
    const servers = listServers(shard);
    const inSync = servers.filter(({ isInSync }) => isInSync);
    // A single copy has its own warning, unless the cluster has no replicas on purpose.
    const [first, ...others] = inSync.length > 1 ? inSync : servers;
    const zone = first?.zone ?? null;
    if (zone === null || others.length === 0 || others.some((each) => each.zone !== zone))
      return [];
    return { ...shard, zone, isSpread: servers.some((each) => each.zone !== zone) };
  });
  return [...groupBy(exposed, ({ cluster, zone }) => `${cluster} ${zone}`).values()].map(
    (shards) => {
      const { cluster, zone, master, replicas, isSpread } =
        shards.find((each) => !each.isSpread) ?? shards[0];
      return createFinding('SHARD_IN_ONE_ZONE', 'warning', master.proxy, {
        cluster,
        message: `all in-sync copies of ${nameShards(shards)} of cluster ${cluster} are in zone ${zone}, so losing that zone loses their data`,
        isSpread,
        replicaProxy: replicas[0]?.proxy,
      });
    },
  );
}
