import { setTimeout as wait } from 'node:timers/promises';
import {
  type AdminOptions,
  createCluster,
  drainProxy,
  getStatus,
  listProxies,
  registerProxy,
  scaleCluster,
  setUser,
  undrainProxy,
} from '@undermoon/admin';
import { createBroker } from '@undermoon/broker-core';
import { createCoordinator } from '@undermoon/failover';
import { createProxyServer, type ProxyServer } from '@undermoon/proxy-core';
import {
  freePort,
  type RedisServer,
  type SeededRandom,
  startRedis,
  until,
} from '@undermoon/testkit';
import { clusterDocument, type ClusterDocument, findMaster } from '../broker-http.ts';
import { withClient } from '../chaos/contents.ts';
import { getKeySlot } from '../databases.ts';
import { queryText } from '../query-node.ts';
import { LIBRARY, PASSWORD, USERS } from './commands.ts';

const HOSTS = 3;
const SHARD_COUNTS = [1, 2, 3];
const CONTROL_PASSWORD = 'control-secret';
const WAIT = { timeoutMs: 60_000, intervalMs: 50 };
const FAILOVER_MS = 2000;
const LEASE_MS_MAX = 5000;
/** Commands wait instead of failing, however slow the machine is. */
const PATIENT = {
  backendWaitMs: WAIT.timeoutMs,
  backendTimeoutMs: WAIT.timeoutMs,
  redirectTimeoutMs: WAIT.timeoutMs,
  loopHoldTimeoutMs: WAIT.timeoutMs,
  replicaAckTimeoutMs: WAIT.timeoutMs,
};

interface Host {
  readonly address: string;
  readonly standaloneAddress: string;
  readonly servers: readonly RedisServer[];
  proxy: ProxyServer | null;
}

