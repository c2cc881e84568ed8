import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { until } from '@undermoon/testkit';
import { requestBroker, clusterDocument, failedProxies, registerProxy } from '../broker-http.ts';
import { fetchSyncAges, untilHealthy } from '../cluster-state.ts';
import { lastLines } from '../last-lines.ts';
import { queryText } from '../query-node.ts';
import { programFile } from '../programs.ts';
import { DataHost } from './data-host.ts';
import { LAB_DIR } from './enter-lab.ts';
import { HostProcess } from './host-process.ts';
import type { Host, Network } from './network.ts';

/** Starting a dozen processes can be slow on a busy machine. */
const START_MS = 120_000;
const WAIT_MS = 30_000;
const DATA_HOSTS = 4;
const BROKER_PORT = 7799;
const COORDINATOR_PORT = 6699;

/** Cluster setup. Anything not listed here uses the product's defaults. */
export interface ChaosClusterOptions {
  /**
   * Number of hosts with a proxy and two Redis servers. Two form the cluster, and the rest are spares. Default and
   * maximum: 4.
   */
  readonly dataHosts?: number;
  /** Enables the append-only file on the Redis servers. Default false. */
  readonly isDurable?: boolean;
  /** Uses `replicated` durability. Default false. */
  readonly isReplicated?: boolean;
  readonly brokerFlags?: readonly string[];
  /** Extra flags for the first and the second coordinator. */
  readonly coordinatorFlags?: readonly (readonly string[])[];
}

/** A coordinator on a dedicated host. */
export interface CoordinatorHost {
  readonly host: Host;
  readonly process: HostProcess;
}

/** The two hosts that serve the cluster's slots. `owner` serves slot 0. */
export interface Pair {
  readonly owner: DataHost;
  readonly partner: DataHost;
}

/** The processes of a cluster, each on its own host in the lab network. */
export class ChaosCluster {
  readonly name = 'demo';
  readonly network: Network;
  readonly brokerUrl: string;
  readonly broker: HostProcess;
  readonly brokerDir: string = path.join(LAB_DIR, 'broker');
  readonly coordinators: readonly CoordinatorHost[];
  readonly #allHosts: readonly DataHost[];
  #hostCount = DATA_HOSTS;

