import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import { Poller } from './poller.ts';
import {
  findFreshestReplicas,
  LAG_MAX_MS,
  type MasterState,
  parseReplicationState,
} from './read-ranking.ts';
import { describeFailure, UpstreamClients } from './server-identity.ts';
import type { SourceContext, Topology, TopologySource } from './topology-source.ts';

const POLL = { intervalMs: 1000, debounceMs: 100 };
/** A server's distance is the shortest of this many round trips, which leaves out queueing delays. */
const ROUND_TRIPS_KEPT = 5;
/** `nearest` switches only to a server that is closer by both margins, so that jitter does not move the reads. */
const CLOSER_RATIO = 0.8;
const CLOSER_MS = 0.2;

/** The replies to PING of a server that rejects reads. */
const NOT_SERVING = /^(?:LOADING|MASTERDOWN|BUSY) /;

/** One server's state at its last check. `earlierOffset` is its replication offset of `LAG_MAX_MS` ago. */
interface Sample extends MasterState {
  /** The offsets that are newer than `earlierOffset`, oldest first, with monotonic times. */
  readonly recentOffsets: readonly { readonly atMs: number; readonly offset: number }[];
  /** The durations of the latest checks, oldest first. Empty if the server is not serving. */
  readonly roundTripsMs: readonly number[];
}

const NOT_SAMPLED: Sample = {
  isServing: false,
  isConnected: false,
  replicationIds: [],
  offset: 0,
  earlierOffset: 0,
  recentOffsets: [],
  roundTripsMs: [],
};

/** Narrows the replicas that another source reports to those that should serve reads, by `upstreamReadFrom`. */
export class ReplicaSelector implements TopologySource {
  readonly #context: SourceContext;
  readonly #source: TopologySource;
  /** One connection per server. `retain` closes all but the listed ones. */
  readonly #clients: UpstreamClients;
  readonly #poller: Poller;
  /** The latest topology of the wrapped source, with all replicas. */
  #reported: Topology = { kind: 'servers', masters: [] };
  /** The result of the last check of each master and replica. */
  #samples = new Map<NodeAddress, Sample>();
  /** The replicas that were published last. `nearest` stays with them unless another server is clearly closer. */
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
    // Set only now, so that the caller gets no topology while the wrapped source is still starting.
    this.#onTopology = onTopology;
    if (!this.#poller.isStopped) await this.#check();
    this.#poller.start();
  }

  refresh(): void {
    this.#source.refresh();
    this.#poller.request();
  }

  stop(): void {
    this.#source.stop();
    this.#poller.stop();
    this.#clients.retain([]);
  }

  async #check(): Promise<void> {
    const { masters } = this.#reported;
    const all = masters.flatMap(({ address, replicas = [] }) => [address, ...replicas]);
    this.#clients.retain(all);
    const samples = new Map<NodeAddress, Sample>();
    const sample = async (address: NodeAddress): Promise<void> =>
      void samples.set(address, await this.#sample(address));
    const shards = masters.map(async ({ address, replicas = [] }) => {
      // In this order, a replica that has lost its master is never compared with a sample from before the failure.
      await Promise.all(replicas.map(sample));
      if (!this.#poller.isStopped) await sample(address);
    });
    await Promise.all(shards);
    this.#samples = samples;
    this.#publish();
  }

  async #sample(address: NodeAddress): Promise<Sample> {
    const { clock, logger } = this.#context.options;
    const before = this.#samples.get(address);
    const client = this.#clients.get(address);
    const startMs = clock.monotonicMs();
    const [ping, info] = await Promise.all([
      client.call(['PING']),
      client.call(['INFO', 'replication']),
    ]);
    // INFO succeeds even on a server that rejects reads, so only PING reveals that state.
    const reply = !ping.ok && NOT_SERVING.test(ping.message) ? ping : info;
    if (!reply.ok) {
      if (before?.isServing !== false && !this.#poller.isStopped) {
        logger.warn(
          { address, problem: describeFailure(reply) },
          'cannot check upstream replication',
        );
      }
      return { ...(before ?? NOT_SAMPLED), isServing: false, roundTripsMs: [] };
    }
    const atMs = clock.monotonicMs();
    const state = parseReplicationState(parseInfo(getReplyText(reply.value) ?? ''));
    // Offsets are comparable only within one replication ID.
    const known = before?.replicationIds[0] === state.replicationIds[0] ? before : undefined;
    const offsets = [...(known?.recentOffsets ?? []), { atMs, offset: state.offset }];
    const earlier = offsets.findLast((each) => atMs - each.atMs >= LAG_MAX_MS);
    return {
      ...state,
      earlierOffset: earlier?.offset ?? known?.earlierOffset ?? 0,
      recentOffsets: offsets.filter((each) => atMs - each.atMs < LAG_MAX_MS),
      roundTripsMs: [...(before?.roundTripsMs ?? []), atMs - startMs].slice(-ROUND_TRIPS_KEPT),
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

  /** Returns the replicas that serve a shard's reads. An empty list means that the master does. */
  #select(master: NodeAddress, replicas: readonly NodeAddress[]): readonly NodeAddress[] {
    const usable = findFreshestReplicas(
      this.#samples.get(master),
      new Map(replicas.toSorted().map((each) => [each, this.#samples.get(each) ?? NOT_SAMPLED])),
    );
    if (this.#context.options.upstreamReadFrom !== 'nearest') return usable;
    // Infinite for a server without measured round trips.
    const getDistanceMs = (address: NodeAddress): number =>
      Math.min(...(this.#samples.get(address)?.roundTripsMs ?? []));
    let nearest = usable.find((address) => this.#selected.has(address)) ?? master;
    for (const other of [master, ...usable]) {
      if (getDistanceMs(other) < getDistanceMs(nearest) * CLOSER_RATIO - CLOSER_MS) nearest = other;
    }
    return nearest === master ? [] : [nearest];
  }
}
