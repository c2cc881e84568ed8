import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import {
  createCluster,
  findBlocker,
  getStatus,
  listProxies,
  registerProxy,
  type AdminOptions,
} from '@undermoon/admin';
import { type BrokerClient, createBrokerClient } from '@undermoon/broker-api/client';
import type { StoredCluster } from '@undermoon/broker-api';
import { HOST_PORTS } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { BackgroundClients, until, within } from '@undermoon/testkit';
import { clusterDocument, findMaster, requestBroker, TEST_BROKER_TOKEN } from '../broker-http.ts';
import { type Dial, dialPlain, getKeySlot } from '../databases.ts';
import { programFile } from '../programs.ts';
import { queryText } from '../query-node.ts';
import { runTool, type ToolRun } from '../run-tool.ts';
import {
  CONTROL_PASSWORD,
  createProgram,
  DataHost,
  type HostOptions,
  type LabRedis,
} from './data-host.ts';
import { LAB_DIR, logEvent } from './enter-lab.ts';
import type { HostProcess } from './host-process.ts';
import { createEtcd, getEtcdAddress, moveEtcdLeader } from './lab-etcd.ts';
import type { Heal, Host, Network } from './network.ts';
import type { Shape } from './shapes.ts';

/** Starting two dozen processes can be slow on a busy machine. */
const START = { timeoutMs: 120_000, intervalMs: 250 };
/** Each status connects to every proxy. */
const STATUS_INTERVAL_MS = 750;
const REQUEST_MS = 15_000;

/** Cluster setup. Everything else uses the product's defaults. */
export interface ChaosClusterOptions extends Shape, HostOptions {
  readonly durability: string;
  /** In seconds. */
  readonly failoverMaxLoss?: number | undefined;
  /** The database that clients write to. Unless it is 0, no other has data. Default: 0. */
  readonly database?: number | undefined;
  /** Default: 2. */
  readonly coordinators?: number;
  /** Runs a broker, a coordinator and an etcd member on each of the first three data hosts, as compose.yaml does. */
  readonly hasEtcd?: boolean;
  /** Prefix of the host names, for several clusters in one lab. */
  readonly prefix?: string;
}

/** Where the master and the replicas of a key run, according to the broker. */
export interface Placement {
  readonly master: DataHost;
  readonly masterServer: LabRedis;
  readonly replicas: readonly DataHost[];
}

/** The processes of a cluster, each on its own host in the lab network. It is observed only as an operator would. */
export class ChaosCluster {
  readonly name = 'demo';
  readonly network: Network;
  readonly options: ChaosClusterOptions;
  readonly database: number;
  readonly brokerAddress: string;
  readonly brokerUrl: string;
  readonly brokerDir: string;
  /** The first of `brokers`, which has `brokerAddress`. */
  readonly broker: HostProcess;
  readonly brokers: readonly HostProcess[];
  readonly etcd: readonly HostProcess[];
  readonly coordinators: readonly HostProcess[];
  /** The broker's host, followed by those of the coordinators. With etcd, each has both. */
  readonly controlHosts: readonly Host[];
  readonly dataHosts: readonly DataHost[];
  readonly proxyAddresses: readonly string[];
  readonly servers: readonly LabRedis[];
  readonly processes: readonly HostProcess[];
  readonly client: BrokerClient;
  /** Connects to a Redis server or a client port, as the default user. */
  readonly dial: Dial;
  /** Reconnects the hosts that were lost for good. */
  readonly #plugIns: Heal[] = [];

