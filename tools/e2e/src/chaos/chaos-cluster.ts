import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { until } from '@undermoon/testkit';
import { askBroker, clusterDocument, failedProxies, registerProxy } from '../broker-http.ts';
import { fetchSyncAges, untilHealthy } from '../cluster-state.ts';
import { lastLines } from '../last-lines.ts';
import { askText } from '../node-facts.ts';
import { programFile } from '../programs.ts';
import { DataHost } from './data-host.ts';
import { LAB_DIR } from './enter-lab.ts';
import { HostProcess } from './host-process.ts';
import type { Host, Network } from './network.ts';

/** A busy machine may take long to start a dozen programs. */
const START_MS = 120_000;
const WAIT_MS = 30_000;
const DATA_HOSTS = 4;
const BROKER_PORT = 7799;
const COORDINATOR_PORT = 6699;

/** What a cluster is made of. Everything that is left out has the default of the product. */
export interface ChaosClusterOptions {
  /** Hosts with a proxy and two Redis servers, of which two make the cluster. Default, and at most, 4. */
  readonly dataHosts?: number;
  /** Whether the Redis servers write an append-only file. Default: no. */
  readonly isDurable?: boolean;
  /** Whether writes are acknowledged once the replica has them, too. Default: no. */
  readonly isReplicated?: boolean;
  readonly brokerFlags?: readonly string[];
  /** For the first and the second coordinator. */
  readonly coordinatorFlags?: readonly (readonly string[])[];
}

/** A coordinator on a host of its own. */
export interface CoordinatorHost {
  readonly host: Host;
  readonly process: HostProcess;
}

/** The two hosts that serve the cluster's slots; `owner` has the first of them. */
export interface Pair {
  readonly owner: DataHost;
  readonly partner: DataHost;
}

/** The programs of a cluster, each on its host of the lab's network. */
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

  /** Those that the cluster may use in this round. */
  get dataHosts(): readonly DataHost[] {
    return this.#allHosts.slice(0, this.#hostCount);
  }

  get processes(): readonly HostProcess[] {
    const control = [this.broker, ...this.coordinators.map((one) => one.process)];
    return [...control, ...this.#allHosts.flatMap((host) => host.processes)];
  }

  /**
   * Makes a new cluster. Programs that run go on, since starting them takes the longest, but nothing else is left of what
   * was before.
   */
  async renew(options: ChaosClusterOptions): Promise<void> {
    this.#hostCount = options.dataHosts ?? DATA_HOSTS;
    for (const process_ of this.processes) process_.forgetLog();
    try {
      await this.#renew(options).catch(async () => {
        // The last round may have left something that is beyond repair.
        await this.end();
        for (const file of readdirSync(this.brokerDir)) rmSync(path.join(this.brokerDir, file));
        await this.#renew(options);
      });
    } catch (error) {
      const tails = this.processes.map(({ name, log }) => `--- ${name}\n${lastLines(log)}`);
      throw new Error(`the cluster did not start\n${tails.join('\n')}`, { cause: error });
    }
  }

  /** Ends all programs. */
  async end(): Promise<void> {
    await Promise.all(this.processes.map((process_) => process_.kill()));
  }

  /** Starts what does not run. */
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

  /** Fails a member over although it is well; a spare takes its place. */
  async replace(member: DataHost): Promise<void> {
    const request = `/proxies/failover/${member.proxyAddress}`;
    const isGone = async (): Promise<boolean> => {
      const { owner, partner } = await this.pair();
      if (owner !== member && partner !== member) return true;
      await askBroker(this.brokerUrl, 'POST', request);
      return false;
    };
    await until(`${member.host.name} is replaced`, isGone, { timeoutMs: WAIT_MS });
  }

  /** Who serves now. */
  async pair(): Promise<Pair> {
    const { nodes } = await clusterDocument(this.brokerUrl, this.name);
    const owner = nodes.find(({ slots }) => slots[0]?.range_list[0]?.[0] === 0)?.proxy_address;
    const partner = nodes.find(({ proxy_address: address }) => address !== owner)?.proxy_address;
    return { owner: this.#hostOf(owner), partner: this.#hostOf(partner) };
  }

  /** All hosts of the cluster, which has more than two while slots move. */
  async members(): Promise<readonly DataHost[]> {
    const { nodes } = await clusterDocument(this.brokerUrl, this.name);
    const addresses = new Set(nodes.map(({ proxy_address: address }) => address));
    return [...addresses].map((address) => this.#hostOf(address));
  }

  /** Sets a setting of all Redis servers that answer. */
  async configureServers(name: string, value: string): Promise<void> {
    const servers = this.dataHosts.flatMap((host) => host.serverAddresses);
    await Promise.allSettled(
      servers.map((server) => askText(server, 'CONFIG', 'SET', name, value)),
    );
  }

  /** Waits until the cluster serves all slots and all replicas are in step, without the pause before copies. */
  async untilCopied(timeoutMs: number): Promise<void> {
    // A master waits for further replicas before it sends a copy, by default for five seconds.
    await this.configureServers('repl-diskless-sync-delay', '0');
    await untilHealthy(this, timeoutMs);
    await this.configureServers('repl-diskless-sync-delay', '5');
    await until('proxies know of their copies', () => this.#knowsCopies(), { timeoutMs });
  }

  /** Whether the hosts of each chunk could take over from each other. */
  async #knowsCopies(): Promise<boolean> {
    const ages = await fetchSyncAges(
      (await this.members()).map(({ proxyAddress }) => proxyAddress),
    );
    return ages.length > 0 && !ages.includes(null);
  }

  /** Proxies that the broker holds for failed. */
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
      (await askBroker(this.brokerUrl, 'GET', '/epoch')).status === 200;
    await until('the broker answers', isReady, { timeoutMs: START_MS });
    await Promise.all(this.#allHosts.map((host) => host.untilAnswers(START_MS)));
    await this.#makeCluster();
    if (options.isReplicated === true) {
      const config = `/clusters/config/${this.name}`;
      const { status, text } = await askBroker(this.brokerUrl, 'PATCH', config, {
        durability: 'replicated',
      });
      if (status !== 200) throw new Error(`no replicated writes: ${status} ${text}`);
    }
    await this.untilCopied(WAIT_MS);
  }

  async #makeCluster(): Promise<void> {
    const cluster = `/clusters/meta/${this.name}`;
    await askBroker(this.brokerUrl, 'DELETE', cluster);
    for (const host of this.#allHosts) await this.register(host);
    for (const { proxyAddress } of this.#allHosts.slice(this.#hostCount)) {
      await askBroker(this.brokerUrl, 'DELETE', `/proxies/meta/${proxyAddress}`);
    }
    const made = await askBroker(this.brokerUrl, 'POST', cluster, { node_number: 4 });
    if (made.status !== 200) throw new Error(`no cluster: ${made.status} ${made.text}`);
  }

  #program(
    host: Host,
    name: 'undermoon-broker' | 'undermoon-coordinator',
    flags: readonly string[],
  ): HostProcess {
    const words = [...this.network.on(host), process.execPath, programFile(name), ...flags];
    return new HostProcess({ name: host.name, words: [...words, '--exit-with-parent'] });
  }

  #hostOf(proxyAddress: string | undefined): DataHost {
    const found = this.#allHosts.find((host) => host.proxyAddress === proxyAddress);
    if (found === undefined) throw new Error(`no host of the proxy ${proxyAddress}`);
    return found;
  }
}
