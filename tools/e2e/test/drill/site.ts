import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { balanceMasters, createCluster, listProxies, registerProxy } from '@undermoon/admin';
import { CLIENT_PORTS } from '@undermoon/cluster-meta';
import {
  createTestTls,
  type EtcdCluster,
  findEngine,
  findValkey,
  freePorts,
  type ProgramEnd,
  type RedisServer,
  type RunningProgram,
  startEtcd,
  startProgram,
  startRedis,
  type TestTls,
  until,
} from '@undermoon/testkit';
import { clusterDocument, TEST_BROKER_TOKEN } from '../../src/broker-http.ts';
import { lastLines } from '../../src/last-lines.ts';
import { programFile, type ProgramName } from '../../src/programs.ts';

export const CLUSTER = 'shop';
/** A key of the first shard. */
export const KEY = '{b}';
export const CLIENTS_MAX = 200;
export const MAX_MEMORY_BYTES = 32 * 2 ** 20;
export const WAIT = { timeoutMs: 40_000, intervalMs: 250 };

const CONTROL_PASSWORD = 'test-control-password';
const HOST_COUNT = 4;
const COORDINATOR_SETTINGS = { balance_roles: false };

type Settings = Record<string, string | number | boolean>;

/** A broker, coordinator or proxy that keeps its address across restarts. */
export class Service {
  readonly address: string;
  /** Changes take effect at the next start. */
  readonly settings: Settings;
  readonly #name: ProgramName;
  #program: RunningProgram | null = null;

  constructor(name: ProgramName, address: string, settings: Settings) {
    this.#name = name;
    this.address = address;
    const listener =
      name === 'undermoon-coordinator'
        ? { metrics_address: address, reporter_id: address }
        : { address };
    this.settings = { ...listener, control_password: CONTROL_PASSWORD, ...settings };
  }

  /** `null` after `kill`. */
  get program(): RunningProgram | null {
    return this.#program;
  }

  /** Starts the process unless it is running, and waits until it listens. */
  async start(): Promise<void> {
    const variables = Object.entries(this.settings).map(
      ([name, value]) => [`UNDERMOON_${name.toUpperCase()}`, String(value)] as const,
    );
    this.#program ??= startProgram(programFile(this.#name), ['--json', '--exit-with-parent'], {
      env: Object.fromEntries(variables),
    });
    await this.#program.firstLine;
  }

  async kill(): Promise<void> {
    const program = this.#program;
    this.#program = null;
    await program?.[Symbol.asyncDispose]();
  }
}

/** A proxy and its two Redis servers. */
class Host {
  readonly proxy: Service;
  readonly standaloneAddress: string;
  readonly replicaAddress: string;
  servers: readonly RedisServer[] = [];

  constructor([address = '', ...others]: readonly string[]) {
    const ports = Object.fromEntries(
      CLIENT_PORTS.map((name, index) => [`${name}_address`, others[index]!]),
    );
    this.standaloneAddress = ports['standalone_address']!;
    this.replicaAddress = ports['replica_address']!;
    this.proxy = new Service('undermoon-proxy', address, {
      ...ports,
      clients_max: CLIENTS_MAX,
    });
  }

  /** Replaces the servers with empty ones on the same ports. Valkey is preferred, so that an older engine exists. */
  async installServers(engine = findValkey() ?? findEngine().path): Promise<void> {
    const ports =
      this.servers.length > 0 ? this.servers.map(({ port }) => port) : await freePorts(2);
    await Promise.all(this.servers.map((server) => server.stop()));
    const args = ['--appendonly', 'yes', '--maxmemory', `${MAX_MEMORY_BYTES}`];
    this.servers = await Promise.all(ports.map((port) => startRedis({ port, engine, args })));
  }

  /** Starts whatever is not running. */
  async start(): Promise<void> {
    for (const server of this.servers) if (!server.isRunning) await server.restart();
    await this.proxy.start();
  }

  async kill(): Promise<void> {
    await Promise.all([this.proxy, ...this.servers].map((process) => process.kill()));
  }
}

/** Where the shard of `KEY` runs. */
export interface Placement {
  readonly host: Host;
  readonly master: RedisServer;
  readonly partner: Host;
  readonly replica: RedisServer;
  readonly spares: readonly Host[];
}

/** Three etcd members, three brokers, three coordinators, a cluster on two hosts, and two spare hosts. */
export class Site {
  etcd: EtcdCluster | null = null;
  brokers: readonly Service[] = [];
  coordinators: readonly Service[] = [];
  readonly hosts: Host[] = [];
  /** Has the role `operate`. */
  onCallToken = '';
  readonly #cacheDirectory = mkdtempSync(path.join(tmpdir(), 'undermoon-drill-'));
  #tls: TestTls | null = null;

  /** A broker that is running. */
  get brokerUrl(): string {
    return `http://${this.brokers.find(({ program }) => program !== null)?.address}`;
  }

