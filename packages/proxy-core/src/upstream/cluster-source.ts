// A view is one node's reply to CLUSTER NODES, and may be stale. A claim is what a master says about its own slots.
// Seeds are the nodes in the `upstream` option.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { applyView, type Claims, hasSlots, listContested } from './cluster-owners.ts';
import { type ClusterNode, type UpstreamCluster, parseClusterView } from './cluster-view.ts';
import { createUnavailableError, describeFailure, UpstreamClients } from './server-identity.ts';
import {
  readsFromReplicas,
  type SourceContext,
  type Topology,
  type TopologySource,
} from './topology-source.ts';
import { Poller } from './poller.ts';

const POLL = { intervalMs: 1000, debounceMs: 50 };
/** Unreachable nodes get their turn again after at most this many checks. */
const RETRY_AFTER_CHECKS = 30;
const NO_SLOTS =
  'no slots are assigned. Create the cluster first, for example with redis-cli --cluster create.';

/** Follows the topology of a Redis Cluster. Each check starts at another node. */
export class ClusterSource implements TopologySource {
  readonly #context: SourceContext;
  /** One connection per node. `retain` closes all but the listed ones. */
  readonly #clients: UpstreamClients;
  readonly #poller: Poller;
  /** The nodes whose last query failed. They are queried last. */
  readonly #unreachable = new Set<NodeAddress>();
  /** Masters that lost their slots while unreachable. They are left out, so that no client keeps waiting for them. */
  readonly #replaced = new Set<NodeAddress>();
  /** The masters and their slots as confirmed so far. See `cluster-owners.ts`. */
  #masters: readonly ClusterNode[] = [];
  /** The last view that was used. Its nodes take the place of seeds that have left the cluster. */
  #view: UpstreamCluster = [];
  #onTopology: (topology: Topology) => void = () => undefined;
  /** The number of checks so far, which rotates the node that is asked first. */
  #turn = 0;
  /** True if the last check failed, so that an outage is logged only once. */
  #isFailing = false;

  constructor(context: SourceContext) {
    this.#context = context;
    // A frozen node must not delay the news of its own failover for long.
    const commandTimeoutMs = context.options.backendConnectTimeoutMs;
    this.#clients = new UpstreamClients(context, { commandTimeoutMs });
    this.#poller = new Poller(context.options.clock, POLL, () => this.#poll());
  }

  async start(onTopology: (topology: Topology) => void): Promise<void> {
    this.#onTopology = onTopology;
    const problems = await this.#check();
    if (problems !== null) throw createUnavailableError(problems);
    this.#poller.start();
  }

  refresh(): void {
    this.#poller.request();
  }

  stop(): void {
    this.#poller.stop();
    this.#clients.retain([]);
  }

