import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import {
  type AdminOptions,
  createCluster,
  getStatus,
  listProxies,
  registerProxy,
} from '@undermoon/admin';
import { BackgroundClients, keySlot, until } from '@undermoon/testkit';
import { clusterDocument, requestBroker, TEST_BROKER_TOKEN } from '../broker-http.ts';
import { memberAddresses } from '../cluster-state.ts';
import { programFile } from '../programs.ts';
import { queryText } from '../query-node.ts';
import { runTool, type ToolRun } from '../run-tool.ts';
import { CONTROL_PASSWORD, createProgram, DataHost, type LabRedis } from './data-host.ts';
import { LAB_DIR, logEvent } from './enter-lab.ts';
import type { HostProcess } from './host-process.ts';
import type { Heal, Host, Network } from './network.ts';

/** Starting two dozen processes can be slow on a busy machine. */
const START = { timeoutMs: 120_000, intervalMs: 250 };
/** Each status connects to every proxy. */
const STATUS_INTERVAL_MS = 750;
const REQUEST_MS = 15_000;
const BROKER_PORT = 7799;
const COORDINATOR_PORT = 9699;

/** Cluster setup. Everything else uses the product's defaults. */
export interface ChaosClusterOptions {
  /** Each chunk takes two hosts. */
  readonly chunks: number;
  /** Number of hosts with a spare proxy. */
  readonly spares: number;
  readonly durability: string;
  /** In seconds. */
  readonly failoverMaxLoss?: number | undefined;
  /** Default: 2. */
  readonly coordinators?: number;
  /** Prefix of the host names, for several clusters in one lab. */
  readonly prefix?: string;
}

/** Where the master and the replica of a key run, according to the broker. */
export interface Placement {
  readonly master: DataHost;
  readonly masterServer: LabRedis;
  readonly replica: DataHost;
}

/** The processes of a cluster, each on its own host in the lab network. It is observed only as an operator would. */
export class ChaosCluster {
  readonly name = 'demo';
  readonly network: Network;
  readonly options: ChaosClusterOptions;
  readonly brokerAddress: string;
  readonly brokerUrl: string;
  readonly brokerDir: string;
  readonly broker: HostProcess;
  readonly coordinators: readonly HostProcess[];
  /** The broker's host, followed by those of the coordinators. */
  readonly controlHosts: readonly Host[];
  readonly dataHosts: readonly DataHost[];
  readonly proxyAddresses: readonly string[];
  readonly processes: readonly HostProcess[];
  /** Reconnects the hosts that were lost for good. */
  readonly #plugIns: Heal[] = [];

  constructor(network: Network, options: ChaosClusterOptions) {
    const { chunks, spares, coordinators = 2, prefix = '' } = options;
    const createHosts = (name: string, length: number): Host[] =>
      Array.from({ length }, (_, index) => network.host(`${prefix}${name}${index}`));
    this.network = network;
    this.options = options;
    this.dataHosts = createHosts('data', 2 * chunks + spares).map(
      (host) => new DataHost(network, host),
    );
    this.proxyAddresses = this.dataHosts.map(({ proxyAddress }) => proxyAddress);
    const brokerHost = network.host(`${prefix}broker`);
    this.brokerAddress = `${brokerHost.ip}:${BROKER_PORT}`;
    this.brokerUrl = `http://${this.brokerAddress}`;
    this.brokerDir = path.join(LAB_DIR, brokerHost.name);
    const storage = ['--storage-type', 'file', '--meta-filename', `${this.brokerDir}/metadata`];
    this.broker = createProgram(network, brokerHost, 'undermoon-broker', [
      '--address',
      this.brokerAddress,
      ...storage,
    ]);
    const coordinatorHosts = createHosts('coordinator', coordinators);
    this.coordinators = coordinatorHosts.map((host) => {
      const flags = [
        '--metrics-address',
        `${host.ip}:${COORDINATOR_PORT}`,
        '--broker-address',
        this.brokerAddress,
      ];
      return createProgram(network, host, 'undermoon-coordinator', flags);
    });
    this.controlHosts = [brokerHost, ...coordinatorHosts];
    this.processes = [
      this.broker,
      ...this.coordinators,
      ...this.dataHosts.flatMap((host) => host.processes),
    ];
  }

  /** Returns the options for one call of `@undermoon/admin`, which is aborted after `timeoutMs`. */
  admin(timeoutMs: number = REQUEST_MS): AdminOptions & { readonly broker: string } {
    const credentials = {
      proxies: { username: 'undermoon', password: CONTROL_PASSWORD },
      servers: null,
    };
    return {
      broker: this.brokerUrl,
      token: TEST_BROKER_TOKEN,
      credentials,
      signal: AbortSignal.timeout(timeoutMs),
    };
  }

