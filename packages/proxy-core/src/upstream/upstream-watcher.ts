import type { CancelTimer } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { UpstreamSeed } from '../options/upstream-option.ts';
import { ClusterSource } from './cluster-source.ts';
import { PermissionCheck } from './permission-check.ts';
import {
  countDatabases,
  createUnavailableError,
  describeFailure,
  fetchIdentity,
  selectDatabase,
  UpstreamClients,
} from './server-identity.ts';
import { SentinelSource } from './sentinel-source.ts';
import { createShardSource } from './shard-source.ts';
import {
  readsFromReplicas,
  type SourceContext,
  type Topology,
  type TopologySource,
} from './topology-source.ts';
import { ReplicaSelector } from './replica-selector.ts';

const HEALTH_INTERVAL_MS = 500;
/** The topology until the source has reported one. */
const UNKNOWN: Topology = { kind: 'servers', masters: [] };

/**
 * The mode of the server behind a configured URL (a seed), or why it cannot be used. `isRejected` means that the server
 * is up, but has refused the login or the database.
 */
type SeedStatus =
  | { readonly url: string; readonly mode: string }
  | { readonly problem: string; readonly isRejected: boolean };

/** Finds out what kind of upstream the URLs lead to, and keeps its latest topology. */
export class UpstreamWatcher {
  topology: Topology = UNKNOWN;
  onChange: () => void = () => undefined;
  readonly #context: SourceContext;
  /** The connections for startup queries and health checks. `retain` closes all but the listed ones. */
  readonly #clients: UpstreamClients;
  readonly #permissions: PermissionCheck;
  /** Follows the topology. `null` until `start` has found out the kind of upstream. */
  #source: TopologySource | null = null;
  #isHealthy = true;
  #isStopped = false;
  #cancelHealthCheck: CancelTimer | null = null;

  constructor(context: SourceContext) {
    this.#context = context;
    this.#clients = new UpstreamClients(context);
    this.#permissions = new PermissionCheck(context, () => this.topology);
  }

  get context(): SourceContext {
    return this.#context;
  }

