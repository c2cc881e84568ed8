import { appendFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { createCluster, listProxies, registerProxy } from '@undermoon/admin';
import { type BrokerClient, createBrokerClient } from '@undermoon/broker-api/client';
import { findEtcd, slotTags, until } from '@undermoon/testkit';
import { TEST_BROKER_TOKEN } from '../broker-http.ts';
import { CONTROL_PASSWORD, createProgram, DataHost } from '../chaos/data-host.ts';
import { LAB_DIR, logEvent } from '../chaos/enter-lab.ts';
import { HostProcess } from '../chaos/host-process.ts';
import { programFile } from '../programs.ts';
import { queryText } from '../query-node.ts';
import { runTool } from '../run-tool.ts';
import type { DrillNetwork } from './drill-network.ts';
import { isHistorical, type StatusRun } from './oracles.ts';
import { type Layout, PORTS, type Server } from './plan.ts';

const START = { timeoutMs: 120_000, intervalMs: 500 };
const HOST_COUNT = 4;
const CONTROL_HOST_COUNT = 3;
const CREDENTIALS = {
  proxies: { username: 'undermoon', password: CONTROL_PASSWORD },
  servers: null,
};

/** A host with everything that runs on it. */
export interface Machine {
  readonly data: DataHost;
  readonly control: Partial<Record<'etcd' | 'broker' | 'coordinator', HostProcess>>;
  readonly processes: readonly HostProcess[];
}

/**
 * Four hosts with a proxy and two Redis servers each. Three of them start with three shards, and also run etcd, a
 * broker and a coordinator, as after `undermoon init`. The fourth starts as a spare.
 */
export class DrillSite {
  readonly network: DrillNetwork;
  /** By IP address. */
  readonly machines: ReadonlyMap<string, Machine>;
  /** The result of the last successful `refreshLayout`. */
  layout: Layout;
  readonly #brokerUrls: string;
  readonly #client: BrokerClient;

  constructor(network: DrillNetwork) {
    this.network = network;
    const hosts = Array.from({ length: HOST_COUNT }, (_, i) => network.host(`host${i + 1}`));
    const controlHosts = hosts.slice(0, CONTROL_HOST_COUNT).map(({ ip }) => ip);
    const brokers = controlHosts.map((ip) => `${ip}:${PORTS.broker}`);
    this.machines = new Map(
      hosts.map((host) => {
        const data = new DataHost(network, host, 2);
        const control = controlHosts.includes(host.ip)
          ? createControlPlane(network, data, controlHosts)
          : {};
        const processes = [...Object.values(control), ...data.processes];
        return [host.ip, { data, control, processes }];
      }),
    );
    this.layout = { shards: [], spares: [], members: [], controlHosts };
    this.#brokerUrls = brokers.map((address) => `http://${address}`).join();
    this.#client = createBrokerClient({ brokers, token: TEST_BROKER_TOKEN, timeoutMs: 1500 });
  }

  getMachine(host: string): Machine {
    const machine = this.machines.get(host);
    if (machine === undefined) throw new Error(`no host has the address ${host}`);
    return machine;
  }

  /** Starts an empty cluster, in place of any earlier one. */
  async rebuild(): Promise<void> {
    await this.stop();
    const machines = [...this.machines.values()];
    for (const { data, processes } of machines) {
      rmSync(getEtcdDir(data), { recursive: true, force: true });
      for (const server of data.servers) server.wipe();
      for (const process_ of processes) process_.start();
    }
    await until('the broker responds', () => listProxies(this.#admin()), START);
    for (const [index, { data }] of machines.entries()) {
      if (index === CONTROL_HOST_COUNT)
        await createCluster({ ...this.#admin(), cluster: 'demo', shards: index, replicas: 1 });
      const { proxyAddress: address, replicaAddress } = data;
      const redis = data.servers.map((server) => server.address);
      for (const node of [address, ...redis])
        await until(`${node} responds`, () => queryText(node, 'PING'), START);
      const register = () =>
        registerProxy({ ...this.#admin(), address, redis, replicaAddress, cluster: 'demo' }).then(
          () => true,
        );
      await until(`${address} is registered`, register, START);
    }
    await this.refreshLayout();
  }

  async stop(): Promise<void> {
    const processes = [...this.machines.values()].flatMap((machine) => machine.processes);
    await Promise.all(processes.map((process_) => process_.kill()));
  }

  /**
   * Acts as an operator after a fault has ended: starts what has exited, and runs `proxy undrain` and `proxy add`.
   * Otherwise a proxy would be held back for longer after each round.
   */
  async repair(): Promise<void> {
    for (const { data, processes } of this.machines.values()) {
      for (const server of data.servers) if (server.hasCorruptAof) server.repairAof();
      for (const process_ of processes) process_.start();
    }
    for (const { address, state } of await listProxies(this.#admin(5000))) {
      await this.#client.undrainProxy(address);
      if (state !== 'failed') continue;
      await registerProxy({ ...this.#admin(5000), address, skipCheck: true });
      logEvent(`register ${address} again`);
    }
  }

  /** Checks whether the broker's monitor sees no problem, which is much cheaper than `runStatus`. */
  async isQuiet(): Promise<boolean> {
    const { problems } = await this.#client.call('problems', {});
    return (
      problems?.every(
        (each) => (each.severity === 'info' && !each.isProgress) || isHistorical(each.message),
      ) ?? false
    );
  }

  async refreshLayout(): Promise<void> {
    const [topology, failed, reported] = await Promise.all([
      this.#client.topology(),
      this.#client.failedProxies(),
      // A proxy that is down is marked as failed only after the replacement delay.
      this.#client.failures(),
    ]);
    const [cluster] = topology.clusters.values();
    if (cluster === undefined) throw new Error('the broker has no cluster');
    const used = new Set<string>(
      cluster.shards.flatMap(({ servers }) => servers.map(({ address }) => address)),
    );
    this.layout = {
      controlHosts: this.layout.controlHosts,
      shards: cluster.shards.map(({ id, master, servers, slots }) => ({
        id,
        key: `{${slotTags()[slots[0]?.[0] ?? 0]}}drill`,
        master: toServer(master),
        replicas: servers.flatMap(({ address }) => (address === master ? [] : toServer(address))),
      })),
      spares: [...this.machines.values()]
        .flatMap(({ data }) => data.servers)
        .flatMap(({ address }) => (used.has(address) ? [] : toServer(address))),
      members: cluster.proxies.flatMap((proxy) =>
        failed.includes(proxy) || reported.includes(proxy) ? [] : toServer(proxy).host,
      ),
    };
  }

  /** Runs `undermoon status` on the clients' host, and appends its output to `status.log`. */
  async runStatus(): Promise<StatusRun> {
    const args = ['--no-opt', programFile('undermoon'), 'status', '--broker', this.#brokerUrls];
    const env = {
      XDG_CACHE_HOME: LAB_DIR,
      NODE_COMPILE_CACHE: path.join(LAB_DIR, 'compile-cache'),
      UNDERMOON_BROKER_TOKEN: TEST_BROKER_TOKEN,
      UNDERMOON_CONTROL_PASSWORD: CONTROL_PASSWORD,
    };
    const startedAt = new Date().toISOString();
    const run = await runTool(process.execPath, args, { env, timeoutMs: 60_000 });
    const title = `status from ${startedAt} exits with ${run.code}`;
    logEvent(title);
    appendFileSync(path.join(LAB_DIR, 'status.log'), `# ${title}\n${run.stdout}${run.stderr}\n`);
    return run;
  }

  #admin(timeoutMs: number = START.timeoutMs) {
    const signal = AbortSignal.timeout(timeoutMs);
    return { broker: this.#brokerUrls, token: TEST_BROKER_TOKEN, credentials: CREDENTIALS, signal };
  }
}

function createControlPlane(
  network: DrillNetwork,
  data: DataHost,
  hosts: readonly string[],
): Machine['control'] {
  const { host } = data;
  const list = (port: number): string => hosts.map((ip) => `${ip}:${port}`).join();
  const clientUrl = `http://${host.ip}:${PORTS.etcd}`;
  const peerUrl = `http://${host.ip}:${PORTS.etcdPeer}`;
  const etcdFlags = toFlags({
    name: host.ip,
    'data-dir': getEtcdDir(data),
    'listen-client-urls': clientUrl,
    'advertise-client-urls': clientUrl,
    'listen-peer-urls': peerUrl,
    'initial-advertise-peer-urls': peerUrl,
    'initial-cluster': hosts.map((ip) => `${ip}=http://${ip}:${PORTS.etcdPeer}`).join(),
  });
  const brokerFlags = toFlags({
    address: `${host.ip}:${PORTS.broker}`,
    'storage-type': 'etcd',
    'etcd-endpoints': list(PORTS.etcd),
  });
  const coordinatorFlags = toFlags({
    'metrics-address': `${host.ip}:${PORTS.coordinator}`,
    'broker-address': list(PORTS.broker),
  });
  const args = [...network.on(host), findEtcd() ?? 'etcd', ...etcdFlags];
  return {
    etcd: new HostProcess({ name: `${host.name}-etcd`, args, isSupervised: true }),
    broker: createProgram(network, host, 'undermoon-broker', brokerFlags),
    coordinator: createProgram(network, host, 'undermoon-coordinator', coordinatorFlags),
  };
}

function toFlags(values: Readonly<Record<string, string>>): string[] {
  return Object.entries(values).map(([name, value]) => `--${name}=${value}`);
}

function getEtcdDir({ disk }: DataHost): string {
  return path.join(disk.path, 'etcd');
}

function toServer(address: string): Server {
  const [host = '', port] = address.split(':');
  return { host, port: Number(port) };
}