/** A broker, a coordinator and proxies in this process, because only an embedded proxy can have tenants. */
export class EmbeddedCluster {
  readonly name = 'fuzz';
  readonly #random: SeededRandom;
  readonly #threads: number;
  readonly #broker = createBroker({
    address: '127.0.0.1:0',
    storage: 'memory',
    controlPassword: CONTROL_PASSWORD,
  });
  #coordinator: ReturnType<typeof createCoordinator> | null = null;
  #hosts: readonly Host[] = [];
  #shards = 2;

  constructor(random: SeededRandom, threads: number) {
    this.#random = random;
    this.#threads = threads;
  }

  get brokerUrl(): string {
    return `http://${this.#broker.address}`;
  }

  get standaloneAddresses(): readonly string[] {
    return this.#hosts.map(({ standaloneAddress }) => standaloneAddress);
  }

  /** Starts the cluster, with `replicated` durability and without automatic failover. */
  async start(): Promise<void> {
    await this.#broker.listen();
    this.#hosts = await Promise.all(Array.from({ length: HOSTS }, createHost));
    for (const host of this.#hosts) await this.#startProxy(host);
    await this.#startCoordinator(WAIT.timeoutMs);
    const cluster = { ...this.#admin(), cluster: this.name };
    await createCluster({
      ...cluster,
      shards: this.#shards,
      replicas: 1,
      durability: 'replicated',
    });
    for (const { name: user, rules, grant } of USERS) {
      if (grant === undefined && rules !== undefined)
        await setUser({ ...cluster, user, rules: ['on', `>${PASSWORD}`, ...rules.split(' ')] });
    }
    await this.untilHealthy();
    const url = `redis://:${PASSWORD}@${this.standaloneAddresses[0]}`;
    await withClient(url, (client) => client.function('LOAD', LIBRARY));
  }

  async enableFailover(): Promise<void> {
    await this.#coordinator?.close();
    await this.#startCoordinator(FAILOVER_MS);
  }

  untilHealthy(): Promise<ClusterDocument> {
    const check = async (): Promise<ClusterDocument> => {
      const failed = (await listProxies(this.#admin())).find(({ state }) => state === 'failed');
      if (failed !== undefined) throw new Error(`${failed.address} has failed`);
      const cluster = await clusterDocument(this.brokerUrl, this.name);
      const inSync = cluster.nodes.filter(
        ({ repl }) => repl.role === 'replica' && repl.sync?.state === 'in-sync',
      );
      if (inSync.length !== this.#shards) throw new Error(`${inSync.length} replicas are in sync`);
      const [status] = (await getStatus(this.#admin())).clusters;
      if (status?.isHealthy !== true) throw new Error(status?.problems.join('; '));
      return cluster;
    };
    return until('the cluster is healthy', check, { ...WAIT, intervalMs: 250 });
  }

  /** Hands the masters of a host over to their replicas. */
  async switchOver(): Promise<void> {
    const { address } = (await this.#pickMaster()).host;
    await drainProxy({ ...this.#admin(), address, waitMs: WAIT.timeoutMs });
    await undrainProxy({ ...this.#admin(), address });
  }

  async scale(): Promise<void> {
    this.#shards = this.#random.pick(SHARD_COUNTS.filter((count) => count !== this.#shards));
    await scaleCluster({ ...this.#admin(), cluster: this.name, shards: this.#shards });
  }

  /** Replaces the mirrors of a user, by allowing keys that no client uses. */
  async changeRules(): Promise<void> {
    const rules = [`~unused:${this.#random.int(2 ** 30)}`];
    await setUser({ ...this.#admin(), cluster: this.name, user: 'alice', rules });
  }

  /** Closes the connections from the proxies to their servers, several times. */
  async cutConnections(): Promise<void> {
    for (let round = 0; round < 10; round++, await wait(this.#random.int(40))) {
      const { address } = (await this.#pickMaster()).server;
      await queryText(address, 'CLIENT', 'KILL', 'TYPE', 'normal');
    }
  }

  /** Kills a master, and restarts it without data after the failover. */
  async crashServer(): Promise<void> {
    const { server } = await this.#pickMaster();
    await server.kill('SIGKILL');
    await this.#untilFailedOver([server]);
    await server.restart();
  }

  /** Like `crashServer`, for a master's proxy and all its servers. */
  async crashHost(): Promise<void> {
    const { host } = await this.#pickMaster();
    host.proxy?.destroy();
    await Promise.all(host.servers.map((server) => server.kill('SIGKILL')));
    await this.#untilFailedOver(host.servers);
    await Promise.all(host.servers.map((server) => server.restart()));
    await this.#startProxy(host);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#coordinator?.close();
    for (const { proxy } of this.#hosts) proxy?.destroy();
    await this.#broker.close();
    await Promise.all(this.#hosts.flatMap(({ servers }) => servers.map((each) => each.stop())));
  }

  #admin(): AdminOptions {
    const proxies = { username: 'undermoon', password: CONTROL_PASSWORD };
    const signal = AbortSignal.timeout(3 * WAIT.timeoutMs);
    return { broker: this.brokerUrl, credentials: { proxies, servers: null }, signal };
  }

  /** @param downMs How long a proxy may be unresponsive, and how long a lease lasts. */
  async #startCoordinator(downMs: number): Promise<void> {
    this.#coordinator = await createCoordinator({
      brokers: [this.brokerUrl],
      controlPassword: CONTROL_PASSWORD,
      proxyTimeoutMs: WAIT.timeoutMs,
      brokerTimeoutMs: WAIT.timeoutMs,
      proxyDownMs: downMs,
      leaseMs: Math.min(downMs, LEASE_MS_MAX),
      redisDownMs: downMs / 4,
      returnAfterMs: 100,
      balanceRoles: false,
    }).listen();
  }

  async #startProxy(host: Host): Promise<void> {
    const { address, standaloneAddress, servers } = host;
    host.proxy = createProxyServer({
      ...PATIENT,
      address,
      standaloneAddress,
      threads: this.#threads,
      password: PASSWORD,
      controlPassword: CONTROL_PASSWORD,
      authenticate: ({ username, password }) =>
        (password === PASSWORD && USERS.find(({ name }) => name === username)?.grant) || null,
    });
    await host.proxy.listen();
    const known = await listProxies(this.#admin());
    if (known.some((proxy) => proxy.address === address)) return;
    const redis = servers.map((server) => server.address);
    await registerProxy({ ...this.#admin(), address, redis, host: `host${known.length}` });
  }

  /** Returns the master of a random database. */
  async #pickMaster(): Promise<{ host: Host; server: RedisServer }> {
    const slot = getKeySlot(1 + this.#random.int(3), '');
    const node = findMaster(await clusterDocument(this.brokerUrl, this.name), slot);
    const host = this.#findHost(node?.proxy_address);
    const server = host.servers.find(({ address }) => address === node?.address);
    if (server === undefined) throw new Error(`slot ${slot} has no master`);
    return { host, server };
  }

  #findHost(address: string | undefined): Host {
    const host = this.#hosts.find((each) => each.address === address);
    if (host === undefined) throw new Error(`there is no proxy at ${address}`);
    return host;
  }

  async #untilFailedOver(servers: readonly RedisServer[]): Promise<void> {
    const isDone = async (): Promise<boolean> =>
      (await clusterDocument(this.brokerUrl, this.name)).nodes.every(
        (node) =>
          node.slots.length === 0 || servers.every(({ address }) => address !== node.address),
      );
    await until('the replicas are promoted', isDone, WAIT);
  }
}

async function createHost(): Promise<Host> {
  return {
    address: `127.0.0.1:${await freePort()}`,
    standaloneAddress: `127.0.0.1:${await freePort()}`,
    servers: await Promise.all(SHARD_COUNTS.map(() => startRedis())),
    proxy: null,
  };
}
