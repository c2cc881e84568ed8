// What other proxies answer to UMCTL WITNESS, and how their answers count. Each answers the highest epoch of its own
// metadata.

import { type Epoch, type NodeAddress, parseEpoch, type ReplEntry } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import { peerAddressesOf, type RoutingTable } from '../../routing/routing-table.ts';

/** How the reply of another proxy affects the lease. */
export type Verdict = 'grants' | 'extends' | 'nothing';

/** In a larger cluster only so many proxies are asked. All proxies choose the same ones. */
const OTHERS_MAX = 31;

/** `gone`: the host refuses connections, so the process is dead. `silent`: there is no usable answer. */
export type Witness = { readonly epoch: Epoch } | 'gone' | 'silent';

/** Reads an answer. A proxy of undermoon 0.6.2 returns an error, which counts as silence. */
export function witnessOf(answer: RespValue | 'gone' | 'silent'): Witness {
  if (typeof answer === 'string') return answer;
  const epoch = answer.type === 'integer' ? parseEpoch(answer.value) : null;
  return epoch === null ? 'silent' : { epoch };
}

/**
 * Only the proxies with the replicas can take over. As long as none of them has newer metadata, nobody has taken
 * over. A proxy that is dead, or has no metadata since its start, has to ask before it can take over. But it may have
 * taken over before it was restarted, so its answer only counts for a proxy whose lease has not ended since.
 */
export function verdictOfPartners(witnesses: readonly Witness[], own: Epoch): Verdict {
  if (witnesses.some((witness) => witness === 'silent' || isNewer(witness, own))) return 'nothing';
  const isEachThere = witnesses.every((witness) => isOfNow(witness, own));
  return isEachThere && witnesses.length > 0 ? 'grants' : 'extends';
}

/**
 * For the case that the proxy with the replicas is silent. If more than half of the other proxies have no newer
 * metadata, only the coordinators are lost. A proxy that was cut off does not reach so many, and one that takes over
 * waits until half of them have the newer metadata.
 */
export function verdictOfOthers(witnesses: readonly Witness[], own: Epoch): Verdict {
  const count = witnesses.filter((witness) => isOfNow(witness, own)).length;
  return count * 2 > witnesses.length ? 'grants' : 'nothing';
}

/** Whether enough proxies have the metadata `own`, so that no proxy with older metadata can still find a majority. */
export function isKnownToHalf(witnesses: readonly Witness[], own: Epoch): boolean {
  const count = witnesses.filter(
    (witness) => witness === 'gone' || (witness !== 'silent' && witness.epoch >= own),
  ).length;
  return count * 2 >= witnesses.length;
}

export function partnersOf(masters: readonly ReplEntry[]): readonly NodeAddress[] {
  const proxies = masters.flatMap(({ peers }) => peers.map(({ proxyAddress }) => proxyAddress));
  return [...new Set(proxies)];
}

/** The proxies of the cluster, except for these. */
export function othersOf(
  table: RoutingTable,
  besides: readonly NodeAddress[],
): readonly NodeAddress[] {
  const others = peerAddressesOf(table).filter((address) => !besides.includes(address));
  return others.toSorted().slice(0, OTHERS_MAX);
}

function isNewer(witness: Witness, own: Epoch): boolean {
  return typeof witness === 'object' && witness.epoch > own;
}

function isOfNow(witness: Witness, own: Epoch): boolean {
  return typeof witness === 'object' && witness.epoch > 0 && witness.epoch <= own;
}
