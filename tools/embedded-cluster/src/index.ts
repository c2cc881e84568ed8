import {
  createCluster,
  getStatus,
  listProxies,
  registerProxy,
  scaleCluster,
  type AdminOptions,
} from '@undermoon/admin';
import { type BrokerClient, createBrokerClient } from '@undermoon/broker-api/client';
import { createBroker } from '@undermoon/broker-core';
import {
  CLIENT_PORTS,
  getReplicaState,
  type ClientPort,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { createCoordinator, type CoordinatorOptions } from '@undermoon/failover';
import {
  createProxyServer,
  type ProxyServer,
  type ProxyServerOptions,
} from '@undermoon/proxy-core';
import { freePort, type RedisServer, startRedis, until } from '@undermoon/testkit';

const WAIT = { timeoutMs: 60_000, intervalMs: 100 };

export interface EmbeddedClusterOptions {
  /** At least 2, which is the default. The cluster starts with one proxy and one replica per shard. */
  readonly shards?: number;
  /** Default: 2. */
  readonly serversPerProxy?: number;
  /** Default: 0. */
  readonly spareProxies?: number;
  /** Port of the first proxy, which the others follow. Default: free ports. */
  readonly port?: number;
  readonly brokerPort?: number;
  readonly controlPassword?: string;
  /** Options for every proxy. */
  readonly proxy?: ProxyServerOptions;
}

/** A host with a proxy and its Redis servers. */
export interface EmbeddedProxy extends Readonly<Record<`${ClientPort}Address`, string>> {
  readonly port: number;
  readonly address: string;
  readonly redis: readonly RedisServer[];
}

/**
 * A broker, a coordinator and proxies in this process, with real Redis servers. It needs less CPU time than a cluster of
 * processes. It fails over only after `enableFailover`, so a test can restart its processes without changing its layout.
 */
export class EmbeddedCluster implements AsyncDisposable {
  readonly name = 'demo';
  readonly brokerUrl: string;
  readonly brokerClient: BrokerClient;
  /** The first members, followed by the spares. */
  readonly proxies: EmbeddedProxy[] = [];
  readonly #options: EmbeddedClusterOptions;
  readonly #broker: ReturnType<typeof createBroker>;
  readonly #running = new Map<EmbeddedProxy, ProxyServer>();
  #coordinator: ReturnType<typeof createCoordinator> | null = null;

  /** Starts a cluster, and waits until it is healthy. */
  static async start(options: EmbeddedClusterOptions = {}): Promise<EmbeddedCluster> {
    const cluster = new EmbeddedCluster(options, options.brokerPort ?? (await freePort()));
    try {
      await cluster.#start();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  private constructor(options: EmbeddedClusterOptions, brokerPort: number) {
    const address = `127.0.0.1:${brokerPort}`;
    const { controlPassword } = options;
    this.#options = options;
    this.#broker = createBroker({
      address,
      storage: 'memory',
      controlPassword,
      replacementDelayMs: 0,
    });
    this.brokerUrl = `http://${address}`;
    this.brokerClient = createBrokerClient({ brokers: [this.brokerUrl] });
  }

  /** Options for one operation of `@undermoon/admin`, including its time limit. */
  get adminOptions(): AdminOptions {
    const { controlPassword: password } = this.#options;
    const proxies = password === undefined ? null : { username: 'undermoon', password };
    const signal = AbortSignal.timeout(3 * WAIT.timeoutMs);
    return { broker: this.brokerUrl, credentials: { proxies, servers: null }, signal };
  }

  async getNodes(): Promise<readonly NodeMeta[]> {
    return (await this.brokerClient.cluster(this.name))?.nodes ?? [];
  }

  async getMembers(): Promise<readonly EmbeddedProxy[]> {
    const members = new Set<string>((await this.getNodes()).map((node) => node.proxyAddress));
    return this.proxies.filter(({ address }) => members.has(address));
  }

  /** Waits until no running proxy is marked as failed, every replica is in sync and `status` reports no problem. */
  async waitUntilHealthy(): Promise<void> {
    const check = async (): Promise<true> => {
      const running = new Set([...this.#running.keys()].map(({ address }) => address));
      for (const { address, state } of await listProxies(this.adminOptions)) {
        if (state === 'failed' && running.has(address)) throw new Error(`${address} has failed`);
      }
      for (const { address, role, sync } of await this.getNodes()) {
        if (role === 'replica' && getReplicaState(sync, address) !== 'in-sync')
          throw new Error(`${address} is not in sync`);
      }
      const [status] = (await getStatus(this.adminOptions)).clusters;
      if (status?.isHealthy !== true) throw new Error(status?.problems.join('; '));
      return true;
    };
    await until('the cluster is healthy', check, WAIT);
  }

  /** Changes the number of shards or replicas, using the free servers and the spares. */
  async scale(target: { readonly shards?: number; readonly replicas?: number }): Promise<void> {
    await scaleCluster({ ...this.adminOptions, cluster: this.name, ...target });
    await this.waitUntilHealthy();
  }

  async enableFailover(brokerUrl: string = this.brokerUrl): Promise<void> {
    await this.#coordinator?.close();
    await this.#startCoordinator({ disableFailover: false, brokers: [brokerUrl] });
  }

  /** Kills Redis servers, and waits until none of them is a master. Requires `enableFailover`. */
  async killServers(servers: readonly RedisServer[]): Promise<void> {
    await Promise.all(servers.map((server) => server.kill('SIGKILL')));
    const killed = new Set<string>(servers.map(({ address }) => address));
    const isDone = async (): Promise<boolean> =>
      (await this.getNodes()).every(
        ({ address, slots }) => slots.length === 0 || !killed.has(address),
      );
    await until('the replicas are promoted', isDone, WAIT);
  }

  /** Like `killServers`, for a proxy and all its servers. */
  async killHost(proxy: EmbeddedProxy): Promise<void> {
    this.#running.get(proxy)?.destroy();
    this.#running.delete(proxy);
    await this.killServers(proxy.redis);
  }

  /** Starts a proxy without any state. If it is running, it is killed first. */
  async startProxy(proxy: EmbeddedProxy): Promise<void> {
    this.#running.get(proxy)?.destroy();
    const server = createProxyServer({
      address: proxy.address,
      ...Object.fromEntries(
        CLIENT_PORTS.map((name) => [`${name}Address`, proxy[`${name}Address`]]),
      ),
      controlPassword: this.#options.controlPassword,
      ...this.#options.proxy,
    });
    this.#running.set(proxy, server);
    await server.listen();
  }

  async stop(): Promise<void> {
    await this.#coordinator?.close();
    for (const server of this.#running.values()) server.destroy();
    await this.brokerClient.close();
    await this.#broker.close();
    await Promise.all(this.proxies.flatMap(({ redis }) => redis.map((server) => server.stop())));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #start(): Promise<void> {
    const { shards = 2, spareProxies = 0 } = this.#options;
    await this.#broker.listen();
    while (this.proxies.length < shards) await this.#addHost();
    await this.#startCoordinator({ disableFailover: true });
    await createCluster({ ...this.adminOptions, cluster: this.name, shards });
    while (this.proxies.length < shards + spareProxies) await this.#addHost();
    await this.waitUntilHealthy();
  }

  async #addHost(): Promise<void> {
    const { port: firstPort, serversPerProxy = 2 } = this.#options;
    const index = this.proxies.length;
    const port = firstPort === undefined ? await freePort() : firstPort + index;
    const proxy = {
      port,
      address: `127.0.0.1:${port}`,
      standaloneAddress: `127.0.0.1:${await freePort()}`,
      sentinelAddress: `127.0.0.1:${await freePort()}`,
      readerAddress: `127.0.0.1:${await freePort()}`,
      replicaAddress: `127.0.0.1:${await freePort()}`,
      redis: await Promise.all(Array.from({ length: serversPerProxy }, () => startRedis())),
    };
    this.proxies.push(proxy);
    await this.startProxy(proxy);
    await registerProxy({
      ...this.adminOptions,
      cluster: this.name,
      address: proxy.address,
      replicaAddress: proxy.replicaAddress,
      redis: proxy.redis.map(({ address }) => address),
      host: `host${index}`,
    });
  }

  async #startCoordinator(options: CoordinatorOptions): Promise<void> {
    this.#coordinator = await createCoordinator({
      brokers: [this.brokerUrl],
      controlPassword: this.#options.controlPassword,
      tickMs: 250,
      returnAfterMs: 100,
      balanceRoles: false,
      ...options,
    }).listen();
  }
}
