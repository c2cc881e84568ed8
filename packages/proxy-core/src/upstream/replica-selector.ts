import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import { Poller } from './poller.ts';
import { describeFailure, UpstreamClients } from './server-identity.ts';
import type { SourceContext, Topology, TopologySource } from './topology-source.ts';

const POLL = { intervalMs: 1000 };
/** A server's distance is the shortest of this many round trips, which leaves out queueing delays. */
const ROUND_TRIPS_KEPT = 5;
/** `nearest` switches only to a server that is closer by both margins, so that jitter does not move the reads. */
const CLOSER_RATIO = 0.8;
const CLOSER_MS = 0.2;

interface Sample {
  /** The last known replication ID. A replica has that of its master. */
  readonly replicationId: string | undefined;
  /** True for a replica that has loaded its data and is connected to its master. */
  readonly isInSync: boolean;
  /** Empty if the last query failed. */
  readonly roundTripsMs: readonly number[];
}

/** Narrows the replicas that another source reports to those that should serve reads, by `upstreamReadFrom`. */
export class ReplicaSelector implements TopologySource {
  readonly #context: SourceContext;
  readonly #source: TopologySource;
  readonly #clients: UpstreamClients;
  readonly #poller: Poller;
  #reported: Topology = { kind: 'servers', masters: [] };
  #samples = new Map<NodeAddress, Sample>();
  #selected = new Set<NodeAddress>();
  #onTopology: (topology: Topology) => void = () => undefined;

  constructor(context: SourceContext, source: TopologySource) {
    const { clock, backendConnectTimeoutMs } = context.options;
    this.#context = context;
    this.#source = source;
    this.#clients = new UpstreamClients(context, { commandTimeoutMs: backendConnectTimeoutMs });
    this.#poller = new Poller(clock, POLL, () => this.#check());
  }

  async start(onTopology: (topology: Topology) => void): Promise<void> {
    await this.#source.start((topology) => {
      this.#reported = topology;
      this.#publish();
    });
    this.#onTopology = onTopology;
    if (!this.#poller.isStopped) await this.#check();
    this.#poller.start();
  }

  refresh(): void {
    this.#source.refresh();
  }

  stop(): void {
    this.#source.stop();
    this.#poller.stop();
    this.#clients.retain([]);
  }

  async #check(): Promise<void> {
    const all = this.#reported.masters.flatMap(({ address, replicas = [] }) => [
      address,
      ...replicas,
    ]);
    this.#clients.retain(all);
    const samples = all.map(async (address) => [address, await this.#sample(address)] as const);
    this.#samples = new Map(await Promise.all(samples));
    this.#publish();
  }

  async #sample(address: NodeAddress): Promise<Sample> {
    const { clock, logger } = this.#context.options;
    const before = this.#samples.get(address);
    const startMs = clock.monotonicMs();
    const reply = await this.#clients.get(address).call(['INFO', 'replication']);
    if (!reply.ok) {
      if (before?.roundTripsMs.length !== 0 && !this.#poller.isStopped) {
        logger.warn(
          { address, problem: describeFailure(reply) },
          'cannot check upstream replication',
        );
      }
      return { replicationId: before?.replicationId, isInSync: false, roundTripsMs: [] };
    }
    const roundTripsMs = [...(before?.roundTripsMs ?? []), clock.monotonicMs() - startMs];
    const info = parseInfo(getReplyText(reply.value) ?? '');
    return {
      replicationId: info.get('master_replid'),
      isInSync: info.get('master_link_status') === 'up',
      roundTripsMs: roundTripsMs.slice(-ROUND_TRIPS_KEPT),
    };
  }

  #publish(): void {
    const masters = this.#reported.masters.map((master) => ({
      ...master,
      replicas: this.#select(master.address, master.replicas ?? []),
    }));
    this.#selected = new Set(masters.flatMap(({ replicas }) => replicas));
    this.#onTopology({ ...this.#reported, masters });
  }

  #select(master: NodeAddress, replicas: readonly NodeAddress[]): readonly NodeAddress[] {
    const usable = replicas.toSorted().filter((address) => {
      const { isInSync = false, replicationId } = this.#samples.get(address) ?? {};
      return isInSync && replicationId === this.#samples.get(master)?.replicationId;
    });
    if (this.#context.options.upstreamReadFrom !== 'nearest') return usable;
    const getDistanceMs = (address: NodeAddress): number =>
      Math.min(...(this.#samples.get(address)?.roundTripsMs ?? []));
    let nearest = usable.find((address) => this.#selected.has(address)) ?? master;
    for (const other of [master, ...usable]) {
      if (getDistanceMs(other) < getDistanceMs(nearest) * CLOSER_RATIO - CLOSER_MS) nearest = other;
    }
    return nearest === master ? [] : [nearest];
  }
}
