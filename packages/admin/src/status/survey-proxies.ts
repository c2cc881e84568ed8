import {
  parseInfoRepl,
  parseNodeAddress,
  type BackendInfo,
  type ClusterName,
  type NodeAddress,
  type Role,
} from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';

import { ABORTED, unlessAborted } from '../abort.ts';
import { createClusterAccess } from '../cluster-access.ts';
import { checkOptionNames, invalidArgument, toAddress, type AdminOptions } from '../context.ts';
import { isReply, withProbe, type NodeAccess } from '../node-probe.ts';

/** Options for `surveyProxies`. */
export interface SurveyOptions extends Pick<AdminOptions, 'credentials' | 'tls' | 'signal'> {
  /** The `host:port` of at least one proxy. The other members of its cluster are discovered. */
  readonly seeds: readonly string[];
}

/** What a proxy reports about one of its Redis servers. */
export interface SurveyedServer {
  readonly address: NodeAddress;
  /** The role that the proxy's metadata assigns to it. */
  readonly role: Role;
  /** Its replica if it is a master, or its master if it is a replica. */
  readonly peer: NodeAddress | null;
  /** Slot ranges, such as `0-8191`. Slots that are being migrated are listed at their source. */
  readonly slots: string;
  /** `ok`, a problem such as `down for 12 s`, `no lease` or `link-down`, or `unknown` for a proxy of undermoon 0.6. */
  readonly state: string;
}

/** What a proxy reports about itself. Without a valid reply, only `address` and `health` are set. */
export interface SurveyedProxy {
  readonly address: NodeAddress;
  /** `slots down` means that the proxy knows of slots that it or another proxy does not serve. */
  readonly health:
    | 'ok'
    | 'slots down'
    | 'no cluster'
    | 'unreachable'
    | 'auth required'
    | 'not a proxy';
  readonly cluster: ClusterName | null;
  readonly epoch: number | null;
  readonly nodes: readonly SurveyedServer[];
}

/** A proxy's report, and the other proxies that it names. */
interface Visit {
  readonly proxy: SurveyedProxy;
  readonly peers: readonly NodeAddress[];
}

/** Limits the connections that a misbehaving proxy can cause by inventing peers. */
const PROXIES_MAX = 4096;
const CONCURRENCY = 128;

/**
 * Reports roles, slots and health without the broker, by querying the seeds and every proxy that they know of. The
 * result is sorted by address. It includes proxies that do not reply, but not spares or other clusters, unless they
 * are among the seeds.
 * @throws AdminError INVALID_ARGUMENT or INTERRUPTED
 */
export async function surveyProxies(options: SurveyOptions): Promise<SurveyedProxy[]> {
  checkOptionNames(options, ['seeds', 'credentials', 'tls', 'signal']);
  const seeds = options.seeds.map((seed) => toAddress(seed, 'seeds'));
  if (seeds.length === 0) throw invalidArgument('seeds', 'at least one proxy', seeds);
  const { signal = new AbortController().signal } = options;
  const visits = await unlessAborted(signal, ABORTED, () =>
    visitAll(seeds, createClusterAccess(options).proxies, signal),
  );
  // A seed such as localhost:6001 is found again under its announced address, with the same Redis servers.
  const getIdentity = ({ address, nodes: [first] }: SurveyedProxy): string =>
    first === undefined ? address : `proxy of ${first.address}`;
  const unique = new Map(visits.map(({ proxy }) => [getIdentity(proxy), proxy]));
  return [...unique.values()].toSorted((a, b) =>
    a.address.localeCompare(b.address, 'en', { numeric: true }),
  );
}

/** Visits proxies breadth-first, so that the seeds come first in the result. */
async function visitAll(
  seeds: readonly NodeAddress[],
  access: NodeAccess,
  signal: AbortSignal,
): Promise<Visit[]> {
  const found = new Set(seeds);
  const visits: Visit[] = [];
  while (visits.length < found.size && !signal.aborted) {
    const batch = [...found].slice(visits.length, visits.length + CONCURRENCY);
    for (const result of await Promise.all(batch.map((address) => visit(address, access)))) {
      visits.push(result);
      for (const peer of result.peers) if (found.size < PROXIES_MAX) found.add(peer);
    }
  }
  return visits;
}

function visit(address: NodeAddress, access: NodeAccess): Promise<Visit> {
  return withProbe(address, access, async (probe) => {
    // Unlike CLUSTER NODES, UMCTL INFO names the Redis servers, and is not affected by `client_host`.
    const [info, epoch, clusterInfo] = await Promise.all([
      probe.query('UMCTL', 'INFO'),
      probe.queryInteger('UMCTL', 'GETEPOCH'),
      probe.queryFields('CLUSTER', 'INFO'),
    ]);
    const [, routing, , replication] = info.ok ? getItems(info.value) : [];
    const backends = replication === undefined ? null : parseInfoRepl(replication);
    if (backends?.ok !== true) {
      const problem = probe.requiresAuth ? 'auth required' : 'not a proxy';
      const health = isReply(info) ? problem : 'unreachable';
      return { proxy: { address, health, cluster: null, epoch: null, nodes: [] }, peers: [] };
    }
    const [, , local, , remote] = getItems(routing);
    const slots = parseOwners(local);
    const cluster = backends.value[0]?.clusterName ?? null;
    const serving = clusterInfo?.get('cluster_state') === 'ok' ? 'ok' : 'slots down';
    const nodes = backends.value
      .map((backend) => toServer(backend, slots.get(backend.nodeAddress) ?? ''))
      .toSorted((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }));
    const partners = backends.value.flatMap(({ peers }) => peers.map((peer) => peer.proxyAddress));
    return {
      proxy: { address, health: cluster === null ? 'no cluster' : serving, cluster, epoch, nodes },
      peers: [...parseOwners(remote).keys(), ...partners],
    };
  });
}

function toServer(backend: BackendInfo, slots: string): SurveyedServer {
  const { nodeAddress: address, role, peers } = backend;
  return {
    address,
    role,
    peer: peers[0]?.nodeAddress ?? null,
    slots,
    state: describeState(backend),
  };
}

function describeState({ status }: BackendInfo): string {
  if (status === null) return 'unknown';
  if (status.hasDataLoss) return 'restarted with data loss';
  if (status.isLoading) return 'loading';
  if (status.condition !== undefined) return status.condition;
  if (status.downForMs > 0) return `down for ${Math.ceil(status.downForMs / 1000)} s`;
  return status.state === 'ok' && status.mode === 'waiting' ? 'no lease' : status.state;
}

/**
 * Parses the `local` or `peer` section of UMCTL INFO into slot ranges by address. After some heading lines, each
 * owner is `[address, [item, …]]`. An item ends with `<count> <range> …`, and names the destination if it is a
 * migration.
 */
function parseOwners(section: RespValue | undefined): Map<NodeAddress, string> {
  const owners = new Map<NodeAddress, string>();
  for (const [name, items] of getItems(section).map(getItems)) {
    const address = parseNodeAddress(name === undefined ? null : getReplyText(name));
    if (address === null) continue;
    const ranges = getItems(items)
      .map((item) => getItems(item).map((line) => getReplyText(line) ?? ''))
      .filter((lines) => !lines.includes(`dst_node: ${address}`))
      .flatMap((lines) => lines.at(-1)?.split(' ').slice(1) ?? []);
    owners.set(address, ranges.toSorted((a, b) => parseInt(a, 10) - parseInt(b, 10)).join(' '));
  }
  return owners;
}

function getItems(value: RespValue | null | undefined): readonly RespValue[] {
  return value?.type === 'array' ? value.items : [];
}
