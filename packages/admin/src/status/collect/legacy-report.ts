import {
  parseInfoRepl,
  parseNodeAddress,
  type BackendInfo,
  type NodeAddress,
  type ProxyReport,
  type ServerReport,
} from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import { countSlots, normalizeRanges, type SlotRange, type SlotRanges } from '@undermoon/slots';

import type { NodeProbe } from '../../node-probe.ts';

/** The part of a `ProxyReport` that a proxy of undermoon 0.6 can supply. It does not monitor its servers. */
export interface LegacyReport extends Pick<ProxyReport, 'cluster' | 'coveredSlots' | 'peers'> {
  readonly epoch: number;
  readonly servers: readonly Pick<ServerReport, 'address' | 'role' | 'peer' | 'slotRanges'>[];
  /** These have a status if the proxy is a newer one whose report could not be parsed. */
  readonly backends: readonly BackendInfo[];
}

/** Queries a proxy that lacks `UMCTL REPORT`. Returns `null` if it does not reply, or is no proxy. */
export async function fetchLegacyReport(probe: NodeProbe): Promise<LegacyReport | null> {
  const [epoch, roles, info] = await Promise.all([
    probe.queryInteger('UMCTL', 'GETEPOCH'),
    probe.query('UMCTL', 'INFOREPL'),
    probe.query('UMCTL', 'INFO'),
  ]);
  if (epoch === null) return null;
  const parsed = roles.ok ? parseInfoRepl(roles.value) : roles;
  const backends = parsed.ok ? parsed.value : [];
  const [, routing] = info.ok ? getReplyItems(info.value) : [];
  const [, , local, , remote] = getReplyItems(routing);
  const [slots, others] = [parseOwners(local), parseOwners(remote)];
  const partners = backends.flatMap(({ peers }) => peers.map((peer) => peer.proxyAddress));
  return {
    epoch,
    backends,
    cluster: backends.find(({ clusterName }) => clusterName !== null)?.clusterName ?? null,
    coveredSlots: countSlots(normalizeRanges([...slots.values(), ...others.values()].flat()) ?? []),
    peers: [...others.keys(), ...partners],
    servers: backends.map(({ nodeAddress: address, role, peers: [peer] }) => {
      return {
        address,
        role,
        peer: peer?.nodeAddress ?? null,
        slotRanges: slots.get(address) ?? [],
      };
    }),
  };
}

/**
 * Parses the `local` or `peer` section of UMCTL INFO into slot ranges by address. After some heading lines, each
 * owner is `[address, [item, …]]`. An item ends with `<count> <range> …`, and names the destination if it is a
 * migration.
 */
function parseOwners(section: RespValue | undefined): Map<NodeAddress, SlotRanges> {
  const owners = new Map<NodeAddress, SlotRanges>();
  for (const [name, items] of getReplyItems(section).map(getReplyItems)) {
    const address = parseNodeAddress(name === undefined ? null : getReplyText(name));
    if (address === null) continue;
    const ranges = getReplyItems(items)
      .map((item) => getReplyItems(item).map((line) => getReplyText(line) ?? ''))
      .filter((lines) => !lines.includes(`dst_node: ${address}`))
      .flatMap((lines) => [...(lines.at(-1) ?? '').matchAll(/ (\d+)-(\d+)/g)])
      .map(([, start, end]): SlotRange => [Number(start), Number(end)]);
    owners.set(address, ranges);
  }
  return owners;
}
