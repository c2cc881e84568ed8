// Decides for each shard whether it can be read and written, from probes of the ports that clients use.
import type { ServiceFailure } from '@undermoon/broker-api/client';
import type { ClusterName, NodeAddress, ProbedBackend, ProxyReport } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import { countSlots, intersectRanges, parseRanges, type SlotRanges } from '@undermoon/slots';

/** `unknown`: nothing could be measured, as behind a proxy of undermoon 0.6, or a failure is too recent to count. */
export type ServiceState = 'ok' | 'failing' | 'unknown';

/** What clients can do with a shard. */
export interface ShardService {
  readonly reads: ServiceState;
  readonly writes: ServiceState;
  readonly failures: readonly ServiceFailure[];
}

/** What was measured of a cluster. */
export interface ClusterService {
  readonly cluster: ClusterName;
  /** The IDs of the shards that were read and written. */
  readonly served: readonly number[];
  /** The failures that have lasted for three seconds. */
  readonly failures: readonly ServiceFailure[];
  /** The failures that are too recent to count, or that belong to the start of a new cluster. */
  readonly unconfirmed: readonly Omit<ServiceFailure, 'since'>[];
}

/** What was measured of all clusters. */
export interface Service {
  readonly clusters: readonly ClusterService[];
  /** Present if the prober has never reached any cluster port, which says more about it than about the clusters. */
  readonly blindness?: {
    readonly vantage: string;
    readonly error: string;
    /** The results are those of the broker. */
    readonly usesBroker: boolean;
  };
}

/** The outcome of `UMCTL PROBE` on a new connection. */
export interface PortProbe {
  readonly port: 'cluster' | 'standalone' | 'replica';
  readonly address: NodeAddress;
  /** Why a client cannot use the port, or `null`. */
  readonly error: string | null;
  /** `null` after an error, or if the proxy lacks the command. */
  readonly backends: readonly ProbedBackend[] | null;
}

/** The part of a `ProxyStatus` that the decision needs. */
export interface ServiceMember {
  readonly address: NodeAddress;
  readonly cluster: ClusterName | null;
  readonly epoch: number | null;
  readonly replicaAddress?: NodeAddress | null;
  readonly requiresAuth?: boolean;
  readonly tlsProblem?: string | null;
  readonly isFailed?: boolean;
  readonly isDrained?: boolean;
  readonly isStandby?: boolean;
  readonly report?: Pick<ProxyReport, 'standaloneAddress'>;
  readonly nodes: readonly {
    readonly shard?: number | null;
    readonly role: string;
    readonly slots: string;
    readonly migrations?: readonly unknown[];
  }[];
}

/** A failure in one observation, which may be no more than the wait of a switchover. */
export type Symptom = Omit<ServiceFailure, 'seenBy' | 'since'>;

/** Returns the results for a proxy's ports, without those that prove nothing. */
type GetProbes = (proxy: ServiceMember) => readonly PortProbe[];

interface ShardPlan {
  readonly id: number;
  readonly ranges: SlotRanges;
  readonly isMigrating: boolean;
  readonly master: ServiceMember;
  readonly replicas: readonly ServiceMember[];
}

/** Checks whether a proxy runs, as far as its control port shows. */
export function isRunning({
  epoch,
  requiresAuth,
  tlsProblem,
}: Pick<ServiceMember, 'epoch' | 'requiresAuth' | 'tlsProblem'>): boolean {
  return epoch !== null || requiresAuth === true || typeof tlsProblem === 'string';
}

/** Judges the shards that have slots, given all proxies of one cluster. */
export function judgeShards(
  proxies: readonly ServiceMember[],
  getProbes: GetProbes,
): { readonly served: number[]; readonly symptoms: Symptom[] } {
  const shards = listPlans(proxies);
  const served: number[] = [];
  const symptoms: Symptom[] = [];
  for (const shard of shards) {
    const result = judgeMaster(shard, getProbes);
    if (result === 'ok') served.push(shard.id);
    else if (result !== 'unknown') symptoms.push(result);
  }
  const down = new Set(symptoms.flatMap(({ shard, access }) => (access === 'all' ? shard : [])));
  const others = shards.filter(({ id }) => !down.has(id));
  // Clients are sent to every running proxy that is neither failed nor drained, so each of those must reach all shards.
  for (const proxy of proxies.filter(
    (each) => isRunning(each) && !each.isFailed && !each.isDrained,
  ))
    for (const probe of getProbes(proxy)) symptoms.push(...judgeRoutes(proxy, probe, others));
  return { served, symptoms };
}

