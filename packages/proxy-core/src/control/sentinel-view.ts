// What a proxy tells Sentinel clients. See docs/design/proxy.md#sentinel.
import { hash } from 'node:crypto';
import { getAddressHost, type NodeAddress } from '@undermoon/cluster-meta';

/** Clients are divided into this many groups by their IP address. Those of a group get the same answers. */
export const CLIENT_GROUPS = 256;

/** The control plane's side of the Sentinel port. */
export interface SentinelControl {
  /**
   * Calls back asynchronously, with the same object for as long as nothing changes.
   * @param names The master names that a client is looking up.
   * @returns A function that cancels the call.
   */
  fetchView(names: readonly string[], callback: (view: SentinelView) => void): () => void;
}

/** The addresses at which clients reach the optional ports of a proxy, or `null` for a disabled port. */
export type ClientAddresses = Readonly<
  Record<'standalone' | 'sentinel' | 'reader', NodeAddress | null>
>;

/** Addresses are those of standalone ports unless stated otherwise. */
export interface SentinelView {
  /** The name of the cluster, which is also its master name. `null` if the proxy serves none. */
  readonly cluster: string | null;
  readonly epoch: number;
  /** This proxy's Sentinel port. */
  readonly self: NodeAddress | null;
  /** Why this proxy cannot name a working master, or `null`. */
  readonly problem: string | null;
  /** The proxies over which clients are spread. */
  readonly candidates: readonly NodeAddress[];
  /**
   * Proxies that are about to time out or accept no clients. They get no new clients, but keep those that they have.
   */
  readonly suspects: readonly NodeAddress[];
  /** The address for each client group. It is a candidate if there are any. */
  readonly masters: readonly (NodeAddress | undefined)[];
  /** The reader ports of the members that respond. */
  readonly readers: readonly NodeAddress[];
  /** The Sentinel ports of the other members that respond. */
  readonly sentinels: readonly NodeAddress[];
  /** The proxy of each database, `any` if it has none that clients can use, or `null` while that proxy is down. */
  readonly databases: readonly (NodeAddress | 'any' | null)[];
  /** The database names that clients have looked up on any proxy. */
  readonly requested: readonly string[];
}

/** Lists the cluster's name, followed by the name of each database. */
export function listMasterNames(cluster: string | null, databaseCount: number): readonly string[] {
  if (cluster === null) return [];
  return [cluster, ...Array.from({ length: databaseCount }, (_, i) => `${cluster}-db${i}`)];
}

export interface NamedMaster {
  readonly name: string;
  readonly address: NodeAddress;
  /** True if the address only stands in until a failover is complete. Connected clients are not moved to it. */
  readonly isFallback: boolean;
}

/**
 * Returns the address of every master name for one client, or nothing if this proxy knows no address to name.
 * @param peer The client's "host:port".
 */
export function resolveMasters(view: SentinelView, peer: string): readonly NamedMaster[] {
  const isDown = view.candidates.length === 0;
  const chosen = view.masters[getClientGroup(peer)];
  if (chosen === undefined) return [];
  return listMasterNames(view.cluster, view.databases.length).map((name, i) => {
    // The first name is that of the whole cluster, which any proxy can serve.
    const owner = i === 0 ? 'any' : (view.databases[i - 1] ?? null);
    const address = owner === 'any' || owner === null ? chosen : owner;
    return { name, address, isFallback: isDown || owner === null };
  });
}

function getClientGroup(peer: string): number {
  return hash('sha1', getAddressHost(peer), 'buffer').readUInt16BE() % CLIENT_GROUPS;
}

/** Rendezvous hashing of the client's group: all proxies agree, and only the clients of a lost proxy move. */
export function rankProxies(
  addresses: readonly NodeAddress[],
  peer: string,
): readonly NodeAddress[] {
  const group = getClientGroup(peer);
  return addresses
    .map((address) => ({ address, weight: hash('sha1', `${group} ${address}`) }))
    .toSorted((a, b) => (a.weight > b.weight ? -1 : 1))
    .map(({ address }) => address);
}