  /** `server`, `shards`, `cluster` or `sentinel`. */
  get kind(): string {
    if (this.#context.upstream.kind === 'sentinel') return 'sentinel';
    if (this.topology.kind === 'cluster') return 'cluster';
    return this.topology.masters.length === 1 ? 'server' : 'shards';
  }

  /**
   * True if a master replied to the last health check. One is enough: otherwise a failed shard would take every
   * proxy out of its load balancer.
   */
  get isHealthy(): boolean {
    return this.#isHealthy;
  }

  /**
   * Resolves once the topology is known.
   * @throws ProxyError UPSTREAM_UNAVAILABLE, INVALID_OPTION, or CLOSED after `stop`.
   */
  async start(): Promise<void> {
    try {
      let source = await this.#chooseSource();
      const listsReplicas = source instanceof ClusterSource || source instanceof SentinelSource;
      if (listsReplicas && readsFromReplicas(this.#context.options))
        source = new ReplicaSelector(this.#context, source);
      this.#source = source;
      if (!this.#isStopped) await source.start((topology) => this.#onTopology(topology));
      if (!this.#isStopped) await this.#permissions.start();
    } catch (error) {
      if (!this.#isStopped) throw error;
    }
    if (this.#isStopped) throw new ProxyError('CLOSED', 'the proxy was closed during startup');
  }

  /**
   * Returns how many databases the proxy serves (`databases`), and how many the upstream has (`redisDatabases`,
   * infinite if unknown), according to the first master that tells.
   */
  async findDatabases(
    options: ProxyOptions,
  ): Promise<Pick<ProxyOptions, 'databases' | 'redisDatabases'>> {
    // Clients take the proxy for a standalone server, so they may expect any number of databases.
    if (this.topology.kind === 'cluster') return { databases: 1, redisDatabases: Infinity };
    const counts = this.topology.masters.map(async ({ address }) => {
      const count = await countDatabases(this.#clients.get(address));
      if (count === null) throw new Error('the number of databases is unknown');
      return count;
    });
    const count = await Promise.any(counts).catch(() => Infinity);
    this.#clients.retain([]);
    // `servesAllDatabases` means that neither a setting nor the URL limits them.
    const isAll = options.servesAllDatabases && count !== Infinity;
    return { databases: isAll ? count : options.databases, redisDatabases: count };
  }

  /** Keeps `isHealthy` up to date. */
  startHealthChecks(): void {
    void this.#checkHealth();
  }

  /** Checks the topology soon. `demoted` is the address of a master that has turned out to be a replica. */
  refresh(demoted?: string): void {
    this.#source?.refresh(demoted);
  }

  stop(): void {
    this.#isStopped = true;
    this.#source?.stop();
    this.#permissions.stop();
    this.#cancelHealthCheck?.();
    this.#clients.retain([]);
  }

  #onTopology(topology: Topology): void {
    if (this.#isStopped || JSON.stringify(topology) === JSON.stringify(this.topology)) return;
    const [before, after] = [describeMasters(this.topology), describeMasters(topology)];
    const from = before.filter((line) => !after.includes(line));
    const to = after.filter((line) => !before.includes(line));
    if (this.topology !== UNKNOWN && from.length + to.length > 0) {
      this.#context.options.logger.info({ from, to }, 'upstream topology changed');
    }
    this.topology = topology;
    this.onChange();
  }

  /** Picks the source for the kind of upstream, and checks that all reachable servers are of that kind. */
  async #chooseSource(): Promise<TopologySource> {
    const { upstream, options } = this.#context;
    if (upstream.kind === 'sentinel') return new SentinelSource(this.#context, upstream.name);
    const statuses = await Promise.all(upstream.seeds.map((seed) => this.#inspect(seed)));
    this.#clients.retain([]);
    const failed = statuses.filter((status) => 'problem' in status);
    const found = statuses.filter((status) => 'mode' in status);
    // A server that is down may come back, but a wrong login or database is a configuration error.
    if (found[0] === undefined || failed.some(({ isRejected }) => isRejected)) {
      throw createUnavailableError(failed.map(({ problem }) => problem));
    }
    // 'detect' means that the option was only a list of URLs, so the first reachable server decides.
    const isCluster =
      upstream.kind === 'detect' ? found[0].mode === 'cluster' : upstream.kind === 'cluster';
    const other = found.find(({ mode }) => mode !== (isCluster ? 'cluster' : 'standalone'));
    if (other !== undefined) {
      throw createUnavailableError([`${other.url}: ${describeWrongMode(other.mode)}`]);
    }
    for (const { problem } of failed) options.logger.warn({ problem }, 'upstream is unreachable');
    if (isCluster) return new ClusterSource(this.#context);
    if (options.upstreamReadFrom === 'master') return createShardSource(this.#context);
    const text =
      'upstreamReadFrom: only Sentinel and Redis Cluster list their replicas. Use "master" with this upstream.';
    throw new ProxyError('INVALID_OPTION', text);
  }

  async #inspect({ address, url }: UpstreamSeed): Promise<SeedStatus> {
    const { database } = this.#context.upstream;
    const client = this.#clients.get(address);
    const identity = await fetchIdentity(client);
    if (!identity.ok) {
      const isRejected = identity.code === 'AUTH_REFUSED' || identity.message.startsWith('NOAUTH');
      return { problem: `${url}: ${describeFailure(identity)}`, isRejected };
    }
    const selected = await selectDatabase(client, database);
    if (selected.ok) return { url, mode: identity.value.mode };
    const problem = `${url}/${database}: ${describeFailure(selected)} Check the database in the URL.`;
    return { problem, isRejected: selected.code === 'ERROR_REPLY' };
  }

  async #checkHealth(): Promise<void> {
    const addresses = this.topology.masters.map(({ address }) => address);
    this.#clients.retain(addresses);
    const pings = addresses.map(async (address) => {
      const reply = await this.#clients.get(address).call(['PING']);
      if (!reply.ok) throw new Error(reply.message);
    });
    this.#isHealthy = await Promise.any(pings).then(
      () => true,
      () => false,
    );
    if (this.#isStopped) return;
    const { clock } = this.#context.options;
    this.#cancelHealthCheck = clock.after(HEALTH_INTERVAL_MS, () => void this.#checkHealth());
  }
}

/** Describes each master in one line, for the log. */
function describeMasters({ masters }: Topology): readonly string[] {
  return masters.map(({ address, slots, replicas = [] }) => {
    const count = slots.reduce((sum, [start, end]) => sum + end - start + 1, 0);
    const reads = replicas.length === 0 ? '' : `, reads from ${replicas.join(' ')}`;
    return `${address} (${count} slots${reads})`;
  });
}

function describeWrongMode(mode: string): string {
  if (mode === 'sentinel') {
    return 'it is a Sentinel. Name the master with upstream_sentinel_name, or upstream: { sentinel, name }.';
  }
  return mode === 'cluster'
    ? 'it is a Redis Cluster node, so it cannot be a shard. List only nodes of one cluster, as upstream: { cluster }.'
    : 'it has cluster mode disabled. List either nodes of one cluster or standalone servers.';
}
