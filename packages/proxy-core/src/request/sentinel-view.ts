// What a proxy tells Sentinel clients. See docs/decisions/0044-sentinel.md.
import { hash } from 'node:crypto';
import type { NodeAddress } from '@undermoon/cluster-meta';

/** The name under which a view records that a client follows events with `PSUBSCRIBE *`. */
export const ALL_EVENTS = '*';

/** Plain data, which the control plane sends to the event loops as JSON. All addresses are standalone addresses. */
export interface SentinelView {
  /** `null` if the proxy serves no cluster. */
  readonly cluster: string | null;
  readonly epoch: number;
  readonly self: NodeAddress | null;
  /** Why this proxy cannot name any master, or `null`. */
  readonly problem: string | null;
  /** The proxies over which clients are spread. */
  readonly candidates: readonly NodeAddress[];
  /** Proxies that are slow to respond or accept no clients. They get no new clients, but keep those that they have. */
  readonly suspects: readonly NodeAddress[];
  /** The other members that respond. */
  readonly sentinels: readonly NodeAddress[];
  /** The proxy of each database, `any` if it has none that clients can use, or `null` while that proxy is down. */
  readonly databases: readonly (NodeAddress | 'any' | null)[];
  /** The database names that clients have looked up on any proxy, and perhaps `ALL_EVENTS`. */
  readonly requested: readonly string[];
}

/** Lists the cluster's name, followed by the name of each database. */
export function listMasterNames(cluster: string | null, databaseCount: number): readonly string[] {
  if (cluster === null) return [];
  return [cluster, ...Array.from({ length: databaseCount }, (_, i) => `${cluster}-db${i}`)];
}

/**
 * Returns the address of every master name for one client, or `null` for a name that has none at the moment.
 * @param peer The client's "host:port".
 */
export function resolveMasters(
  view: SentinelView,
  peer: string,
): ReadonlyMap<string, NodeAddress | null> {
  const chosen = chooseProxy(view.candidates, peer);
  const addresses = [chosen, ...view.databases.map((owner) => (owner === 'any' ? chosen : owner))];
  const names = listMasterNames(view.cluster, view.databases.length);
  return new Map(names.map((name, i) => [name, addresses[i] ?? null]));
}

/** Rendezvous hashing of the client's IP address: all proxies agree, and only the clients of a lost proxy move. */
function chooseProxy(candidates: readonly NodeAddress[], peer: string): NodeAddress | null {
  // A dual-stack listener reports IPv4 clients in another form.
  const host = peer.replaceAll(/^\[(?:::ffff:)?|\]?:\d+$/g, '');
  let chosen: NodeAddress | null = null;
  let highest = '';
  for (const candidate of candidates) {
    const weight = hash('sha1', `${host} ${candidate}`);
    if (weight > highest) [chosen, highest] = [candidate, weight];
  }
  return chosen;
}
