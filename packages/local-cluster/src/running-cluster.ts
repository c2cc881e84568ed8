import {
  AdminError,
  ClusterMonitor,
  createClusterAccess,
  findBlocker,
  previewScaling,
  registerProxy,
  scaleCluster,
  type AdminOptions,
  type ClusterAccess,
  type Snapshot,
} from '@undermoon/admin';
import { addMissingHosts, withProbe, findSlotOwner } from '@undermoon/admin/internal';
import {
  BrokerClientError,
  createBrokerClient,
  type BrokerClient,
} from '@undermoon/broker-api/client';
import {
  getKeyPlacement,
  type ClusterName,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';

import { readLogTail } from './child.ts';
import type { CredentialFiles } from './credentials.ts';
import type { Deadline } from './deadline.ts';
import type { Engine } from './engine.ts';
import { LocalClusterError } from './errors.ts';
import { findFailoverProblems, findWitness, hasFreeServer, listReplicas } from './host-failure.ts';
import type { ClusterSeed, HostSelector, LocalCluster, WaitOptions } from './local-cluster.ts';
import type { LocalProcess, LocalProxy } from './local-process.ts';
import type { ClientOptions } from './logins.ts';
import { rejectUnknownOptions } from './options.ts';
import { createProgressTracker } from './progress.ts';
import { tryBroker, waitUntilReady } from './readiness.ts';
import { countHosts, resolveTarget, type ScaleTarget } from './shape.ts';

/** What the launcher provides to a `RunningCluster`. */
export interface ClusterResources extends Pick<
  LocalCluster,
  | 'host'
  | 'brokerUrl'
  | 'adminOptions'
  | 'clientOptions'
  | 'credentialFiles'
  | 'directory'
  | 'engine'
  | 'broker'
  | 'coordinators'
  | 'proxies'
> {
  readonly name: ClusterName;
  readonly serversPerProxy: number;
  /** Starts a wait, which is aborted when the processes are being stopped. */
  readonly createDeadline: (options: WaitOptions) => Deadline;
  /** Starts more proxies with their Redis servers, and appends them to `proxies`. */
  readonly startHosts: (count: number) => Promise<readonly LocalProxy[]>;
  /** Stops the processes and frees the directory and the ports. */
  readonly release: () => Promise<void>;
}

/** Default time limit of each method that takes `WaitOptions`. */
const DEFAULT_TIMEOUT_MS = 60_000;
/** Most checks query every process, and take CPU time from those that they wait for. */
const POLL_INTERVAL_MS = 100;
/** A poll queries every proxy and server. In a large cluster, it must leave CPU time for the change that it waits for. */
const POLL_MS_PER_SERVER = 15;

/** The implementation of `LocalCluster`. */
export class RunningCluster implements LocalCluster {
  readonly name: ClusterName;
  readonly host: string;
  readonly brokerUrl: string;
  readonly brokerClient: BrokerClient;
  readonly adminOptions: AdminOptions;
  readonly clientOptions: ClientOptions;
  readonly credentialFiles: CredentialFiles | null;
  readonly directory: string;
  readonly engine: Engine;
  readonly broker: LocalProcess;
  readonly coordinators: readonly LocalProcess[];
  readonly proxies: readonly LocalProxy[];
  readonly #resources: ClusterResources;
  readonly #access: ClusterAccess;
  readonly #monitor: ClusterMonitor;
  /** The members as last reported by the broker, longest-serving first, so that `url` rarely changes. */
  #members: readonly LocalProxy[] = [];
  #stopped: Promise<void> | undefined;

  constructor(resources: ClusterResources) {
    this.#resources = resources;
    this.name = resources.name;
    this.host = resources.host;
    this.brokerUrl = resources.brokerUrl;
    this.adminOptions = resources.adminOptions;
    this.clientOptions = resources.clientOptions;
    this.credentialFiles = resources.credentialFiles;
    this.directory = resources.directory;
    this.engine = resources.engine;
    this.broker = resources.broker;
    this.coordinators = resources.coordinators;
    this.proxies = resources.proxies;
    this.#access = createClusterAccess(this.adminOptions);
    const { token } = this.adminOptions;
    this.brokerClient = createBrokerClient({
      brokers: [this.brokerUrl],
      token,
      tls: this.#access.tls,
    });
    this.#monitor = new ClusterMonitor(this.brokerClient, this.#access);
  }

  get processes(): readonly LocalProcess[] {
    return [
      this.broker,
      ...this.coordinators,
      ...this.proxies,
      ...this.proxies.flatMap(({ redis }) => redis),
    ];
  }

  get seeds(): ClusterSeed[] {
    return this.#members.filter(isRunning).map(({ port }) => ({ host: this.host, port }));
  }

  get url(): string {
    const address = (this.#members.find(isRunning) ?? this.#members[0])?.standaloneAddress ?? null;
    if (address === null) {
      const message = 'the cluster has no URL: it was started with shards: 0';
      throw new LocalClusterError('INVALID_OPTION', message);
    }
    const { password, tls } = this.clientOptions;
    const login = password === undefined ? '' : `default:${encodeURIComponent(password)}@`;
    return `${tls === undefined ? 'redis' : 'rediss'}://${login}${address}`;
  }

  async getMembers(): Promise<readonly LocalProxy[]> {
    const nodes = await this.#fetchNodes();
    const members = this.proxies.filter((proxy) => nodes.some((node) => isOn(node, proxy)));
    const staying = this.#members.filter((proxy) => proxy.isRunning && members.includes(proxy));
    this.#members = [...new Set([...staying, ...members])];
    return members;
  }

  async snapshot(): Promise<Snapshot> {
    return (await this.#monitor.next({ skipProbes: true })).snapshot;
  }

  async waitUntilHealthy(options?: WaitOptions): Promise<void> {
    await this.waitForHealth(this.#createDeadline(options));
  }

  async killHost(host?: HostSelector, options?: WaitOptions): Promise<LocalProxy> {
    const deadline = this.#createDeadline(options);
    const proxy = await this.#selectHost(host);
    await this.#waitForReplicas(proxy, deadline);
    await Promise.all([proxy, ...proxy.redis].map((process) => process.kill()));
    await this.#poll(deadline, async () =>
      findFailoverProblems(await this.snapshot(), proxy.address, (address) => this.#isUp(address)),
    );
    return proxy;
  }

  async restartHost(host: number | LocalProxy, options?: WaitOptions): Promise<void> {
    const deadline = this.#createDeadline(options);
    const proxy = await this.#selectHost(host);
    await Promise.all([...proxy.redis, proxy].map((process) => process.start()));
    await this.#poll(deadline, async () => {
      const status = (await this.snapshot()).proxies.find(
        ({ address }) => address === proxy.address,
      );
      if (status?.isFailed === false && !status.isReported) return [];
      await this.#tryRegister(proxy);
      return [`proxy ${proxy.address} is marked as failed`];
    });
    // The cluster was deleted, or never created.
    if (this.#members.length === 0) return;
    await this.waitForHealth(deadline);
    // The broker rejects this until it has seen that the replicas have caught up.
    await this.#poll(deadline, () => this.brokerClient.balanceCluster(this.name).then(() => []));
    await this.waitForHealth(deadline);
  }

  async addHost(cluster?: string): Promise<LocalProxy> {
    return requireDefined((await this.#addHosts(1, cluster))[0]);
  }

  async scale(target: ScaleTarget, options?: WaitOptions): Promise<void> {
    const deadline = this.#createDeadline(options);
    rejectUnknownOptions(target, { shards: true, replicas: true });
    const shape = resolveTarget(target, await this.brokerClient.clusterInfo(this.name));
    const usable = (await this.snapshot()).proxies.filter(
      (proxy) =>
        this.#isUp(proxy.address) &&
        (proxy.cluster !== null || !(proxy.isFailed || proxy.isDrained)),
    );
    // Killed members are replaced first, so they count as missing.
    const needed = countHosts(shape, this.#resources.serversPerProxy);
    await this.#addHosts(Math.max(needed, (await this.getMembers()).length) - usable.length);
    await this.waitForHealth(deadline);
    // The count is a lower bound, because the broker does not move every server that is in the way.
    await addMissingHosts(
      needed,
      () => previewScaling({ ...this.adminOptions, cluster: this.name, ...shape }),
      () => this.addHost(),
    );
    await this.#migrate(shape, deadline);
    await this.waitForHealth(deadline);
  }

  /** Registers proxies with the broker, in order. This also clears their failure marks. */
  async register(
    proxies: readonly LocalProxy[],
    deadline: Deadline,
    owner?: string,
  ): Promise<void> {
    for (const proxy of proxies) {
      await waitUntilReady({ deadline, check: () => this.#tryRegister(proxy, owner) });
      deadline.noteProgress(`${proxy.name} is registered`);
    }
  }

  /** Repeats a request for as long as the broker is too slow for it. */
  async retryTimeouts<T>(
    request: () => Promise<T>,
    deadline: Deadline = this.#resources.createDeadline({}),
  ): Promise<T> {
    let result: { readonly value: T } | undefined;
    const check = (): Promise<string[]> =>
      tryBroker('the broker does not respond', async () => (result = { value: await request() }));
    await waitUntilReady({ deadline, check });
    return requireDefined(result).value;
  }

  /** Like `waitUntilHealthy`, as part of a longer wait. */
  waitForHealth(deadline: Deadline): Promise<void> {
    const track = createProgressTracker(deadline);
    return this.#poll(deadline, async () => {
      // Proxies cache a failed probe, so probing before the rest is ready would prolong the wait.
      for (const skipProbes of [true, false]) {
        const view = await this.#monitor.next({ skipProbes });
        track(view);
        // The errors of clients are often what a test is about.
        const blocker = findBlocker(view, this.name, { codes: ['ERROR_RATE_HIGH'] });
        if (blocker !== null) return [blocker];
      }
      return [];
    });
  }

  formatLogTails(): string {
    return [this.broker, ...this.coordinators, ...this.proxies]
      .map(({ name, logFile }) => `--- ${name}\n${readLogTail(logFile)}`)
      .join('\n');
  }

  stop(): Promise<void> {
    return (this.#stopped ??= this.#close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #close(): Promise<void> {
    try {
      await this.#resources.release();
    } finally {
      this.#monitor.close();
      await this.brokerClient.close();
    }
  }

  async #selectHost(host: HostSelector | undefined): Promise<LocalProxy> {
    let proxy: LocalProxy | undefined;
    if (typeof host === 'number') proxy = this.proxies[host];
    else if (host === undefined) {
      const masters = (await this.#fetchNodes()).filter(({ slots }) => slots.length > 0);
      proxy = this.#members.findLast((member) => masters.some((node) => isOn(node, member)));
    } else if (typeof host === 'object' && 'key' in host) {
      const { nodes = [], config = {} } = (await this.brokerClient.cluster(this.name)) ?? {};
      const owner = findSlotOwner(nodes, getKeyPlacement(config).getKeySlot(host.key));
      proxy = this.proxies.find(({ address }) => address === owner?.proxyAddress);
    } else proxy = this.proxies.find((candidate) => candidate === host);
    if (proxy !== undefined) return proxy;
    const expected = `an index from 0 to ${this.proxies.length - 1}, an element of cluster.proxies, or { key }`;
    throw new LocalClusterError('INVALID_ARGUMENT', `no such host: expected ${expected}`);
  }

  /** Waits until the masters of `proxy` can be failed over without losing a write that was acknowledged before. */
  async #waitForReplicas(proxy: LocalProxy, deadline: Deadline): Promise<void> {
    const offsets = new Map<string, number>();
    await this.#poll(deadline, async () => {
      const snapshot = await this.snapshot();
      const host = snapshot.proxies.find(({ address }) => address === proxy.address);
      if (host === undefined) return [];
      const problems: string[] = [];
      const isUp = (address: string): boolean => this.#isUp(address);
      for (const master of host.nodes.filter(({ slotCount }) => slotCount > 0)) {
        const { address } = master;
        const replicas = listReplicas(snapshot, host, master);
        const witness = findWitness(snapshot, host, master);
        if (witness && isUp(witness)) continue;
        const running = replicas.filter((replica) => isUp(replica.address));
        if (running.length === 0) {
          if (
            (replicas.length === 0 && witness === undefined) ||
            !hasFreeServer(snapshot, host, isUp)
          ) {
            throw createLastCopyError(proxy, replicas.length > 0);
          }
          problems.push(
            `master ${address} has no running ${witness === undefined ? 'replica' : 'witness'}`,
          );
        }
        for (const { address: replica, replication, isOutOfSync } of running) {
          if (replication?.isLinkUp !== true || isOutOfSync) {
            problems.push(`replica ${replica} is not in sync`);
          }
          if (!isUp(address)) continue;
          const target = offsets.get(address) ?? (await this.#fetchOffset(address));
          if (target !== null) offsets.set(address, target);
          if (target === null || ((await this.#fetchOffset(replica)) ?? -1) < target) {
            problems.push(`replica ${replica} is behind its master ${address}`);
          }
        }
      }
      return problems;
    });
  }

  async #fetchOffset(address: NodeAddress): Promise<number | null> {
    const info = await withProbe(address, this.#access.servers, (probe) =>
      probe.queryFields('INFO', 'replication'),
    );
    const offset = info?.get('master_repl_offset');
    return offset === undefined ? null : Number(offset);
  }

  #tryRegister(proxy: LocalProxy, owner: string = this.name): Promise<string[]> {
    const { address, replicaAddress, metricsAddress, host, redis } = proxy;
    return tryBroker(`proxy ${address} is not registered`, async () => {
      // If the cluster does not exist, the hosts are for those that the user creates.
      const cluster = (await this.brokerClient.clusterNames()).find((name) => name === owner);
      await registerProxy({
        ...this.adminOptions,
        cluster,
        address,
        replicaAddress,
        metricsAddress: metricsAddress ?? undefined,
        host,
        redis: redis.map((server) => server.address),
        // All of them run on this machine, and are checked once they serve.
        skipCheck: true,
      });
    });
  }

  async #addHosts(count: number, owner?: string): Promise<readonly LocalProxy[]> {
    const hosts = await this.#resources.startHosts(count);
    await this.register(hosts, this.#resources.createDeadline({}), owner);
    return hosts;
  }

  async #migrate(shape: ScaleTarget, deadline: Deadline): Promise<void> {
    const timeout = AbortSignal.timeout(deadline.remainingMs);
    const signal = AbortSignal.any([deadline.signal, timeout]);
    await waitUntilReady({
      deadline,
      check: async () => {
        try {
          await scaleCluster({ ...this.adminOptions, cluster: this.name, ...shape, signal });
          return [];
        } catch (error) {
          if (signal.aborted) return [`scaling to ${JSON.stringify(shape)} has not finished`];
          if (!(error instanceof AdminError || error instanceof BrokerClientError)) throw error;
          throw new LocalClusterError('BROKER', error.message, { cause: error });
        }
      },
    });
  }

  /** Polls until `check` finds no problem, and refreshes the members. Broker errors count as problems. */
  #poll(deadline: Deadline, check: () => Promise<readonly string[]>): Promise<void> {
    return waitUntilReady({
      deadline,
      intervalMs: Math.max(
        POLL_INTERVAL_MS,
        POLL_MS_PER_SERVER * this.proxies.flatMap(({ redis }) => redis).length,
      ),
      check: async () => {
        try {
          const problems = await check();
          if (problems.length === 0) await this.getMembers();
          return problems;
        } catch (error) {
          if (!(error instanceof BrokerClientError || error instanceof AdminError)) throw error;
          return [`a request to the broker failed: ${error.message}`];
        }
      },
    });
  }

  #createDeadline(options: WaitOptions = {}): Deadline {
    rejectUnknownOptions(options, { timeoutMs: true, signal: true });
    const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = options;
    const deadline = this.#resources.createDeadline({ timeoutMs, signal });
    if (deadline.signal.aborted && !signal?.aborted)
      throw new LocalClusterError('INTERRUPTED', 'the cluster was stopped');
    return deadline;
  }

  async #fetchNodes(): Promise<readonly NodeMeta[]> {
    return (await this.brokerClient.cluster(this.name))?.nodes ?? [];
  }

  #isUp(address: string): boolean {
    return this.processes.some((process) => process.address === address && process.isRunning);
  }
}

function createLastCopyError({ host }: LocalProxy, hasReplicas: boolean): LocalClusterError {
  const reason = hasReplicas
    ? 'the hosts of its replicas are down. Call restartHost() first, or start the cluster with spareProxies'
    : 'the cluster has no replicas. Call scale({ replicas: 1 }) first, or kill its processes yourself';
  const message = `cannot kill ${host}: it has the only copy of its data, because ${reason}`;
  return new LocalClusterError('NOT_READY', message);
}

function isRunning(process: LocalProcess): boolean {
  return process.isRunning;
}

function isOn(node: NodeMeta, proxy: LocalProxy): boolean {
  return node.proxyAddress === proxy.address;
}