  constructor(network: Network, options: ChaosClusterOptions) {
    const { hosts, coordinators = 2, hasEtcd = false, prefix = '', security } = options;
    this.network = network;
    this.options = options;
    this.database = options.database ?? 0;
    this.dataHosts = hosts.map(
      (servers, index) =>
        new DataHost(network, network.host(`${prefix}data${index}`), servers, options),
    );
    this.proxyAddresses = this.dataHosts.map(({ proxyAddress }) => proxyAddress);
    this.servers = this.dataHosts.flatMap(({ servers }) => servers);
    const etcdHosts = hasEtcd ? this.dataHosts.slice(0, 3).map(({ host }) => host) : [];
    const brokerHost = etcdHosts[0] ?? network.host(`${prefix}broker`);
    const brokerHosts = hasEtcd ? etcdHosts : [brokerHost];
    const addresses = brokerHosts.map(({ ip }) => `${ip}:${HOST_PORTS.broker}`);
    this.brokerAddress = `${brokerHost.ip}:${HOST_PORTS.broker}`;
    this.brokerUrl = `${security ? 'https' : 'http'}://${this.brokerAddress}`;
    this.dial = security?.dial ?? dialPlain;
    this.client = createBrokerClient({
      brokers: [this.brokerUrl],
      tls: security?.tls,
      token: TEST_BROKER_TOKEN,
    });
    this.brokerDir = path.join(LAB_DIR, brokerHost.name);
    this.etcd = createEtcd(network, etcdHosts);
    const storage = hasEtcd
      ? ['--storage-type', 'etcd', '--etcd-endpoints', etcdHosts.map(getEtcdAddress).join()]
      : ['--storage-type', 'file', '--meta-filename', `${this.brokerDir}/metadata`];
    this.brokers = brokerHosts.map((host) =>
      createProgram(
        network,
        host,
        'undermoon-broker',
        [`--address=${host.ip}:${HOST_PORTS.broker}`, ...storage],
        options,
      ),
    );
    this.broker = requireDefined(this.brokers[0]);
    const coordinatorHosts = hasEtcd
      ? etcdHosts
      : Array.from({ length: coordinators }, (_, index) =>
          network.host(`${prefix}coordinator${index}`),
        );
    this.coordinators = coordinatorHosts.map((host, index) =>
      createProgram(
        network,
        host,
        'undermoon-coordinator',
        [
          `--metrics-address=${host.ip}:${HOST_PORTS.coordinatorMetrics}`,
          `--broker-address=${[...addresses.slice(index), ...addresses.slice(0, index)].join()}`,
        ],
        options,
      ),
    );
    this.controlHosts = [...new Set([brokerHost, ...coordinatorHosts])];
    this.processes = [
      ...this.etcd,
      ...this.brokers,
      ...this.coordinators,
      ...this.dataHosts.flatMap((host) => host.processes),
    ];
  }

  /** Returns the options for one call of `@undermoon/admin`, which is aborted after `timeoutMs`. */
  admin(timeoutMs: number = REQUEST_MS): AdminOptions & { readonly broker: string } {
    const { security } = this.options;
    const credentials = {
      proxies: { username: 'undermoon', password: CONTROL_PASSWORD },
      servers: security ? { username: null, password: security.password } : null,
    };
    return {
      broker: this.brokerUrl,
      token: TEST_BROKER_TOKEN,
      credentials,
      ...(security && { tls: security.tls, backendTls: true }),
      signal: AbortSignal.timeout(timeoutMs),
    };
  }

  /** Starts all processes without data, and waits for the control plane. */
  async startProcesses(): Promise<void> {
    this.wipeBroker();
    for (const server of this.servers) server.wipe();
    for (const process_ of this.processes) process_.start();
    await until('the broker responds', () => listProxies(this.admin()), START);
    for (const { name, ip } of this.controlHosts.slice(1)) {
      const url = `http://${ip}:${HOST_PORTS.coordinatorMetrics}/health`;
      const isHealthy = async (): Promise<boolean> =>
        (await fetch(url, { method: 'HEAD', signal: AbortSignal.timeout(REQUEST_MS) })).ok;
      await until(`${name} is healthy`, isHealthy, START);
    }
  }

  /** Registers hosts as soon as they respond. */
  async register(hosts: readonly DataHost[], cluster?: string): Promise<void> {
    for (const { proxyAddress: address, replicaAddress, servers } of hosts) {
      const redis = servers.map((server) => server.address);
      for (const node of [address, ...redis]) {
        const responds = async (): Promise<boolean> => {
          await using client = await this.dial(node, REQUEST_MS);
          return (await within('PING', client.command('PING'), REQUEST_MS)).type !== 'error';
        };
        await until(`${node} responds`, responds, START);
      }
      await registerProxy({
        ...this.admin(START.timeoutMs),
        address,
        redis,
        replicaAddress,
        cluster,
      });
    }
  }

