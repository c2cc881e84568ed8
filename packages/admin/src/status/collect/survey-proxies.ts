import type { ClusterName, NodeAddress, Role, ServerState } from '@undermoon/cluster-meta';
import { countSlots, SLOT_COUNT } from '@undermoon/slots';

import { ABORTED, unlessAborted } from '../../abort.ts';
import { createClusterAccess } from '../../cluster-access.ts';
import { checkOptionNames, invalidArgument, toAddress, type AdminOptions } from '../../context.ts';
import { withProbe, type NodeAccess } from '../../node-probe.ts';
import { formatSlots } from '../../slot-ranges.ts';
import { observeProxy } from './observe.ts';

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
  /** Its replicas if it is a master, or its master if it is a replica. */
  readonly peers: readonly NodeAddress[];
  /** The permanent ID of its shard, if the proxy has received it. */
  readonly shard?: number;
  /** Slot ranges, such as `0-8191`. Slots that are being migrated are listed at their source until the handover. */
  readonly slots: string;
  /** `ok`, or a problem such as `down for 12 s`, `no lease` or `link-down`. */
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
    | 'unsupported version'
    | 'not a proxy';
  readonly cluster: ClusterName | null;
  readonly epoch: number | null;
  /** The number of slots that its masters own. */
  readonly slotCount?: number;
  /** The number of slots in the whole cluster that it knows to be down. */
  readonly unavailableSlots?: number;
  /** The address of its standalone port, if it has one. */
  readonly standaloneAddress?: NodeAddress | undefined;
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
  return sortByAddress([...unique.values()]);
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
    const { report, epoch, requiresAuth } = await observeProxy(probe);
    if (report === null) {
      const other = epoch === null ? 'not a proxy' : 'unsupported version';
      const problem = requiresAuth ? 'auth required' : other;
      const health = probe.failure === null ? problem : 'unreachable';
      return { proxy: { address, health, cluster: null, epoch: null, nodes: [] }, peers: [] };
    }
    const { cluster, servers, peers } = report;
    const unavailableSlots = report.unavailableSlots ?? SLOT_COUNT - report.coveredSlots;
    const serving = unavailableSlots === 0 ? 'ok' : 'slots down';
    const health = cluster === null ? 'no cluster' : serving;
    const nodes = servers.map((server) => {
      const { address: node, role, peer, otherPeers = [], shard, slotRanges: ranges } = server;
      const state = describeState(server);
      const slots = formatSlots([{ ranges }]);
      const others = peer === null ? [] : [peer, ...otherPeers];
      return { address: node, role, peers: others, ...(shard && { shard }), slots, state };
    });
    const counts = {
      slotCount: servers.reduce((sum, { slotRanges }) => sum + countSlots(slotRanges), 0),
      unavailableSlots,
      standaloneAddress: report.standaloneAddress,
    };
    return {
      proxy: { address, health, cluster, epoch, ...counts, nodes: sortByAddress(nodes) },
      peers,
    };
  });
}

function sortByAddress<T extends { readonly address: string }>(items: readonly T[]): T[] {
  return items.toSorted((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }));
}

function describeState(status: ServerState): string {
  if (status.state === 'data-loss') return 'restarted with data loss';
  if (status.condition !== undefined) return status.condition;
  if (status.downForMs > 0) return `down for ${Math.ceil(status.downForMs / 1000)} s`;
  return status.state === 'ok' && status.mode === 'waiting' ? 'no lease' : status.state;
}
