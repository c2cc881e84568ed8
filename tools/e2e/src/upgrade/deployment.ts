import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  freePort,
  type LoggingProcess,
  type RedisServer,
  type RunningProgram,
  startExecutable,
  startProgram,
  startRedis,
  until,
} from '@undermoon/testkit';
import {
  brokerEpoch,
  type ClusterDocument,
  clusterDocument,
  registerProxy,
  requestBroker,
} from '../broker-http.ts';
import { programFile } from '../programs.ts';
import { proxyEpoch } from '../query-node.ts';

/** The longest wait is for a spare, which the new broker uses after 60 seconds. */
export const WAIT = { timeoutMs: 90_000, intervalMs: 100 };
export const CLUSTER = 'demo';
export const OLD_PROGRAMS = {
  broker: 'mem_broker',
  coordinator: 'coordinator',
  proxy: 'server_proxy',
};

/** `old` is undermoon 0.6.2. */
export type Version = 'old' | 'new';
type Settings = Readonly<Record<string, string>>;

/** A broker, coordinator or proxy, which keeps its address when it changes its version. */
export interface Component {
  readonly kind: keyof typeof OLD_PROGRAMS;
  readonly address: string;
  version: Version;
  program?: RunningProgram;
}

/** A proxy and its two servers. */
export interface Host extends Component {
  readonly servers: readonly RedisServer[];
}

/** The processes of one system on loopback, in any mix of versions. */
export class Deployment {
  readonly directory: string = mkdtempSync(path.join(tmpdir(), 'undermoon-upgrade-'));
  readonly broker: Component;
  readonly coordinator: Component;
  readonly hosts: Host[] = [];
  readonly #oldPrograms: string;
  readonly #started = new Map<string, RunningProgram>();

  private constructor(oldPrograms: string, broker: Component, coordinator: Component) {
    this.#oldPrograms = oldPrograms;
    this.broker = broker;
    this.coordinator = coordinator;
  }

  /** Starts undermoon 0.6.2 from the directory `oldPrograms`, with one chunk and two spares. */
  static async start(oldPrograms: string): Promise<Deployment> {
    const system = new Deployment(
      oldPrograms,
      await reserve('broker'),
      await reserve('coordinator'),
    );
    await system.startBroker('old');
    for (let count = 0; count < 4; count++) {
      const host = {
        ...(await reserve('proxy')),
        servers: await Promise.all([startRedis(), startRedis()]),
      };
      system.hosts.push(host);
      await system.restartProxy(host, 'old');
      await system.register(host);
    }
    await system.request('POST', `/clusters/meta/${CLUSTER}`, { node_number: 4 });
    await system.restartCoordinator('old');
    return system;
  }

  get servers(): RedisServer[] {
    return this.hosts.flatMap(({ servers }) => servers);
  }

  /** Every broker, coordinator and proxy that has been started, including those that have exited. */
  get processes(): LoggingProcess[] {
    return [...this.#started].map(([name, program]) => ({
      name,
      readLog: () => program.stdout + program.stderr,
    }));
  }

  get #brokerUrl(): string {
    return `http://${this.broker.address}`;
  }

  async startBroker(version: Version, settings: Settings = {}): Promise<void> {
    await this.#restart(this.broker, version, settings);
    await until('the broker responds', () => brokerEpoch(this.#brokerUrl), WAIT);
  }

  restartCoordinator(version: Version, settings: Settings = {}): Promise<void> {
    return this.#restart(this.coordinator, version, {
      broker_address: this.broker.address,
      ...settings,
    });
  }

  async restartProxy(host: Host, version: Version): Promise<void> {
    await this.#restart(host, version, { announce_address: host.address });
    await until('the proxy responds', () => proxyEpoch(host.address), WAIT);
  }

  async stop({ program }: Component, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    program?.kill(signal);
    await program?.ended;
  }

  async register(host: Host): Promise<void> {
    await registerProxy(this.#brokerUrl, {
      proxy_address: host.address,
      host: `host${this.hosts.indexOf(host)}`,
      nodes: host.servers.map(({ address }) => address),
    });
  }

  /** Returns the body of the broker's response, and throws unless the request succeeds. */
  async request(method: string, route: string, body?: object): Promise<string> {
    const { status, text } = await requestBroker(this.#brokerUrl, method, route, body);
    if (status !== 200) throw new Error(`${method} ${route}: ${status} ${text}`);
    return text;
  }

  fetchCluster(): Promise<ClusterDocument> {
    return clusterDocument(this.#brokerUrl, CLUSTER);
  }

  async listHosts(): Promise<Record<'members' | 'spares', Host[]>> {
    const { nodes } = await this.fetchCluster();
    const members = this.hosts.filter(({ address }) =>
      nodes.some((node) => node.proxy_address === address),
    );
    return { members, spares: this.hosts.filter((host) => !members.includes(host)) };
  }

  /** Returns the output of the `undermoon` command, and throws unless it succeeds. */
  async runCommand(...args: string[]): Promise<string> {
    const argv = [...args, '--broker', this.broker.address];
    const { code, stdout, stderr } = await startProgram(programFile('undermoon'), argv, {
      cwd: this.directory,
    }).ended;
    if (code !== 0) throw new Error(`undermoon ${args.join(' ')}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Writes the output of every process to a new directory, and returns its path. */
  saveLogs(): string {
    const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-upgrade-logs-'));
    for (const each of this.processes)
      writeFileSync(path.join(directory, `${each.name}.log`), each.readLog());
    for (const { port, log } of this.servers)
      writeFileSync(path.join(directory, `server-${port}.log`), log);
    return directory;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(
      [...this.#started.values(), ...this.servers].map((each) => each[Symbol.asyncDispose]()),
    );
    rmSync(this.directory, { recursive: true, force: true });
  }

  async #restart(component: Component, version: Version, settings: Settings): Promise<void> {
    await this.stop(component);
    const { kind, address } = component;
    const env: Record<string, string> = { UNDERMOON_ADDRESS: address };
    if (version === 'old') env['RUST_LOG'] = 'warn';
    for (const [name, value] of Object.entries(settings))
      env[`UNDERMOON_${name.toUpperCase()}`] = value;
    if (version === 'new' && kind !== 'coordinator')
      env['UNDERMOON_ALLOW_UNAUTHENTICATED_CONTROL'] = 'true';
    if (version === 'new' && kind === 'proxy') env['UNDERMOON_PROTECTED_MODE'] = 'false';
    const options = { env, cwd: this.directory };
    component.version = version;
    component.program =
      version === 'old'
        ? startExecutable([path.resolve(this.#oldPrograms, OLD_PROGRAMS[kind])], options)
        : startProgram(programFile(`undermoon-${kind}`), [], options);
    this.#started.set(`${this.#started.size}-${version}-${kind}-${address}`, component.program);
  }
}

async function reserve(kind: Component['kind']): Promise<Component> {
  return { kind, address: `127.0.0.1:${await freePort()}`, version: 'old' };
}