  constructor(network: Network) {
    this.network = network;
    const brokerHost = network.host('broker');
    const broker = `${brokerHost.ip}:${BROKER_PORT}`;
    this.brokerUrl = `http://${broker}`;
    mkdirSync(this.brokerDir);
    const storage = ['--storage-type', 'file', '--meta-filename', `${this.brokerDir}/metadata`];
    this.broker = this.#program(brokerHost, 'undermoon-broker', ['--address', broker, ...storage]);
    this.coordinators = ['coordinator0', 'coordinator1'].map((name) => {
      const host = network.host(name);
      const own = ['--address', `${host.ip}:${COORDINATOR_PORT}`, '--broker-address', broker];
      return { host, process: this.#program(host, 'undermoon-coordinator', own) };
    });
    this.#allHosts = Array.from({ length: DATA_HOSTS }, (_, index) => {
      return new DataHost(network, network.host(`data${index}`));
    });
  }

  /** The hosts available to the cluster in this round. */
  get dataHosts(): readonly DataHost[] {
    return this.#allHosts.slice(0, this.#hostCount);
  }

  get processes(): readonly HostProcess[] {
    const control = [this.broker, ...this.coordinators.map((one) => one.process)];
    return [...control, ...this.#allHosts.flatMap((host) => host.processes)];
  }

  /**
   * Creates a fresh cluster. Running processes are reused where possible, because starting them is the slowest
   * step, but all previous state is discarded.
   */
  async renew(options: ChaosClusterOptions): Promise<void> {
    this.#hostCount = options.dataHosts ?? DATA_HOSTS;
    for (const process_ of this.processes) process_.forgetLog();
    try {
      await this.#renew(options).catch(async () => {
        // The previous round may have left unrecoverable state, so start from scratch.
        await this.end();
        for (const file of readdirSync(this.brokerDir)) rmSync(path.join(this.brokerDir, file));
        await this.#renew(options);
      });
    } catch (error) {
      const tails = this.processes.map(({ name, log }) => `--- ${name}\n${lastLines(log)}`);
      throw new Error(`the cluster did not start\n${tails.join('\n')}`, { cause: error });
    }
  }

  /** Kills all processes. */
  async end(): Promise<void> {
    await Promise.all(this.processes.map((process_) => process_.kill()));
  }

  /** Starts any process that is not running. */
  start(): void {
    const control = [this.broker, ...this.coordinators.map((one) => one.process)];
    for (const process_ of control) process_.start();
    for (const host of this.dataHosts) host.start();
  }

  /** Registers a proxy, as `undermoon proxy add` does. */
  async register({ proxyAddress, serverAddresses, host }: DataHost): Promise<void> {
    await registerProxy(this.brokerUrl, {
      proxy_address: proxyAddress,
      nodes: serverAddresses,
      host: host.ip,
    });
  }

  /** Fails over a healthy member, so that a spare replaces it. */
  async replace(member: DataHost): Promise<void> {
    const request = `/proxies/failover/${member.proxyAddress}`;
    const isGone = async (): Promise<boolean> => {
      const { owner, partner } = await this.pair();
      if (owner !== member && partner !== member) return true;
      await requestBroker(this.brokerUrl, 'POST', request);
      return false;
    };
    await until(`${member.host.name} is replaced`, isGone, { timeoutMs: WAIT_MS });
  }

  /** Returns the hosts that currently serve slots. */
  async pair(): Promise<Pair> {
    const { nodes } = await clusterDocument(this.brokerUrl, this.name);
    const owner = nodes.find(({ slots }) => slots[0]?.range_list[0]?.[0] === 0)?.proxy_address;
    const partner = nodes.find(({ proxy_address: address }) => address !== owner)?.proxy_address;
    return { owner: this.#findHost(owner), partner: this.#findHost(partner) };
  }

  /** Returns all member hosts. There are more than two during a slot migration. */
  async members(): Promise<readonly DataHost[]> {
    const { nodes } = await clusterDocument(this.brokerUrl, this.name);
    const addresses = new Set(nodes.map(({ proxy_address: address }) => address));
    return [...addresses].map((address) => this.#findHost(address));
  }

  /** Runs CONFIG SET on every reachable Redis server. */
  async configureServers(name: string, value: string): Promise<void> {
    const servers = this.dataHosts.flatMap((host) => host.serverAddresses);
    await Promise.allSettled(
      servers.map((server) => queryText(server, 'CONFIG', 'SET', name, value)),
    );
  }

  /** Waits until the cluster serves all slots and all replicas are in sync. */
  async untilReplicasSynced(timeoutMs: number): Promise<void> {
    // By default a master waits five seconds for more replicas before a full sync.
    await this.configureServers('repl-diskless-sync-delay', '0');
    await untilHealthy(this, timeoutMs);
    await this.configureServers('repl-diskless-sync-delay', '5');
    await until('proxies report their replicas in sync', () => this.#canFailOver(), { timeoutMs });
  }

  /** Checks whether the hosts of each chunk could fail over to each other. */
  async #canFailOver(): Promise<boolean> {
    const ages = await fetchSyncAges(
      (await this.members()).map(({ proxyAddress }) => proxyAddress),
    );
    return ages.length > 0 && !ages.includes(null);
  }

  /** Fetches the proxies that the broker has marked as failed. */
  failedProxies(): Promise<readonly string[]> {
    return failedProxies(this.brokerUrl);
  }

  async #renew(options: ChaosClusterOptions): Promise<void> {
    const { isDurable = false, brokerFlags = [], coordinatorFlags = [] } = options;
    await this.broker.use(brokerFlags);
    for (const [index, { process: process_ }] of this.coordinators.entries()) {
      await process_.use(coordinatorFlags[index] ?? []);
    }
    for (const host of this.#allHosts) await host.emptyServers(isDurable);
    for (const process_ of this.processes) process_.start();
    const isReady = async (): Promise<boolean> =>
      (await requestBroker(this.brokerUrl, 'GET', '/epoch')).status === 200;
    await until('the broker responds', isReady, { timeoutMs: START_MS });
    await Promise.all(this.#allHosts.map((host) => host.untilResponsive(START_MS)));
    await this.#makeCluster();
    if (options.isReplicated === true) {
      const config = `/clusters/config/${this.name}`;
      const { status, text } = await requestBroker(this.brokerUrl, 'PATCH', config, {
        durability: 'replicated',
      });
      if (status !== 200) throw new Error(`cannot enable replicated durability: ${status} ${text}`);
    }
    await this.untilReplicasSynced(WAIT_MS);
  }

  async #makeCluster(): Promise<void> {
    const cluster = `/clusters/meta/${this.name}`;
    await requestBroker(this.brokerUrl, 'DELETE', cluster);
    for (const host of this.#allHosts) await this.register(host);
    for (const { proxyAddress } of this.#allHosts.slice(this.#hostCount)) {
      await requestBroker(this.brokerUrl, 'DELETE', `/proxies/meta/${proxyAddress}`);
    }
    const made = await requestBroker(this.brokerUrl, 'POST', cluster, { node_number: 4 });
    if (made.status !== 200)
      throw new Error(`cannot create the cluster: ${made.status} ${made.text}`);
  }

  #program(
    host: Host,
    name: 'undermoon-broker' | 'undermoon-coordinator',
    flags: readonly string[],
  ): HostProcess {
    const args = [...this.network.on(host), process.execPath, programFile(name), ...flags];
    return new HostProcess({ name: host.name, args: [...args, '--exit-with-parent'] });
  }

  #findHost(proxyAddress: string | undefined): DataHost {
    const found = this.#allHosts.find((host) => host.proxyAddress === proxyAddress);
    if (found === undefined) throw new Error(`no host runs the proxy ${proxyAddress}`);
    return found;
  }
}