  /** Starts an empty cluster, and waits until it is healthy. */
  async start(): Promise<void> {
    await this.startProcesses();
    await this.register(this.dataHosts, this.name);
    const { layout, shards, replicas, durability, failoverMaxLoss } = this.options;
    await createCluster({
      ...this.admin(START.timeoutMs),
      cluster: this.name,
      ...(layout === 'chunks' ? { nodes: 2 * shards } : { shards, replicas }),
      durability,
    });
    if (failoverMaxLoss !== undefined)
      await this.configure({ failover_max_loss: `${failoverMaxLoss}` });
    await this.repair(START.timeoutMs);
  }

  /** Lists the processes of a data host, including those of the control plane. */
  listProcesses({ host, processes }: DataHost): HostProcess[] {
    const index = this.controlHosts.indexOf(host);
    return [
      ...processes,
      ...[this.etcd, this.brokers, this.coordinators].flatMap((all) => all[index] ?? []),
    ];
  }

  /** Waits until all brokers are running, and returns their leader. */
  async findLeader(): Promise<HostProcess> {
    if (this.etcd.length === 0) return this.broker;
    const find = async (): Promise<HostProcess | undefined> => {
      const running = await this.client.runningBrokers();
      if (running?.length !== this.brokers.length) return undefined;
      const address = running.find(({ isLeader }) => isLeader)?.address;
      return this.brokers[
        this.controlHosts.findIndex(({ ip }) => address === `${ip}:${HOST_PORTS.broker}`)
      ];
    };
    return until('a broker leads', find, START);
  }

  /** Makes the broker and the etcd member of a data host the leaders. */
  async moveLeaders(target: DataHost): Promise<void> {
    await moveEtcdLeader(this.controlHosts, target.host);
    const others = this.brokers.filter((broker) => !this.listProcesses(target).includes(broker));
    while (others.includes(await this.findLeader())) {
      await Promise.all(others.map((broker) => broker.kill('SIGTERM')));
      for (const broker of others) broker.start();
    }
  }

  /** Changes settings of the cluster. */
  async configure(settings: Readonly<Record<string, string>>): Promise<void> {
    const route = `/clusters/config/${this.name}`;
    const { status, text } = await requestBroker(this.brokerUrl, 'PATCH', route, settings);
    if (status !== 200) throw new Error(`cannot configure the cluster: ${status} ${text}`);
  }

  /** Kills all processes, and leaves the hosts ready for another cluster. */
  async stop(): Promise<void> {
    await Promise.all(this.processes.map((process_) => process_.kill()));
    for (const plugIn of this.#plugIns.splice(0)) plugIn();
  }

  /** Deletes the broker's files. It must not be running. */
  wipeBroker(): void {
    rmSync(this.brokerDir, { recursive: true, force: true });
    mkdirSync(this.brokerDir);
  }

  /** Kills processes, or cuts off and kills whole hosts. They never return. */
  async lose(...victims: readonly (HostProcess | DataHost)[]): Promise<void> {
    for (const victim of victims) {
      if (victim instanceof DataHost) this.#plugIns.push(this.network.unplug(victim.host));
    }
    const processes = victims.flatMap((each) => (each instanceof DataHost ? each.processes : each));
    for (const process_ of processes) process_.isLost = true;
    await Promise.all(processes.map((process_) => process_.kill()));
  }

  /** Ends all faults, including the network faults of other clusters in the lab, except what `lose` has done. */
  healAll(): void {
    this.network.healAll();
    for (const { disk } of this.dataHosts) disk.healAll();
    for (const process_ of this.processes) process_.healAll();
  }

  /** Starts `BackgroundClients` on every proxy. */
  startBackgroundClients(slowdown: number = 1): BackgroundClients {
    return new BackgroundClients(
      () =>
        this.dataHosts.flatMap(
          ({ proxy: { pid, exited }, proxyAddress: address, standaloneAddress }) =>
            pid === null ? [] : [{ pid, exited, address, standaloneAddress }],
        ),
      // Routing changes all the time here, so the default pace would take the CPU from the checked clients.
      { slowdown: 4 * slowdown, login: this.options.security },
    );
  }

  /**
   * Acts as an operator who runs `undermoon proxy add` for each failed proxy that responds again, until the cluster is
   * healthy. Coordinators do the same, but they wait longer after each failure.
   */
  async repair(timeoutMs: number): Promise<void> {
    const isHealthy = (): Promise<true> =>
      this.#registerFailedProxies().then(() => this.#checkHealth());
    await until('the cluster is healthy', isHealthy, { timeoutMs, intervalMs: STATUS_INTERVAL_MS });
  }

  async #registerFailedProxies(): Promise<void> {
    for (const { address, redis, state } of await listProxies(this.admin())) {
      if (state !== 'failed') continue;
      const pings = await Promise.allSettled(
        [address, ...redis].map((node) => queryText(node, 'PING')),
      );
      if (pings.some(({ status }) => status === 'rejected')) continue;
      await registerProxy({ ...this.admin(), address, skipCheck: true });
      logEvent(`register ${address} again`);
    }
  }

