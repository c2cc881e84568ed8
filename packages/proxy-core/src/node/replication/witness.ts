// Evaluates replies to UMCTL WITNESS. Each proxy replies with the highest epoch of its metadata.

import { type Epoch, type NodeAddress, parseEpoch, type ReplEntry } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import { getPeerAddresses, type RoutingTable } from '../../routing/routing-table.ts';

/** How the reply of another proxy affects the lease. */
export type Verdict = 'grants' | 'extends' | 'nothing';

/** Maximum number of proxies to ask in a large cluster. All proxies choose the same ones. */
const OTHERS_MAX = 31;

/** `gone` means that the connection was refused, and `silent` that there was no usable reply. */
export type Witness = { readonly epoch: Epoch } | 'gone' | 'silent';

/** Parses a reply. The error from an undermoon 0.6.2 proxy counts as no reply. */
export function parseWitness(reply: RespValue | 'gone' | 'silent'): Witness {
  if (typeof reply === 'string') return reply;
  const epoch = reply.type === 'integer' ? parseEpoch(reply.value) : null;
  return epoch === null ? 'silent' : { epoch };
}

/**
 * Only the partner proxies can take over, so there has been no takeover while none of them has newer metadata. A
 * partner that is down, or has had no metadata since it started, must ask before taking over. It may have taken
 * over before it went down, though, so it can only extend a lease that has not expired.
 */
export function evaluatePartners(witnesses: readonly Witness[], own: Epoch): Verdict {
  if (witnesses.some((witness) => witness === 'silent' || isNewer(witness, own))) return 'nothing';
  const isEachThere = witnesses.every((witness) => isCurrent(witness, own));
  return isEachThere && witnesses.length > 0 ? 'grants' : 'extends';
}

/**
 * The fallback when the partner is unresponsive. If a majority of the other proxies have no newer metadata, only
 * the coordinators are unreachable. A partitioned proxy cannot reach a majority, and a proxy that takes over waits
 * until half of them have the newer metadata.
 */
export function evaluateOthers(witnesses: readonly Witness[], own: Epoch): Verdict {
  const count = witnesses.filter((witness) => isCurrent(witness, own)).length;
  return count * 2 > witnesses.length ? 'grants' : 'nothing';
}

/** Checks whether enough proxies have epoch `own` that no proxy with older metadata can still reach a majority. */
export function isKnownToHalf(witnesses: readonly Witness[], own: Epoch): boolean {
  const count = witnesses.filter(
    (witness) => witness === 'gone' || (witness !== 'silent' && witness.epoch >= own),
  ).length;
  return count * 2 >= witnesses.length;
}

export function listPartners(masters: readonly ReplEntry[]): readonly NodeAddress[] {
  const proxies = masters.flatMap(({ peers }) => peers.map(({ proxyAddress }) => proxyAddress));
  return [...new Set(proxies)];
}

/** Lists the proxies of the cluster, except for the given ones. */
export function listOtherProxies(
  table: RoutingTable,
  excluded: readonly NodeAddress[],
): readonly NodeAddress[] {
  const others = getPeerAddresses(table).filter((address) => !excluded.includes(address));
  return others.toSorted().slice(0, OTHERS_MAX);
}

function isNewer(witness: Witness, own: Epoch): boolean {
  return typeof witness === 'object' && witness.epoch > own;
}

function isCurrent(witness: Witness, own: Epoch): boolean {
  return typeof witness === 'object' && witness.epoch > 0 && witness.epoch <= own;
}
