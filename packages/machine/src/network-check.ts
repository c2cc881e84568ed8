// Checks the network before a machine joins. Nothing is installed yet, so placeholders listen on its ports.
import type { AdminOptions } from '@undermoon/admin';
import {
  isConnectFailure,
  listLiveProxies,
  runOperation,
  selectBlockedLinks,
} from '@undermoon/admin/internal';
import type { BrokerClient, StoredProxy } from '@undermoon/broker-api/client';
import { LINK_SOURCES_MAX } from '@undermoon/broker-api/internal';
import {
  getAddressHost,
  getAddressPort,
  toLinkError,
  toLinkTarget,
  type BrokenLink,
  type LinkTarget,
  LINK_CHECK_MS_MAX,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import { listRedisPorts, PORTS } from './layout.ts';
import type { System } from './system.ts';

/** The machine that wants to join. */
interface Newcomer {
  readonly address: string;
  readonly servers: number;
  /** How many control machines the cluster should have. */
  readonly seats: number;
  /** The control machines at the time of the invitation. */
  readonly controlMachines: readonly string[];
}

const CONTROL_PORTS = [PORTS.broker, PORTS.etcd, PORTS.etcdPeer, PORTS.coordinatorMetrics];

/** Lists the connections that fail between this machine and up to eight running ones, control machines first. */
export function findNetworkProblems(
  system: System,
  admin: AdminOptions,
  { address, servers, seats, controlMachines }: Newcomer,
): Promise<string[]> {
  return runOperation(admin, [], async ({ broker }) => {
    const [store, { controlPlane }] = await Promise.all([
      broker.topology(),
      broker.call('members'),
    ]);
    const members = controlPlane?.members ?? [];
    const listed = members.flatMap(({ kind, host }) => (kind === 'etcd' ? host : []));
    const voters = listed.length > 0 ? listed : controlMachines;
    const isControl = (host: string): boolean =>
      voters.includes(host) || (host === address && voters.length < seats);
    // Only control machines need each other's peer port.
    const isNeeded = (source: string, target: LinkTarget): boolean =>
      getAddressPort(target.address) !== PORTS.etcdPeer || isControl(source);
    const peers = listLiveProxies(store)
      .filter((proxy) => getHost(proxy) !== address)
      .toSorted((a, b) => Number(isControl(getHost(b))) - Number(isControl(getHost(a))))
      .slice(0, LINK_SOURCES_MAX);
    const theirs = peers
      .flatMap((peer) => listTargets(getHost(peer), peer.nodeAddresses.length, isControl))
      .filter((target) => isNeeded(address, target));
    const [inbound, outbound] = await Promise.all([
      checkInbound(system, broker, peers, listTargets(address, servers, isControl)),
      checkOutbound(system, theirs).then((links) => selectBlockedLinks(broker, peers, links)),
    ]);
    const failures = [...inbound, ...outbound.map((link) => ({ source: address, link }))];
    return describeFailures(failures.filter(({ source, link }) => isNeeded(source, link)));
  });
}

interface Failure {
  readonly source: string;
  readonly link: BrokenLink;
}

const getHost = ({ proxyAddress }: StoredProxy): string => getAddressHost(proxyAddress);

function listTargets(
  host: string,
  servers: number,
  isControl: (host: string) => boolean,
): LinkTarget[] {
  const name = `${host}:${PORTS.proxy}`;
  const others = [PORTS.standalone, PORTS.replica, ...(isControl(host) ? CONTROL_PORTS : [])];
  return [
    toLinkTarget('control', name),
    toLinkTarget('cluster', name),
    ...listRedisPorts(servers).map((port) => toLinkTarget('redis', `${host}:${port}`)),
    // Probe the other ports as standalone ports: only the connection matters, and a proxy sends no credentials there.
    ...others.map((port) => ({ port: 'standalone', name, address: `${host}:${port}` }) as const),
  ];
}

/**
 * Checks that the running machines can connect to this one. The proxy of each machine connects on behalf of its
 * broker, coordinator, etcd member and Redis servers.
 */
async function checkInbound(
  system: System,
  broker: BrokerClient,
  peers: readonly StoredProxy[],
  targets: LinkTarget[],
): Promise<Failure[]> {
  const close = await system.listen(targets.map(({ address }) => address));
  const body = { targets, sources: peers.map(({ proxyAddress }) => proxyAddress) };
  const { reports } = await broker
    .call('checkLinks', { body, waitMs: LINK_CHECK_MS_MAX })
    .finally(close);
  return reports.flatMap(({ name, links }) => {
    const source = getAddressHost(name.replace(/^\w+:\/\//, ''));
    return links.filter(isConnectFailure).map((link) => ({ source, link }));
  });
}

async function checkOutbound(system: System, targets: LinkTarget[]): Promise<BrokenLink[]> {
  const checks = targets.map(async (target) => {
    const message = await system.tryConnect(target.address);
    if (message === null) return [];
    return { ...target, error: toLinkError({ code: '', message }), failingForMs: 0 };
  });
  return (await Promise.all(checks)).flat();
}

function describeFailures(failures: readonly Failure[]): string[] {
  if (failures.length === 0) return [];
  const list = new Intl.ListFormat('en');
  const lines = [...groupBy(failures, ({ link }) => link.address)].map(([address, group]) => {
    const sources = list.format(new Set(group.map(({ source }) => source)));
    return `${sources} cannot connect to ${address} (${group[0].link.error.kind})`;
  });
  return [
    `${lines.join('; ')}. Open these ports in the firewalls, or pass the --address at which the others reach this machine. To continue anyway, pass --skip-check`,
  ];
}
