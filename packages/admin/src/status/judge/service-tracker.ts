import type { ReportedProblem, ServiceFailure } from '@undermoon/broker-api/client';
import { type ClusterName, getAddressHost, type NodeAddress } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import type { ProblemCode } from '../problem-codes.ts';
import {
  isRunning,
  judgeShards,
  type ClusterService,
  type PortProbe,
  type Service,
  type ServiceMember,
  type Symptom,
} from './service.ts';

/** A failure counts once it has lasted this long. Shorter ones are switchovers, or stalls of a busy machine. */
export const CONFIRM_MS = 3000;
/** The `seenBy` of a broker's probes. */
export const BROKER_VANTAGE = 'the broker';
/** The `seenBy` of the probes of a command. */
export const LOCAL_VANTAGE = 'this machine';

/** How long a proxy repeats the result of a probe. */
const PROBE_CACHE_MS = 500;
/** How a command repeats its probes while a failure is unconfirmed. The limit is for failures that keep changing. */
export const RETRIES = { delayMs: 750, roundsMax: 8 } as const;

const LOOPBACK = /^(?:localhost$|127\.|\[?::1\]?$)/;

/** The ports of one proxy. */
export interface ProbeTarget {
  readonly proxy: NodeAddress;
  readonly ports: readonly Pick<PortProbe, 'port' | 'address'>[];
}

/** A symptom, who saw it, and when that observation began. */
interface Sighting extends Symptom {
  readonly seenBy: string;
  readonly at: number;
  readonly since?: number;
  /** How long it must last to count, if other evidence rules out a switchover and a stall. Default: `CONFIRM_MS`. */
  readonly confirmMs?: number;
}

/** Remembers the probes of one vantage point, and which failures have lasted. It does no I/O, and takes times in Unix milliseconds. */
export class ServiceTracker {
  readonly #vantage: string;
  readonly #isOutageKnown: boolean;
  #probes = new Map<string, { readonly at: number; readonly ports: readonly PortProbe[] }>();
  /** The kinds of port that have ever replied. A kind that never has may be closed to this machine on purpose. */
  readonly #reached = new Set<PortProbe['port']>();
  #firstSeen = new Map<string, number>();
  #broker: { readonly at: number; readonly problems: readonly ReportedProblem[] } | null = null;
  #members: readonly ServiceMember[] = [];
  #suspects = new Set<NodeAddress>();
  /** The last evaluation has seen a failure that is too recent to count. */
  isPending = false;
  /** No cluster port had ever replied at the last evaluation. See `Service.blindness`. */
  isBlind = false;

  /** @param isOutageKnown Other evidence rules out a switchover or a stall, so every failure counts at once. */
  constructor(vantage: string, isOutageKnown = false) {
    this.#vantage = vantage;
    this.#isOutageKnown = isOutageKnown;
  }

  /** Lists the proxies of the last evaluation whose probe is older than `maxAgeMs`, or that take part in a failure. */
  listDue(
    time: number,
    maxAgeMs: number,
    isSuspect: (proxy: NodeAddress) => boolean = () => false,
  ): ProbeTarget[] {
    const getTime = ({ address }: ServiceMember): number => this.#probes.get(address)?.at ?? 0;
    return this.#members
      .filter(
        (proxy) =>
          time - getTime(proxy) >= maxAgeMs ||
          this.#suspects.has(proxy.address) ||
          isSuspect(proxy.address),
      )
      .toSorted((a, b) => getTime(a) - getTime(b))
      .map(toProbeTarget);
  }

  /** Records the results of probes that began at `at`. */
  record(proxy: NodeAddress, at: number, ports: readonly PortProbe[]): void {
    // A prober without file descriptors learns nothing about the port.
    const sent = ports.filter(({ error }) => !/^\w+ E[MN]FILE\b/.test(error ?? ''));
    this.#probes.set(proxy, { at, ports: sent });
    for (const { port, error } of ports)
      if (error === null || error.includes('max number of')) this.#reached.add(port);
  }

  /** Checks a proxy's replica port. Returns `null` unless it was probed while the proxy's cluster port was usable. */
  isReplicaPortUp(proxy: NodeAddress): boolean | null {
    // The broker does not need the replica ports, so they may be closed to it on purpose.
    if (this.#vantage === BROKER_VANTAGE && !this.#reached.has('replica')) return null;
    const ports = this.#probes.get(proxy)?.ports ?? [];
    const replica = ports.find(({ port }) => port === 'replica');
    return replica !== undefined && ports[0]?.error === null ? replica.error === null : null;
  }

  /** Records the problems of the broker's monitor as a second vantage point, or `null` if it has none. */
  recordBroker(at: number, problems: readonly ReportedProblem[] | null): void {
    this.#broker = problems && { at, problems };
  }

  /**
   * Judges the shards of these proxies by the recorded probes. A standby is left out, because it is not meant to serve.
   * @param findClientErrors Returns the failures that the clients of a cluster's proxies have had.
   */
  evaluate<Member extends ServiceMember>(
    proxies: readonly Member[],
    time: number,
    findClientErrors?: (members: readonly Member[], known: readonly Symptom[]) => Symptom[],
  ): Service {
    const members = proxies.filter(({ cluster, isStandby }) => cluster !== null && !isStandby);
    this.#members = members;
    this.#probes = new Map(
      members.flatMap(({ address }) => {
        const probes = this.#probes.get(address);
        return probes === undefined ? [] : [[address, probes] as const];
      }),
    );
    const blindness = this.#findBlindness();
    this.isBlind = blindness !== undefined;
    const before = this.#firstSeen;
    this.#firstSeen = new Map();
    this.#suspects = new Set();
    this.isPending = false;
    const clusters = [...groupBy(members, ({ cluster }) => cluster)].flatMap(([cluster, own]) => {
      if (cluster === null) return [];
      const { served, sightings } = this.#judge(cluster, own, blindness?.usesBroker === true);
      for (const symptom of findClientErrors?.(own, sightings) ?? [])
        sightings.push({ ...symptom, seenBy: 'clients', at: time });
      return this.#confirm({ cluster, served, sightings }, before, time);
    });
    return { clusters, ...(blindness && { blindness }) };
  }

