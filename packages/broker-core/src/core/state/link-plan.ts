// Which links each proxy needs, now or after a failover or a repair. The cost per proxy does not grow with the
// installation: beyond its own shards, it checks a rotating sample.
import type { ClockOffset, LinkFindings, StoredProxy } from '@undermoon/broker-api';
import { CLOCK_OFFSET_MS_MIN } from '@undermoon/broker-api/internal';
import {
  findLinkFaults,
  toLinkTarget,
  type LinkTarget,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import type { StoreState } from './model.ts';
import { findMember } from './shard.ts';

const PARTNERS_MAX = 8;
const SERVERS_PER_PEER_MAX = 4;
/** How long a link must fail before placement avoids its server. One failed check should not decide where data lives. */
const FAILING_MS_MIN = 2000;

/** What a plan depends on besides the metadata. */
export interface LinkPlanOptions {
  /** Counts the proxy's checks. Each has a different sample. */
  readonly round: number;
  /** How many proxies to check that share no shard with it. */
  readonly sampleSize: number;
  readonly getStandaloneAddress: (proxy: NodeAddress) => string | null;
}

/** Checks whether two proxies are in one cluster, or could be after a repair. */
export function mayCooperate(one: StoredProxy, other: StoredProxy): boolean {
  return one.cluster === null || other.cluster === null || one.cluster === other.cluster;
}

/** Returns a text that changes when a proxy needs other links. A change of roles or of the in-sync set does not. */
export function describeLinkNeeds(state: StoreState, source: StoredProxy): string {
  const partners = (findMember(state, source.proxyAddress)?.shards ?? []).flatMap(
    ({ servers, sync }) => [...servers.map(({ address }) => address), sync.witness?.proxy],
  );
  return [state.proxies.size, source.cluster, ...source.nodeAddresses, ...partners].join();
}

/** Lists the targets of one check: the proxy's own servers, then the ports and servers of its partners and of a sample. */
export function planLinks(
  state: StoreState,
  source: StoredProxy,
  { round, sampleSize, getStandaloneAddress }: LinkPlanOptions,
): LinkTarget[] {
  const self = source.proxyAddress;
  const shards = findMember(state, self)?.shards ?? [];
  const partnerServers = shards.flatMap(({ servers }) => servers);
  const witnesses = shards.flatMap(({ sync }) => sync.witness?.proxy ?? []);
  const partners = new Set([...partnerServers.map(({ proxy }) => proxy), ...witnesses]);
  const all = [...state.proxies.values()].filter((proxy) => mayCooperate(source, proxy));
  // Each proxy starts after itself, so that all of them are checked equally often.
  const index = all.indexOf(source);
  const others = [...all.slice(index + 1), ...all.slice(0, index)];
  const isPartner = ({ proxyAddress }: StoredProxy): boolean => partners.has(proxyAddress);
  const strangers = others.filter((proxy) => !isPartner(proxy));
  const peers = [
    ...rotate(others.filter(isPartner), PARTNERS_MAX, round),
    ...rotate(strangers, sampleSize, round),
  ];
  const targets = peers.flatMap(({ proxyAddress: name, nodeAddresses }): LinkTarget[] => {
    const address = getStandaloneAddress(name);
    const shared = partnerServers.flatMap((server) =>
      server.proxy === name ? server.address : [],
    );
    // The turn differs from `round`, or a peer could get the same servers whenever it is in the sample.
    const turn = Math.floor((round * sampleSize) / Math.max(sampleSize, strangers.length));
    const servers = new Set([
      ...rotate(shared, SERVERS_PER_PEER_MAX, round),
      ...rotate(nodeAddresses, SERVERS_PER_PEER_MAX, turn),
    ]);
    return [
      toLinkTarget('control', name),
      toLinkTarget('cluster', name),
      ...(address === null ? [] : [{ port: 'standalone', name, address } as const]),
      ...[...servers].map((server) => toLinkTarget('redis', server)),
    ];
  });
  return [...source.nodeAddresses.map((server) => toLinkTarget('redis', server)), ...targets];
}

function rotate<T>(items: readonly T[], count: number, round: number): readonly T[] {
  if (items.length <= count) return items;
  const start = (round * count) % items.length;
  return [...items.slice(start, start + count), ...items.slice(0, count)].slice(0, count);
}

/**
 * Selects the clocks that are far from the median, given the offsets of all components from any one clock. Redis
 * servers do not count for the median, because a host with many of them would outvote the others.
 */
export function findWrongClocks(offsets: readonly ClockOffset[]): ClockOffset[] {
  const sorted = offsets
    .flatMap(({ kind, offsetMs }) => (kind === 'redis' ? [] : offsetMs))
    .toSorted((a, b) => a - b);
  const lower = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0;
  const upper = sorted[Math.floor(sorted.length / 2)] ?? 0;
  const median = Math.abs(lower) < Math.abs(upper) ? lower : upper;
  return offsets
    .map((clock) => ({ ...clock, offsetMs: clock.offsetMs - median }))
    .filter(({ offsetMs }) => Math.abs(offsetMs) >= CLOCK_OFFSET_MS_MIN);
}

/**
 * Lists the Redis servers with a full disk or a wrong clock, and those that broken links are blamed on.
 * @param findOwner Returns the running proxy that has this address, or a server with it.
 */
export function findImpairedServers(
  { reports, clocks, fullDisks = [] }: LinkFindings,
  findOwner: (address: string) => StoredProxy | undefined,
): NodeAddress[] {
  const locate = (name: string) => ({ name, host: findOwner(name)?.host ?? name });
  const broken = reports.flatMap(({ name: source, links }) =>
    links
      .filter(({ name, failingForMs }) => failingForMs >= FAILING_MS_MIN && findOwner(name))
      .map(({ name }) => ({ from: locate(source), to: locate(name) })),
  );
  const isOwn = ({ from, to }: (typeof broken)[number]): boolean =>
    findOwner(from.name) === findOwner(to.name);
  const blamed = findLinkFaults(broken.filter((link) => !isOwn(link))).flatMap(
    ({ culprit, links }) =>
      links.flatMap(
        ({ from, to }) => ({ source: [from], target: [to], path: [from, to] })[culprit],
      ),
  );
  const lost = broken.filter(isOwn).map(({ to }) => to);
  const skewed = clocks.filter(({ kind }) => kind === 'redis');
  const names = [...[...blamed, ...lost, ...skewed].map(({ name }) => name), ...fullDisks];
  const servers = names.flatMap((name) => {
    const { proxyAddress, nodeAddresses = [] } = findOwner(name) ?? {};
    return nodeAddresses.filter((address) => name === proxyAddress || name === address);
  });
  return [...new Set(servers)];
}
