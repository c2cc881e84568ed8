import type { StoredProxy } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { isAllocatable, isSpare } from './allocate.ts';
import { countHostLinks } from './link-table.ts';
import { fitsChunk } from '../state/chunks.ts';
import { listFormerShards } from '../state/former-replica.ts';
import { compareText, type StoreState } from '../state/model.ts';

/** A chunk with one half that must be replaced. */
export interface BrokenChunk {
  readonly failedHost: string;
  readonly survivorHost: string;
  readonly survivorZone: string | null;
  /** The weight that the failed proxy was registered with. */
  readonly weight: number;
  /** Excludes spares that cannot hold the chunk's data. */
  readonly isSuitable?: (spare: StoredProxy) => boolean;
  /** Selects the spares with the survivor's Redis release. Any other cannot be replicated by the survivor. */
  readonly isSameRelease?: (spare: StoredProxy) => boolean;
}

interface Candidate {
  readonly name: string;
  proxy: StoredProxy;
  count: number;
}

/**
 * Chooses the replacement for a failed proxy, or returns `null` if there is none. The survivor's host is excluded,
 * since one host failure would then lose both copies. Another release, the survivor's zone and the failed proxy's host
 * are last resorts. Ties are broken by fewest chunks shared with the survivor, closest weight, and most free proxies.
 */
export function chooseReplacement(state: StoreState, chunk: BrokenChunk): StoredProxy | null {
  const links = countHostLinks(state, chunk.survivorHost);
  const getRank = (candidate: Candidate): readonly number[] => [
    candidate.proxy.zone !== null && candidate.proxy.zone === chunk.survivorZone ? 1 : 0,
    candidate.name === chunk.failedHost ? 1 : 0,
    links.get(candidate.name) ?? 0,
    Math.abs(candidate.proxy.weight - chunk.weight),
    -candidate.count,
  ];
  let best: Candidate | null = null;
  const equal = listCandidates(state, chunk, chunk.isSameRelease);
  for (const candidate of equal.length > 0 ? equal : listCandidates(state, chunk)) {
    if (best === null || isBefore(candidate, best, getRank)) best = candidate;
  }
  return best?.proxy ?? null;
}

/**
 * Finds the spare with the former replicas of the masters on `survivor`. Without another spare, taking it back is the
 * only way to get replicas again. That overwrites its copy, so no failover of these masters may be blocked.
 */
export function findFormerPartner(
  state: StoreState,
  survivor: NodeAddress,
  isSuitable: (spare: StoredProxy) => boolean,
): StoredProxy | null {
  if (state.failures.get(survivor)?.blocked.length) return null;
  for (const proxy of state.proxies.values()) {
    if (!isSpare(state, proxy) || proxy.host === state.proxies.get(survivor)?.host) continue;
    const shards = listFormerShards(state, proxy);
    const isOwn = shards.length > 0 && shards.every(({ masterProxy }) => masterProxy === survivor);
    if (isOwn && fitsChunk(proxy) && isSuitable(proxy)) return proxy;
  }
  return null;
}

/** Returns the free proxy with the closest weight on each eligible host. */
function listCandidates(
  state: StoreState,
  { survivorHost, weight, isSuitable }: BrokenChunk,
  isIncluded?: (spare: StoredProxy) => boolean,
): Candidate[] {
  const candidates = new Map<string, Candidate>();
  for (const proxy of state.proxies.values()) {
    if (proxy.host === survivorHost || !isAllocatable(state, proxy)) continue;
    if (isIncluded?.(proxy) === false || isSuitable?.(proxy) === false) continue;
    const candidate = candidates.get(proxy.host);
    if (candidate === undefined) {
      candidates.set(proxy.host, { name: proxy.host, proxy, count: 1 });
      continue;
    }
    candidate.count++;
    const closer = Math.abs(proxy.weight - weight) - Math.abs(candidate.proxy.weight - weight);
    const order = closer || compareText(proxy.proxyAddress, candidate.proxy.proxyAddress);
    if (order < 0) candidate.proxy = proxy;
  }
  return [...candidates.values()];
}

function isBefore(
  left: Candidate,
  right: Candidate,
  getRank: (candidate: Candidate) => readonly number[],
): boolean {
  const ranks = getRank(right);
  for (const [index, rank] of getRank(left).entries()) {
    const other = ranks[index] ?? 0;
    if (rank !== other) return rank < other;
  }
  return compareText(left.name, right.name) < 0;
}