  /** Waits, without helping, until the cluster has its desired shape, every replica is in sync, and `status` reports no problem. */
  async untilHealthy(timeoutMs: number): Promise<void> {
    await until('the cluster is healthy', () => this.#checkHealth(), {
      timeoutMs,
      intervalMs: STATUS_INTERVAL_MS,
    });
  }

  async #checkHealth(): Promise<true> {
    const { migrations, plannedShards, shards, replicas } = await this.#fetchCluster();
    if (migrations.length > 0) throw new Error('slots are migrating');
    if (plannedShards !== undefined) throw new Error('the shape is changing');
    const lost = new Set(this.servers.flatMap(({ address, isLost }) => (isLost ? address : [])));
    for (const { id, servers, sync } of shards) {
      if (servers.some(({ address }) => lost.has(address)))
        throw new Error(`shard ${id} has a lost server`);
      if (servers.length !== replicas + 1 || sync.inSync.length !== replicas)
        throw new Error(
          `shard ${id} has ${servers.length - 1} of ${replicas} replicas, ${sync.inSync.length} in sync`,
        );
    }
    // After a stall, waiting clients are reported for up to 30 s more.
    const status = await getStatus(this.admin());
    const blocker = findBlocker(status, status.clusters[0]?.name ?? '', {
      codes: ['CLIENTS_WAITING'],
    });
    if (blocker !== null) throw new Error(blocker);
    return true;
  }

  /** Runs `undermoon status`. */
  runStatus(): Promise<ToolRun> {
    const args = [programFile('undermoon'), 'status', '--broker', this.brokerUrl];
    const env = {
      ...process.env,
      UNDERMOON_BROKER_TOKEN: TEST_BROKER_TOKEN,
      ...this.options.security?.getVariables('undermoon'),
    };
    return runTool(process.execPath, args, { env, timeoutMs: 30_000 });
  }

  /** Fetches the servers of each shard. */
  async fetchShards(): Promise<readonly (readonly LabRedis[])[]> {
    return (await this.#fetchCluster()).shards.map(({ servers }) =>
      servers.flatMap((server) => this.servers.filter(({ address }) => address === server.address)),
    );
  }

  /** Lists the hosts of one shard after another, followed by the other hosts. The partners of a chunk are adjacent. */
  listHostsByRole(shards: readonly (readonly LabRedis[])[]): readonly DataHost[] {
    const members = shards
      .flat()
      .flatMap((server) => this.dataHosts.filter(({ servers }) => servers.includes(server)));
    return [...new Set([...members, ...this.dataHosts])];
  }

  /** Fetches the placement of a key in the clients' database. */
  async locate(key: string): Promise<Placement> {
    const slot = getKeySlot(this.database, key);
    const node = findMaster(await clusterDocument(this.brokerUrl, this.name), slot);
    const master = this.#findHost(node?.proxy_address);
    const masterServer = master.servers.find(({ address }) => address === node?.address);
    if (masterServer === undefined) throw new Error(`no Redis server owns slot ${slot}`);
    const replicas = (node?.repl.peers ?? []).map((peer) => this.#findHost(peer.proxy_address));
    return { master, masterServer, replicas };
  }

  async #fetchCluster(): Promise<StoredCluster> {
    const [cluster] = (await this.client.topology()).clusters.values();
    if (cluster === undefined) throw new Error('the broker has no cluster');
    return cluster;
  }

  #findHost(proxyAddress: string | undefined): DataHost {
    const found = this.dataHosts.find((host) => host.proxyAddress === proxyAddress);
    if (found === undefined) throw new Error(`no host runs the proxy ${proxyAddress}`);
    return found;
  }
}
