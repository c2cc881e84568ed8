// Checks the links of a proxy before it is registered, so that a firewall is not found by the first failover.

import type { BrokerClient, MetaStore, StoredProxy } from '@undermoon/broker-api/client';
import { LINK_SOURCES_MAX } from '@undermoon/broker-api/internal';
import {
  describeLink,
  LINK_CHECK_MS_MAX,
  LINKS_MAX,
  toLinkTarget,
  type BrokenLink,
  type LinkReport,
  type LinkTarget,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import { sleep, throwIfAborted } from '../abort.ts';

/** How often a refused connection is tried, because a script may register a proxy right after starting it. */
const START_ATTEMPTS = 4;
const START_PAUSE_MS = 1000;
/** The largest accepted difference between clocks. A failover to a host whose clock is ahead expires keys that much earlier. */
const CLOCK_OFFSET_MS_MAX = 30_000;

/** A proxy that is about to be registered. */
interface Newcomer {
  readonly address: NodeAddress;
  readonly nodes: readonly NodeAddress[];
  readonly replicaAddress: NodeAddress | null;
}

/** Lists what keeps a proxy from working with the broker and the other proxies. */
export async function findConnectivityProblems(
  broker: BrokerClient,
  store: MetaStore,
  newcomer: Newcomer,
  signal: AbortSignal,
): Promise<string[]> {
  for (let attempt = 1; ; attempt++) {
    const { reports, clockOffsetMs } = await checkNewcomer(broker, store, newcomer);
    const isStarting = reports.some(({ links }) =>
      links.some(({ error }) => error.kind === 'refused'),
    );
    if (isStarting && attempt < START_ATTEMPTS) {
      await sleep(START_PAUSE_MS, signal);
      throwIfAborted(signal);
      continue;
    }
    const problems = reports.flatMap((report) =>
      report.links.map((link) => describeLink(report, link)),
    );
    if (Math.abs(clockOffsetMs) <= CLOCK_OFFSET_MS_MAX) return problems;
    const seconds = Math.round(clockOffsetMs / 1000);
    return [
      ...problems,
      `the clock of proxy ${newcomer.address} differs from the broker's by ${seconds} s`,
    ];
  }
}

async function checkNewcomer(
  broker: BrokerClient,
  store: MetaStore,
  { address, nodes, replicaAddress }: Newcomer,
): Promise<{ reports: LinkReport[]; clockOffsetMs: number }> {
  const cluster = store.proxies.get(address)?.cluster ?? null;
  const candidates = listLiveProxies(store).filter(
    (peer) => peer.proxyAddress !== address && [null, peer.cluster].includes(cluster),
  );
  const peers = [...groupBy(candidates, ({ host }) => host).values()]
    .map(([peer]) => peer)
    .slice(0, LINK_SOURCES_MAX);
  const own = listTargets({ proxyAddress: address, nodeAddresses: nodes });
  const theirs = peers.flatMap(listTargets);
  const outbound = await checkLinks(broker, [...own.slice(2), ...theirs], [address]);
  const { standaloneAddress = null, clockOffsetMs = 0 } = outbound.proxies[0] ?? {};
  if (standaloneAddress !== null)
    own.push({ port: 'standalone', name: address, address: standaloneAddress });
  if (replicaAddress !== null)
    own.push({ port: 'replica', name: address, address: replicaAddress });
  const sources = peers.map(({ proxyAddress }) => proxyAddress);
  const failed = outbound.reports.flatMap(({ kind, links }) => (kind === 'proxy' ? links : []));
  const [inbound, blocked] = await Promise.all([
    checkLinks(broker, own, sources),
    selectBlockedLinks(broker, peers, failed),
  ]);
  const links = [...failed.filter(({ name }) => nodes.some((node) => node === name)), ...blocked];
  return { reports: [...inbound.reports, { kind: 'proxy', name: address, links }], clockOffsetMs };
}

/** Lists the proxies that are neither marked as failed nor reported by a coordinator. */
export function listLiveProxies({ proxies, failedProxies, failures }: MetaStore): StoredProxy[] {
  return [...proxies.values()].filter(
    ({ proxyAddress }) => !failedProxies.has(proxyAddress) && !failures.has(proxyAddress),
  );
}

/**
 * Selects the failed links whose target is running, so that the network is at fault. A target is down if the broker
 * cannot reach its proxy, or that proxy cannot connect to it. That must not keep out the machine that replaces it.
 * @param links Each is named after one of the proxies, or one of its Redis servers.
 */
export async function selectBlockedLinks(
  broker: BrokerClient,
  proxies: readonly StoredProxy[],
  links: readonly BrokenLink[],
): Promise<BrokenLink[]> {
  const select = async ({ proxyAddress, nodeAddresses }: StoredProxy): Promise<BrokenLink[]> => {
    const names: string[] = [proxyAddress, ...nodeAddresses];
    const own = links.filter(({ name }) => names.includes(name));
    if (own.length === 0) return [];
    const targets = own.map(({ port, name, address }) => ({ port, name, address }));
    const control = toLinkTarget('control', proxyAddress);
    const { reports } = await checkLinks(broker, [control, ...targets], [proxyAddress]);
    if (reports.some(({ kind }) => kind === 'broker')) return [];
    const down = reports.flatMap((report) => report.links).filter(isConnectFailure);
    return own.filter((link) => down.every(({ address }) => address !== link.address));
  };
  return (await Promise.all(proxies.map(select))).flat();
}

/** Checks whether a link failed for lack of a connection or of any reply, rather than in TLS or the login. */
export function isConnectFailure({ error }: BrokenLink): boolean {
  return !['tls', 'login', 'rejected'].includes(error.kind);
}

function listTargets({
  proxyAddress,
  nodeAddresses,
}: Pick<StoredProxy, 'proxyAddress' | 'nodeAddresses'>): LinkTarget[] {
  return [
    toLinkTarget('control', proxyAddress),
    toLinkTarget('cluster', proxyAddress),
    ...nodeAddresses.map((node) => toLinkTarget('redis', node)),
  ];
}

function checkLinks(
  broker: BrokerClient,
  targets: readonly LinkTarget[],
  sources: readonly NodeAddress[],
) {
  const body = { targets: targets.slice(0, LINKS_MAX), sources: [...sources] };
  return broker.call('checkLinks', { body, waitMs: LINK_CHECK_MS_MAX });
}