  #judge(cluster: ClusterName, members: readonly ServiceMember[], usesBroker: boolean) {
    const { served, symptoms } = judgeShards(members, (proxy) =>
      (this.#probes.get(proxy.address)?.ports ?? []).filter(
        ({ port }) => this.#reached.has(port) || !isRunning(proxy),
      ),
    );
    const owners = new Map(
      members.flatMap((proxy) =>
        toProbeTarget(proxy).ports.map(({ address }): [string, ServiceMember] => [address, proxy]),
      ),
    );
    const sightings = symptoms.map((symptom): Sighting => {
      const owner = owners.get(symptom.address);
      const at = this.#probes.get(owner?.address ?? '')?.at ?? 0;
      const isCertain = owner !== undefined && !isRunning(owner) && /REFUSED/.test(symptom.error);
      return { ...symptom, seenBy: this.#vantage, at, ...(isCertain && { confirmMs: 0 }) };
    });
    const indexes = new Map(sightings.map((each, index) => [getKey(cluster, each), index]));
    const { at = 0, problems = [] } = this.#broker ?? {};
    for (const failure of problems.flatMap(
      (each) => (each.cluster === cluster && each.failures) || [],
    )) {
      const index = indexes.get(getKey(cluster, failure)) ?? -1;
      const own = sightings[index];
      // Our probe may have got the cached result of the broker's, which would confirm an outage that has just ended.
      const confirmMs = own?.isPortDown ? 0 : PROBE_CACHE_MS;
      if (own !== undefined) sightings[index] = { ...own, since: failure.since, confirmMs };
      // Only the broker has seen it. A port can be closed to the broker alone, but our newer probe disproves any other failure.
      else if (usesBroker || failure.isPortDown) sightings.push({ ...failure, at });
    }
    const failing = new Set(
      sightings.flatMap(({ shard, port }) => (port === 'cluster' ? shard : [])),
    );
    const addresses = new Set(sightings.map(({ address }) => owners.get(address)));
    for (const proxy of members) {
      if (addresses.has(proxy) || proxy.nodes.some(({ shard }) => failing.has(shard ?? -1)))
        this.#suspects.add(proxy.address);
    }
    const all = members.flatMap(({ nodes }) => nodes.flatMap(({ shard }) => shard ?? []));
    return {
      served: usesBroker ? [...new Set(all)].filter((id) => !failing.has(id)) : served,
      sightings,
    };
  }

  #confirm(
    found: Pick<ClusterService, 'cluster' | 'served'> & { readonly sightings: readonly Sighting[] },
    before: ReadonlyMap<string, number>,
    time: number,
  ): ClusterService {
    const { cluster, served, sightings } = found;
    const unconfirmed: Omit<ServiceFailure, 'since'>[] = [];
    const failures = sightings.flatMap(
      ({ at, confirmMs = CONFIRM_MS, ...sighting }): ServiceFailure[] => {
        const key = getKey(cluster, sighting);
        // A failure starts at the evaluation that first finds it. Its probe is older, and may predate a change of roles.
        const firstSeen = before.get(key) ?? time;
        this.#firstSeen.set(key, firstSeen);
        if (at - firstSeen >= confirmMs || confirmMs === 0 || this.#isOutageKnown)
          return [{ ...sighting, since: sighting.since ?? firstSeen }];
        this.isPending = true;
        unconfirmed.push(sighting);
        return [];
      },
    );
    return { cluster, served, failures, unconfirmed };
  }

  #findBlindness(): Service['blindness'] {
    if (this.#reached.has('cluster')) return undefined;
    const [error] = this.#members
      .filter(isRunning)
      .flatMap(({ address }) => this.#probes.get(address)?.ports[0]?.error ?? []);
    if (error === undefined) return undefined;
    const code: ProblemCode = 'CLIENT_PORTS_UNREACHABLE';
    const usesBroker = this.#broker?.problems.every((each) => each.code !== code) ?? false;
    return { vantage: this.#vantage, error, usesBroker };
  }
}

function getKey(cluster: string, { shard, port, address }: Symptom): string {
  return `${cluster} ${shard} ${port} ${address}`;
}

/** Lists a proxy's ports for clients, without those that are on the loopback address of another machine. */
export function toProbeTarget({
  address: proxy,
  replicaAddress,
  report,
}: Pick<ServiceMember, 'address' | 'replicaAddress' | 'report'>): ProbeTarget {
  const isLoopback = (address: NodeAddress): boolean => LOOPBACK.test(getAddressHost(address));
  const addresses = [
    ['cluster', proxy],
    ['standalone', report?.standaloneAddress],
    ['replica', replicaAddress],
  ] as const;
  const ports = addresses.flatMap(([port, address]) =>
    address && (isLoopback(proxy) || !isLoopback(address)) ? { port, address } : [],
  );
  return { proxy, ports };
}
