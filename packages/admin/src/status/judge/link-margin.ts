// What broken links, wrong clocks and full disks mean for the failure of a host. Which replica would be promoted and
// which broker would lead is not known, so any of them that could not do its part is a risk.
import { mayServe } from '@undermoon/broker-api/internal';
import { describeLink, findLinkFaults } from '@undermoon/cluster-meta';
import { formatDuration, groupBy } from '@undermoon/runtime';

import {
  findHostName,
  isClientPort,
  listBrokenLinks,
  listFullDisks,
  listWrongClocks,
  type LinkEnd,
  type PlacedLink,
} from './links.ts';
import { getShape, listServers, listShards, type Shard } from './shards.ts';
import type { Snapshot } from '../snapshot.ts';
import { listFreeServers } from './spares.ts';

/** A host whose failure could cause an outage, although enough components are running. */
export interface LinkRisk {
  readonly host: string;
  /** The component that could not take over. */
  readonly kind: 'broker' | 'coordinator' | 'replica';
  /** What would happen and why, to follow "could". */
  readonly consequence: string;
}

/** Keys that expire this much too early count as lost. */
const EARLY_EXPIRY_MS_MAX = 30_000;

/** A server that takes part in the failover of a shard. */
interface Participant {
  readonly address: string;
  readonly proxy: string;
  readonly host: string;
}

/** Lists at most one risk per host. */
export function findLinkRisks(snapshot: Snapshot): LinkRisk[] {
  const links = listBrokenLinks(snapshot);
  const offsets = new Map(listWrongClocks(snapshot).map(({ name, offsetMs }) => [name, offsetMs]));
  const fullDisks = listFullDisks(snapshot);
  const staleRoutes = findStaleRouteRisks(snapshot);
  if (links.length + offsets.size + fullDisks.length === 0) return staleRoutes;
  const shards = listShards(snapshot.proxies);
  const plane = new ControlLinks(snapshot, links);
  const byProxy = groupBy(links, ({ to }) => to.proxy?.address ?? '');
  const risks = [
    ...shards.flatMap((shard) => findShardRisks(snapshot, shard, byProxy, plane)),
    ...[...new Set([...snapshot.proxies, ...plane.members].map(({ host }) => host))].flatMap(
      (host) => plane.findRisk(host) ?? [],
    ),
    ...findRepairRisks(snapshot, shards, links),
    ...shards.flatMap((shard) => findExpiryRisk(shard, offsets) ?? []),
    ...shards.flatMap((shard) => findDiskRisk(shard, fullDisks) ?? []),
    ...staleRoutes,
  ];
  return [...groupBy(risks, ({ host }) => host).values()].map(([first]) => first);
}

/** Returns a snapshot in which no repair would use the proxies that broken links are blamed on, or whose disk is full. */
export function withoutCutOffSpares(snapshot: Snapshot): Snapshot {
  const blamed = findLinkFaults(listBrokenLinks(snapshot)).flatMap(({ culprit, links }) =>
    links.flatMap(({ from, to }) => {
      if (culprit !== 'path') return (culprit === 'source' ? from : to).proxy ?? [];
      return [from, to].flatMap(({ proxy }) => proxy ?? []);
    }),
  );
  const full = listFullDisks(snapshot).flatMap(({ proxy }) => proxy ?? []);
  const cutOff = new Set([...blamed, ...full]);
  if (cutOff.size === 0) return snapshot;
  const proxies = snapshot.proxies.map((proxy) =>
    cutOff.has(proxy) ? { ...proxy, isReported: true } : proxy,
  );
  return { ...snapshot, proxies };
}

/**
 * Lists the hosts that are to blame for broken links to both etcd and some other port. Such a host is probably cut off,
 * and its links show that seconds before the leader marks its members as down.
 */
export function listCutOffHosts(snapshot: Snapshot): string[] {
  const remote = listBrokenLinks(snapshot).filter(({ from, to }) => from.host !== to.host);
  const blamed = findLinkFaults(remote).flatMap(({ culprit, links }) =>
    links.map(({ from, to, port }) => ({ host: (culprit === 'source' ? from : to).host, port })),
  );
  return [...groupBy(blamed, ({ host }) => host)].flatMap(([host, links]) => {
    const ports = new Set(links.map(({ port }) => port));
    return ports.has('etcd') && ports.size > 1 ? host : [];
  });
}

function toRisk(host: string, kind: LinkRisk['kind'], link: PlacedLink): LinkRisk {
  return { host, kind, consequence: `cause an outage, because ${describeLink(link.from, link)}` };
}

/** Finds the hosts that a shard cannot lose, because a link to one of its remaining servers is broken. */
function findShardRisks(
  snapshot: Snapshot,
  shard: Shard,
  byProxy: ReadonlyMap<string, readonly PlacedLink[]>,
  plane: ControlLinks,
): LinkRisk[] {
  const servers: Participant[] = listServers(shard).filter(({ isInSync }) => isInSync);
  const address = getShape(snapshot, shard.cluster).witnesses?.[shard.master.address];
  const witness =
    address && snapshot.proxies.find(({ nodes }) => nodes.some((node) => node.address === address));
  if (witness) servers.push({ address, proxy: witness.address, host: witness.host });
  return servers.flatMap(({ host: lost }) =>
    servers.flatMap(({ address: survivor, proxy, host }) => {
      const inbound = host === lost ? [] : (byProxy.get(proxy) ?? []);
      const link = inbound.find((each) => {
        const { port, name, from } = each;
        // If any component cannot reach a port for clients, assume that clients cannot either.
        if (isClientPort(each)) return true;
        if (from.host === lost) return false;
        if (port === 'redis')
          return name === survivor && servers.some((server) => server.proxy === from.name);
        if (from.kind === 'coordinator') return !plane.hasQuorum(lost, proxy);
        return from.kind === 'broker' || from.proxy?.cluster === shard.cluster;
      });
      return link === undefined ? [] : toRisk(lost, 'replica', link);
    }),
  );
}

