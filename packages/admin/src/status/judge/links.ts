// Places the broken links, the wrong clocks and the full disks that the broker has found in the installation.
import type { ClockOffset } from '@undermoon/broker-api/client';
import {
  getAddressHost,
  type BrokenLink,
  type LinkSource,
  type LinkTarget,
} from '@undermoon/cluster-meta';

import { isUnresponsive, type ProxyStatus, type Snapshot } from '../snapshot.ts';

/** One end of a link. */
export interface LinkEnd {
  readonly name: string;
  readonly host: string;
  /** The proxy that it is or belongs to. Absent for the control plane. */
  readonly proxy?: ProxyStatus;
}

/** A broken link between two running components. */
export interface PlacedLink extends BrokenLink {
  readonly from: LinkSource & LinkEnd;
  readonly to: LinkEnd;
}

/** Links to a process that started this recently are ignored, because their failed checks may be from before the start. */
const RESTART_MS = 5000;

/** Checks whether clients use the port at the end of a link. */
export function isClientPort({ port }: LinkTarget): boolean {
  return port === 'cluster' || port === 'standalone' || port === 'replica';
}

/** Lists the broken links whose ends are both running. A component that is down has its own problem. */
export function listBrokenLinks(snapshot: Snapshot): PlacedLink[] {
  const reports = snapshot.controlPlane?.links?.reports ?? [];
  if (reports.length === 0) return [];
  const locate = createLocator(snapshot);
  return reports.flatMap(({ kind, name, links }) => {
    const source = locate(kind, name, true);
    if (source === null) return [];
    return links.flatMap((link) => {
      const { port } = link;
      const to = locate(
        port === 'broker' || port === 'etcd' || port === 'redis' ? port : 'proxy',
        link.name,
      );
      if (to === null || getUptimeMs(to) < Math.min(RESTART_MS, link.failingForMs)) return [];
      return { ...link, from: { kind, ...source }, to };
    });
  });
}

/** Lists the wrong clocks of running components. */
export function listWrongClocks(snapshot: Snapshot): (ClockOffset & LinkEnd)[] {
  const clocks = snapshot.controlPlane?.links?.clocks ?? [];
  if (clocks.length === 0) return [];
  const locate = createLocator(snapshot);
  return clocks.flatMap((clock) => {
    const end = locate(clock.kind, clock.name, true);
    return end === null ? [] : { ...clock, ...end };
  });
}

/** Lists the running Redis servers whose disk is full. */
export function listFullDisks(snapshot: Snapshot): LinkEnd[] {
  const servers = snapshot.controlPlane?.links?.fullDisks ?? [];
  if (servers.length === 0) return [];
  const locate = createLocator(snapshot);
  return servers.flatMap((name) => locate('redis', name) ?? []);
}

/** Returns the `host` that the proxies at an address were registered with, if they agree. */
export function findHostName(proxies: readonly ProxyStatus[], address: string): string {
  const local = proxies.filter((proxy) => getAddressHost(proxy.address) === address);
  const [name = address, other] = new Set(local.map(({ host }) => host));
  return other === undefined ? name : address;
}

/** Creates a function that finds a component, and returns `null` if it is down or unknown. */
function createLocator({
  proxies,
  controlPlane,
}: Snapshot): (
  kind: ClockOffset['kind'] | 'etcd',
  name: string,
  isReporter?: boolean,
) => LinkEnd | null {
  const members = controlPlane?.members ?? [];
  const running = new Map<string, LinkEnd>();
  for (const proxy of proxies) {
    const { address, host, epoch, requiresAuth, nodes, report } = proxy;
    if (epoch === null && !requiresAuth) continue;
    running.set(address, { name: address, host, proxy });
    for (const node of nodes) {
      // Only its proxy can tell a server that is down from one behind a firewall.
      const reported = report?.servers.find((server) => server.address === node.address);
      const isDown = reported === undefined ? isUnresponsive(node) : reported.downForMs > 0;
      // A master with slots does not count as cut off, because a slow command may have blocked it until just now.
      const isCutOff = node.slotCount === 0 && node.isCutOff === true;
      if (!isDown || isCutOff) running.set(node.address, { name: node.address, host, proxy });
    }
  }
  return (kind, name, isReporter = false) => {
    if (kind === 'proxy' || kind === 'redis') return running.get(name) ?? null;
    const plain = name.replace(/^https?:\/\//, '');
    const member = members.find((each) => each.kind === kind && [name, plain].includes(each.name));
    // Some storages do not track members, or under other names. A component that reports is running.
    if (member === undefined)
      return isReporter || members.length === 0 ? { name, host: name } : null;
    return member.isUp ? { name: member.name, host: findHostName(proxies, member.host) } : null;
  };
}

function getUptimeMs({ name, proxy }: LinkEnd): number {
  if (name === proxy?.address) return proxy.report?.uptimeMs ?? Infinity;
  const server = proxy?.report?.servers.find(({ address }) => address === name);
  return (server?.usage?.uptimeSeconds ?? Infinity) * 1000;
}