  /** The options for one call of `@undermoon/admin`. */
  get admin() {
    const proxies = { username: 'undermoon', password: CONTROL_PASSWORD };
    return {
      broker: this.brokerUrl,
      token: TEST_BROKER_TOKEN,
      credentials: { proxies, servers: null },
      signal: AbortSignal.timeout(WAIT.timeoutMs),
    };
  }

  get services(): readonly Service[] {
    return [...this.brokers, ...this.coordinators, ...this.hosts.map(({ proxy }) => proxy)];
  }

  /** Call `stop` even if this fails. */
  async start(): Promise<void> {
    this.etcd = await startEtcd(3);
    const endpoints = this.etcd.members.map(({ relay }) => relay.address);
    const storage = { storage_type: 'etcd', etcd_endpoints: endpoints.join() };
    const brokers = await reserveAddresses(3);
    this.brokers = brokers.map(
      (address) =>
        new Service('undermoon-broker', address, {
          ...storage,
          replacement_delay_ms: 0,
          token: TEST_BROKER_TOKEN,
        }),
    );
    const access = { broker_address: brokers.join(), broker_token: TEST_BROKER_TOKEN };
    this.coordinators = (await reserveAddresses(3)).map(
      (address) =>
        new Service('undermoon-coordinator', address, { ...COORDINATOR_SETTINGS, ...access }),
    );
    while (this.hosts.length < HOST_COUNT)
      this.hosts.push(new Host(await reserveAddresses(1 + CLIENT_PORTS.length)));
    for (const host of this.hosts) await host.installServers();
    for (const service of this.services) await service.start();
    for (const host of this.hosts) await this.register(host);
    await createCluster({ ...this.admin, cluster: CLUSTER, shards: 2 });
    const { code, stdout, stderr } = await this.runCli(
      ['token', 'create', 'on-call', '--role', 'operate'],
      'admin',
    );
    if (code !== 0) throw new Error(`cannot create the on-call token: ${stderr}`);
    this.onCallToken = stdout.trim();
  }

  /** Returns certificate files that last until `stop`. */
  async issueCertificate(): Promise<TestTls['options']> {
    this.#tls ??= await createTestTls();
    return this.#tls.options;
  }

  async register(host: Host): Promise<void> {
    await registerProxy({
      ...this.admin,
      cluster: CLUSTER,
      address: host.proxy.address,
      replicaAddress: host.replicaAddress,
      redis: host.servers.map(({ address }) => address),
      host: `host-${this.hosts.indexOf(host) + 1}`,
      skipCheck: true,
    });
  }

  /** Brings back the hosts that an incident has left down, and gives each member one master again. */
  async restoreHosts(): Promise<void> {
    for (const host of this.hosts) await host.start();
    for (const { address, state } of await listProxies(this.admin))
      if (state === 'failed') await registerProxy({ ...this.admin, address, skipCheck: true });
    // The broker refuses until the replicas are in sync.
    const balance = () => balanceMasters({ ...this.admin, cluster: CLUSTER }).then(() => true);
    await until('the masters are balanced', balance, WAIT);
  }

  async locate(): Promise<Placement> {
    const { nodes } = await clusterDocument(this.brokerUrl, CLUSTER);
    const node = nodes.find(({ slots }) => slots[0]?.range_list[0]?.[0] === 0)!;
    const servers = this.hosts.flatMap((host) => host.servers.map((server) => ({ host, server })));
    const find = (address?: string) => servers.find(({ server }) => server.address === address)!;
    const { host, server: master } = find(node.address);
    const { host: partner, server: replica } = find(node.repl.peers[0]?.node_address);
    const members = new Set(nodes.map(({ address }) => find(address).host));
    const spares = this.hosts.filter((candidate) => !members.has(candidate));
    return { host, master, partner, replica, spares };
  }

  /** Runs `undermoon` with the addresses of all brokers. Only `admin` has the control password. */
  runCli(argv: readonly string[], caller: 'on-call' | 'admin'): Promise<ProgramEnd> {
    const env = {
      UNDERMOON_BROKER: this.brokers.map(({ address }) => address).join(),
      UNDERMOON_BROKER_TOKEN: caller === 'admin' ? TEST_BROKER_TOKEN : this.onCallToken,
      XDG_CACHE_HOME: this.#cacheDirectory,
      ...(caller === 'admin' && { UNDERMOON_CONTROL_PASSWORD: CONTROL_PASSWORD }),
    };
    const program = startProgram(programFile('undermoon'), argv, { env });
    program.endInput();
    return program.ended;
  }

  formatLogTails(): string {
    const format = ({ address, program }: Service) =>
      `--- ${address}\n${lastLines(program?.stderr ?? '')}`;
    return this.services.map(format).join('\n');
  }

  async stop(): Promise<void> {
    await Promise.all(this.services.map((service) => service.kill()));
    await Promise.all(this.hosts.flatMap(({ servers }) => servers.map((server) => server.stop())));
    await this.etcd?.[Symbol.asyncDispose]();
    await this.#tls?.[Symbol.asyncDispose]();
    rmSync(this.#cacheDirectory, { recursive: true, force: true });
  }
}

async function reserveAddresses(count: number): Promise<string[]> {
  return (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
}