  /** Starts an empty cluster, discarding any previous one, and waits until it is healthy. */
  async start(): Promise<void> {
    await this.stop();
    for (const plugIn of this.#plugIns.splice(0)) plugIn();
    for (const process_ of this.processes) process_.isLost = false;
    this.wipeBroker();
    for (const server of this.dataHosts.flatMap(({ servers }) => servers)) server.wipe();
    for (const process_ of this.processes) process_.start();
    await until('the broker responds', () => listProxies(this.admin()), START);
    for (const { name, ip } of this.controlHosts.slice(1)) {
      const url = `http://${ip}:${COORDINATOR_PORT}/health`;
      const isHealthy = async (): Promise<boolean> =>
        (await fetch(url, { method: 'HEAD', signal: AbortSignal.timeout(REQUEST_MS) })).ok;
      await until(`${name} is healthy`, isHealthy, START);
    }
    for (const { proxyAddress: address, servers } of this.dataHosts) {
      const redis = servers.map((server) => server.address);
      for (const node of [address, ...redis]) {
        await until(`${node} responds`, () => queryText(node, 'PING'), START);
      }
      await registerProxy({ ...this.admin(START.timeoutMs), address, redis });
    }
    const { chunks, durability, failoverMaxLoss } = this.options;
    await createCluster({
      ...this.admin(START.timeoutMs),
      cluster: this.name,
      nodes: 4 * chunks,
      durability,
    });
    if (failoverMaxLoss !== undefined)
      await this.configure({ failover_max_loss: `${failoverMaxLoss}` });
    await this.repair(START.timeoutMs);
  }

  /** Changes settings of the cluster. */
  async configure(settings: Readonly<Record<string, string>>): Promise<void> {
    const route = `/clusters/config/${this.name}`;
    const { status, text } = await requestBroker(this.brokerUrl, 'PATCH', route, settings);
    if (status !== 200) throw new Error(`cannot configure the cluster: ${status} ${text}`);
  }

  /** Kills all processes. */
  async stop(): Promise<void> {
    await Promise.all(this.processes.map((process_) => process_.kill()));
  }

  /** Deletes the broker's files. It must not be running. */
  wipeBroker(): void {
    rmSync(this.brokerDir, { recursive: true, force: true });
    mkdirSync(this.brokerDir);
  }

  /** Whether anything has been lost for good since `start`. */
  get hasLosses(): boolean {
    return this.processes.some(({ isLost }) => isLost);
  }

  /** Kills a process, or cuts off and kills a whole host. It does not return until the next `start`. */
  async lose(victim: HostProcess | DataHost): Promise<void> {
    const isHost = victim instanceof DataHost;
    if (isHost) this.#plugIns.push(this.network.unplug(victim.host));
    const processes = isHost ? victim.processes : [victim];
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
  startBackgroundClients(): BackgroundClients {
    return new BackgroundClients(
      () =>
        this.dataHosts.flatMap(
          ({ proxy: { pid, exited }, proxyAddress: address, standaloneAddress }) =>
            pid === null ? [] : [{ pid, exited, address, standaloneAddress }],
        ),
      // Routing changes all the time here, so the default pace would take the CPU from the checked clients.
      { slowdown: 4 },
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
      await registerProxy({ ...this.admin(), address });
      logEvent(`register ${address} again`);
    }
  }

  /** Waits, without helping, until `status` reports no problem and no slots are migrating. */
  async untilHealthy(timeoutMs: number): Promise<void> {
    await until('the cluster is healthy', () => this.#checkHealth(), {
      timeoutMs,
      intervalMs: STATUS_INTERVAL_MS,
    });
  }

  async #checkHealth(): Promise<true> {
    const { json } = await requestBroker(this.brokerUrl, 'GET', `/clusters/info/${this.name}`);
    const [status] = (await getStatus(this.admin())).clusters;
    if (status?.isHealthy !== true) throw new Error(status?.problems.join('; ') ?? 'no cluster');
    if ((json as { is_migrating?: boolean }).is_migrating !== false)
      throw new Error('slots are migrating');
    return true;
  }

  /** Runs `undermoon status`. */
  runStatus(): Promise<ToolRun> {
    const args = [programFile('undermoon'), 'status', '--broker', this.brokerUrl];
    const env = { ...process.env, UNDERMOON_BROKER_TOKEN: TEST_BROKER_TOKEN };
    return runTool(process.execPath, args, { env, timeoutMs: 30_000 });
  }

  /** Fetches the members in chunk order, so that partners are adjacent, followed by the other hosts. */
  async fetchHostsByRole(): Promise<readonly DataHost[]> {
    const members = memberAddresses(await clusterDocument(this.brokerUrl, this.name));
    return [...new Set([...members.map((address) => this.#findHost(address)), ...this.dataHosts])];
  }

  /** Fetches the placement of a key. */
  async locate(key: string): Promise<Placement> {
    const slot = keySlot(key);
    const { nodes } = await clusterDocument(this.brokerUrl, this.name);
    const node = nodes.find(({ slots }) =>
      slots.some(({ range_list: ranges }) =>
        ranges.some(([from, to]) => from <= slot && slot <= to),
      ),
    );
    const master = this.#findHost(node?.proxy_address);
    const masterServer = master.servers.find(({ address }) => address === node?.address);
    if (masterServer === undefined) throw new Error(`no Redis server owns slot ${slot}`);
    return { master, masterServer, replica: this.#findHost(node?.repl.peers[0]?.proxy_address) };
  }

  #findHost(proxyAddress: string | undefined): DataHost {
    const found = this.dataHosts.find((host) => host.proxyAddress === proxyAddress);
    if (found === undefined) throw new Error(`no host runs the proxy ${proxyAddress}`);
    return found;
  }
}