/** Returns the state of one shard. */
export function getShardService(service: ClusterService | undefined, id: number): ShardService {
  const failures = service?.failures.filter(({ shard }) => shard === id) ?? [];
  const rest = service?.served.includes(id) === true ? 'ok' : 'unknown';
  const isFailing = (access: 'reads' | 'writes'): boolean =>
    failures.some((each) => each.access === access || each.access === 'all');
  const writes = isFailing('writes') ? 'failing' : rest;
  // A probe tries to write only after it has read.
  const reads = isFailing('reads') ? 'failing' : writes === 'failing' ? 'ok' : rest;
  return { reads, writes, failures };
}

function listPlans(proxies: readonly ServiceMember[]): ShardPlan[] {
  const replicas = new Map<number, ServiceMember[]>();
  for (const proxy of proxies) {
    for (const { shard, role } of proxy.nodes)
      if (role === 'replica') getOrCreate(replicas, shard ?? 0, () => []).push(proxy);
  }
  return proxies.flatMap((master) =>
    master.nodes.flatMap(({ shard, role, slots, migrations = [] }) => {
      const ranges = role === 'master' ? parseRanges(slots) : null;
      if (ranges === null) return [];
      const id = shard ?? 0;
      const isMigrating = migrations.length > 0;
      return { id, ranges, isMigrating, master, replicas: replicas.get(id) ?? [] };
    }),
  );
}

function judgeMaster(shard: ShardPlan, getProbes: GetProbes): Symptom | 'ok' | 'unknown' {
  const findProbe = (proxy: ServiceMember): PortProbe | undefined =>
    getProbes(proxy).find(({ port }) => port === 'cluster');
  const findBackend = (proxy: ServiceMember): ProbedBackend | undefined =>
    findProbe(proxy)
      ?.backends?.filter(({ isPeer, slots }) => !isPeer && countShared(shard, slots) > 0)
      .toSorted((a, b) => countShared(shard, b.slots) - countShared(shard, a.slots))[0];
  // Until the proxies have the metadata of a switchover, the former master serves.
  const isServedBy = (proxy: ServiceMember): boolean => findBackend(proxy)?.writeError === null;
  const [probe, backend] = [findProbe(shard.master), findBackend(shard.master)];
  if (backend?.writeError === null) return 'ok';
  if (probe === undefined) return 'unknown';
  const symptom = { shard: shard.id, port: 'cluster', address: probe.address } as const;
  if (probe.error !== null)
    return { ...symptom, access: 'all', error: probe.error, isPortDown: true };
  if (backend !== undefined) {
    const access = backend.readError === null ? 'writes' : 'all';
    return { ...symptom, access, error: backend.writeError, isPortDown: false };
  }
  if (shard.replicas.some(isServedBy)) return 'ok';
  // A source that has handed over its last slots owns them until the broker has been told.
  if (probe.backends === null || shard.isMigrating) return 'unknown';
  const error = 'the proxy does not serve the slots';
  return { ...symptom, access: 'all', error, isPortDown: false };
}

/** Finds what fails on the way from a port to shards that are otherwise served. */
function judgeRoutes(
  proxy: ServiceMember,
  { port, address, error, backends }: PortProbe,
  shards: readonly ShardPlan[],
): Symptom[] {
  if (error !== null && port !== 'cluster') {
    const access = port === 'replica' ? 'reads' : 'all';
    return shards
      .filter(({ replicas }) => port === 'standalone' || replicas.includes(proxy))
      .map(({ id }) => ({ shard: id, access, port, address, error, isPortDown: true }));
  }
  return (backends ?? []).flatMap(({ isPeer, slots, readError }) => {
    if (!isPeer || readError === null) return [];
    return shards
      .filter((shard) => countShared(shard, slots) > 0)
      .map(({ id, master }): Symptom => {
        const text = `forwarding to proxy ${master.address}: ${readError}`;
        return { shard: id, access: 'all', port, address, error: text, isPortDown: false };
      });
  });
}

function countShared({ ranges }: ShardPlan, slots: SlotRanges): number {
  return countSlots(intersectRanges(ranges, slots));
}