  async #poll(): Promise<void> {
    const problems = await this.#check();
    if (problems !== null && !this.#isFailing && !this.#poller.isStopped) {
      const fields = { problems: problems.slice(0, 3) };
      this.#context.options.logger.warn(fields, 'cannot refresh the Redis Cluster topology');
    }
    this.#isFailing = problems !== null;
  }

  /** Updates the topology. Returns one problem per node if none of them has a usable view, or else `null`. */
  async #check(): Promise<readonly string[] | null> {
    const { seeds, usesTls } = this.#context.upstream;
    const knownIds = new Set([...this.#view, ...this.#masters].map(({ id }) => id));
    const problems: string[] = [];
    // A seed's view of an unknown cluster. It is used only if no node reports the known one.
    let replacement: UpstreamCluster | null = null;
    for (const address of this.#listCandidates()) {
      const view = await this.#fetchView(address);
      const owners = typeof view === 'string' ? [] : view.filter(hasSlots);
      if (typeof view === 'string' || owners.length === 0) {
        const problem = typeof view === 'string' ? view : NO_SLOTS;
        problems.push(`${usesTls ? 'rediss' : 'redis'}://${address}: ${problem}`);
      } else if (knownIds.size === 0 || owners.some(({ id }) => knownIds.has(id))) {
        // This is the first view, or it shares a master with the known cluster.
        this.#use(view, applyView(this.#masters, view, await this.#fetchClaims(view)));
        return null;
      } else if (seeds.some((seed) => seed.address === address)) replacement ??= view;
    }
    // An address may have been reused by another cluster, so that is believed only of a seed, as after a restart.
    if (replacement === null) return problems;
    this.#use(replacement, applyView([], replacement, new Map()));
    return null;
  }

  /** Lists the nodes in the order in which to ask them: the working ones in rotation, then the seeds and the rest. */
  #listCandidates(): readonly NodeAddress[] {
    const known = [...this.#view, ...this.#masters];
    const working = this.#view
      .filter(({ address, isFailing }) => !isFailing && !this.#unreachable.has(address))
      .map(({ address }) => address);
    const first = this.#turn++ % Math.max(1, working.length);
    const others = [...this.#context.upstream.seeds, ...known].map(({ address }) => address);
    return [...new Set([...working.slice(first), ...working.slice(0, first), ...others])];
  }

  /** Queries the masters whose slots `view` would change, except those that it flags as failing. */
  async #fetchClaims(view: UpstreamCluster): Promise<Claims> {
    const claims = new Map<NodeAddress, ClusterNode>();
    const contested = this.#masters.length === 0 ? [] : listContested(this.#masters, view);
    const queries = contested.map(async (address) => {
      const node = view.find((each) => each.address === address);
      if (node?.isFailing === true) return;
      const own = node?.isSelf === true ? view : await this.#fetchView(address);
      const self = typeof own === 'string' ? undefined : own.find(({ isSelf }) => isSelf);
      if (self !== undefined) claims.set(address, self);
    });
    await Promise.all(queries);
    return claims;
  }

  /** Returns a node's view, or why it could not be fetched. */
  async #fetchView(address: NodeAddress): Promise<UpstreamCluster | string> {
    if (this.#poller.isStopped) return 'the proxy was closed';
    const client = this.#clients.get(address);
    const [nodes, slots] = await Promise.all([
      client.call(['CLUSTER', 'NODES']),
      client.call(['CLUSTER', 'SLOTS']),
    ]);
    // The node counts as unreachable unless both commands have succeeded.
    this.#unreachable.add(address);
    if (!nodes.ok) return describeFailure(nodes);
    if (!slots.ok) return describeFailure(slots);
    this.#unreachable.delete(address);
    this.#replaced.delete(address);
    return parseClusterView(getReplyText(nodes.value) ?? '', slots.value, address);
  }

  /** Stores the result of a check, and publishes the topology. */
  #use(view: UpstreamCluster, masters: readonly ClusterNode[]): void {
    if (this.#poller.isStopped) return;
    // Update `#replaced`: add the unreachable former owners, then keep only those that are now masters without slots.
    for (const { address } of this.#masters.filter(hasSlots)) {
      if (this.#unreachable.has(address)) this.#replaced.add(address);
    }
    for (const address of this.#replaced) {
      const isIdle = masters.some((master) => master.address === address && !hasSlots(master));
      if (!isIdle) this.#replaced.delete(address);
    }
    const listed = masters.filter(({ address }) => !this.#replaced.has(address));
    this.#view = view;
    this.#masters = masters;
    if (this.#turn % RETRY_AFTER_CHECKS === 0) this.#unreachable.clear();
    this.#clients.retain([...view, ...masters].map(({ address }) => address));
    const usesReplicas = readsFromReplicas(this.#context.options);
    const working = usesReplicas ? view.filter(({ isFailing }) => !isFailing) : [];
    this.#onTopology({
      kind: 'cluster',
      masters: listed.map(({ id, address, slots }) => ({
        address,
        slots,
        replicas: working.filter(({ masterId }) => masterId === id).map((node) => node.address),
      })),
    });
  }
}