/** Finds the hosts whose repair could use a free server that clients cannot reach. That server may later become a master. */
function findRepairRisks(
  { proxies, controlPlane }: Snapshot,
  shards: readonly Shard[],
  links: readonly PlacedLink[],
): LinkRisk[] {
  if (controlPlane?.usesSpares !== true) return [];
  const free = new Set(listFreeServers(proxies).map(({ proxy }) => proxy));
  const link = links.find((each) => isClientPort(each) && each.to.proxy && free.has(each.to.proxy));
  if (link === undefined) return [];
  return shards
    .filter(({ cluster }) => link.to.proxy && mayServe(link.to.proxy, cluster))
    .flatMap(listServers)
    .flatMap(({ host }) => (host === link.to.host ? [] : toRisk(host, 'replica', link)));
}

/**
 * Lists the hosts of masters while a failed proxy still accepts clients, but gets no metadata. It would not learn of a
 * failover, and keep sending the clients that have it as a seed to the lost host.
 */
function findStaleRouteRisks({ proxies }: Snapshot): LinkRisk[] {
  const stale = proxies.find(
    (each) => each.isFailed && each.isClusterPortUp && each.epoch === null,
  );
  if (stale === undefined) return [];
  const consequence = `cause an outage for the clients of proxy ${stale.address}, which gets no new metadata`;
  const hosts = new Set(listShards(proxies).map(({ master }) => master.host));
  return [...hosts].map((host) => ({ host, kind: 'replica', consequence }));
}

/** Finds a replica whose clock is ahead. Expiry times are Unix times, so it would expire keys early once it is promoted. */
function findExpiryRisk(
  { master, replicas }: Shard,
  offsets: ReadonlyMap<string, number>,
): LinkRisk | null {
  for (const { address, host } of replicas) {
    const aheadMs = (offsets.get(address) ?? 0) - (offsets.get(master.address) ?? 0);
    if (aheadMs < EARLY_EXPIRY_MS_MAX) continue;
    const consequence = `expire keys ${formatDuration(aheadMs)} early, because the clock of ${host} is that far ahead of it`;
    return { host: master.host, kind: 'replica', consequence };
  }
  return null;
}

/** Finds a replica with a full disk. Once it is promoted, it would fail to save its data and reject writes. */
function findDiskRisk({ master, replicas }: Shard, fullDisks: readonly LinkEnd[]): LinkRisk | null {
  const full = fullDisks.find(({ name, proxy }) => {
    const usage = proxy?.report?.servers.find(({ address }) => address === name)?.usage;
    const persists = usage?.hasAof === true || Boolean(usage?.save);
    return persists && replicas.some(({ address }) => address === name);
  });
  if (full === undefined) return null;
  const consequence = `stop writes, because the disk of ${full.host} is full`;
  return { host: master.host, kind: 'replica', consequence };
}

/** The running etcd members, brokers and coordinators, and the broken links that start at them. */
class ControlLinks {
  readonly members: readonly (LinkEnd & { readonly kind: string })[];
  readonly #links: ReadonlyMap<string, readonly PlacedLink[]>;
  readonly #quorum: number;

  constructor({ proxies, controlPlane }: Snapshot, links: readonly PlacedLink[]) {
    this.members = (controlPlane?.members ?? []).flatMap(({ kind, name, host, isUp }) =>
      isUp ? { kind, name, host: findHostName(proxies, host) } : [],
    );
    this.#links = groupBy(
      links.filter(({ from }) => from.kind !== 'proxy'),
      ({ from }) => from.name,
    );
    this.#quorum = controlPlane?.failureQuorum ?? 1;
  }

  /** Checks whether enough coordinators would reach a broker, and the given proxy, without a host. */
  hasQuorum(lost: string, proxy?: string): boolean {
    const working = this.#listSurvivors('coordinator', lost).filter(
      ({ name }) => !this.#findCut(name, 'broker', lost) && !this.#findLink(name, 'control', proxy),
    );
    return working.length >= this.#quorum;
  }

  findRisk(lost: string): LinkRisk | null {
    const brokers = this.#listSurvivors('broker', lost);
    for (const { name } of brokers) {
      // A follower is of no use if it cannot reach the leader.
      const link =
        this.#findCut(name, 'etcd', lost) ??
        brokers.map((other) => this.#findLink(name, 'broker', other.name)).find(Boolean);
      if (link) return toRisk(lost, 'broker', link);
    }
    const cut = this.#listSurvivors('coordinator', lost)
      .map(({ name }) => this.#findCut(name, 'broker', lost))
      .find(Boolean);
    return cut && !this.hasQuorum(lost) ? toRisk(lost, 'coordinator', cut) : null;
  }

  #listSurvivors(kind: string, lost: string): LinkEnd[] {
    return this.members.filter((member) => member.kind === kind && member.host !== lost);
  }

  #findLink(source: string, port: string, target: string | undefined): PlacedLink | undefined {
    return this.#links.get(source)?.find((link) => link.port === port && link.to.name === target);
  }

  /** Returns one of the source's links to the surviving members of a kind if all of them are broken. */
  #findCut(source: string, kind: 'broker' | 'etcd', lost: string): PlacedLink | undefined {
    const links = this.#listSurvivors(kind, lost).map(({ name }) =>
      this.#findLink(source, kind, name),
    );
    return links.every(Boolean) ? links[0] : undefined;
  }
}
