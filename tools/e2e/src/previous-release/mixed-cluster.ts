import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  freeClusterPort,
  freePort,
  type RedisServer,
  type RunningProgram,
  startProgram,
  startRedis,
  until,
} from '@undermoon/testkit';
import { brokerEpoch } from '../broker-http.ts';
import { untilHealthy } from '../cluster-state.ts';
import { proxyEpoch } from '../query-node.ts';

export const WAIT = { timeoutMs: 60_000, intervalMs: 100 };

/** A proxy and its Redis servers. */
export interface Host {
  readonly address: string;
  readonly standaloneAddress: string;
  readonly servers: readonly RedisServer[];
}

/** The cluster `demo` on three hosts on loopback. Each of its processes runs from a checkout of its own choice. */
export class MixedCluster implements AsyncDisposable {
  readonly name = 'demo';
  /** Has the broker's files. */
  readonly directory: string = mkdtempSync(path.join(tmpdir(), 'undermoon-releases-'));
  readonly hosts: Host[] = [];
  readonly brokerUrl: string;
  readonly #running = new Map<string, RunningProgram>();
  readonly #started = new Map<string, RunningProgram>();

  private constructor(brokerPort: number) {
    this.brokerUrl = `http://127.0.0.1:${brokerPort}`;
  }

  /** Starts nothing yet. */
  static async create(): Promise<MixedCluster> {
    return new MixedCluster(await freePort());
  }

  /** Starts three shards with one replica each, and leaves a free server on each host. */
  static async start(root: string): Promise<MixedCluster> {
    const cluster = await MixedCluster.create();
    await cluster.restartBroker(root);
    await cluster.restartCoordinators(root);
    for (const name of ['a', 'b', 'c']) {
      const host = await cluster.addHost(root);
      const servers = host.servers.map(({ address }) => address).join();
      await cluster.run(root, 'proxy', 'add', host.address, '--redis', servers, '--host', name);
    }
    await cluster.run(root, 'cluster', 'create', 'demo', '--shards', '3', '--replicas', '1');
    await untilHealthy(cluster, WAIT.timeoutMs);
    return cluster;
  }

  /** Starts a proxy and three servers, and does not register them. */
  async addHost(root: string): Promise<Host> {
    const host = {
      address: `127.0.0.1:${await freeClusterPort()}`,
      standaloneAddress: `127.0.0.1:${await freePort()}`,
      servers: await Promise.all([1, 2, 3].map(() => startRedis())),
    };
    this.hosts.push(host);
    await this.#restartProxy(host, root);
    return host;
  }

  async restartBroker(root: string): Promise<void> {
    await this.#restart('broker', root, ['--address', new URL(this.brokerUrl).host]);
    await until('the broker responds', () => brokerEpoch(this.brokerUrl), WAIT);
  }

  async restartCoordinators(root: string): Promise<void> {
    for (const id of ['1', '2']) {
      const metrics = `127.0.0.1:${await freePort()}`;
      const flags = ['--broker-address', this.brokerUrl, '--reporter-id', id];
      await this.#restart(`coordinator ${id}`, root, [...flags, '--metrics-address', metrics]);
      const isUp = async (): Promise<boolean> => (await fetch(`http://${metrics}/health`)).ok;
      await until('the coordinator works', isUp, WAIT);
    }
  }

  /** Restarts a host's proxy and its servers, which come back without the writes since their last sync. */
  async restartHost(host: Host, root: string): Promise<void> {
    await this.#stop(`proxy ${host.address}`);
    await Promise.all(host.servers.map((server) => server.restart()));
    await this.#restartProxy(host, root);
  }

  /** Kills the broker, the coordinators and the proxies. */
  async killPrograms(): Promise<void> {
    await Promise.all([...this.#running.values()].map((each) => each[Symbol.asyncDispose]()));
  }

  /** Returns the output of a checkout's `undermoon` command, and throws unless it succeeds. */
  async run(root: string, ...args: readonly string[]): Promise<string> {
    const options = { cwd: this.directory, env: { UNDERMOON_BROKER: this.brokerUrl } };
    const file = path.join(root, 'apps/undermoon/dist/cli.js');
    const { code, stdout, stderr } = await startProgram(file, args, options).ended;
    if (code !== 0) throw new Error(`undermoon ${args.join(' ')}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Writes the output of every program to a new directory, and returns its path. */
  saveLogs(): string {
    const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-releases-logs-'));
    for (const [name, { stdout, stderr }] of this.#started)
      writeFileSync(path.join(directory, `${name}.log`), stdout + stderr);
    return directory;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.killPrograms();
    await Promise.all(this.hosts.flatMap(({ servers }) => servers.map((each) => each.stop())));
    rmSync(this.directory, { recursive: true, force: true });
  }

  async #stop(name: string): Promise<void> {
    const program = this.#running.get(name);
    program?.kill();
    await program?.ended;
  }

  async #restartProxy({ address, standaloneAddress }: Host, root: string): Promise<void> {
    const flags = ['--address', address, '--standalone-address', standaloneAddress];
    await this.#restart(`proxy ${address}`, root, flags);
    await until('the proxy responds', () => proxyEpoch(address), WAIT);
  }

  async #restart(name: string, root: string, args: readonly string[]): Promise<void> {
    await this.#stop(name);
    const file = path.join(root, `apps/undermoon-${name.split(' ')[0]}/dist/cli.js`);
    const program = startProgram(file, args, { cwd: this.directory });
    this.#running.set(name, program);
    this.#started.set(`${this.#started.size}-${name.replace(' ', '-')}`, program);
  }
}
