import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import {
  CLIENT_PORTS,
  type ClientPort,
  deriveRedisSettings,
  formatRedisFlags,
  getControlPort,
  HOST_PORTS,
} from '@undermoon/cluster-meta';
import { findEngine } from '@undermoon/testkit';
import { TEST_BROKER_TOKEN } from '../broker-http.ts';
import { type Connect, connectWith, type Dial, dialPlain } from '../databases.ts';
import { programFile, type ProgramName } from '../programs.ts';
import { Disk } from './disk.ts';
import { LAB_DIR, logEvent } from './enter-lab.ts';
import { HostProcess } from './host-process.ts';
import type { Heal, Host, Network } from './network.ts';
import type { LabSecurity } from './security.ts';

const CONTROL_PORT = getControlPort(HOST_PORTS.proxy);

export const CONTROL_PASSWORD = 'test-control-password';

/** Lab hosts are not on loopback, so the control plane needs credentials. Clients need none. */
const CREDENTIALS: Partial<Record<ProgramName, Readonly<Record<string, string>>>> = {
  'undermoon-proxy': { UNDERMOON_PROTECTED_MODE: 'false' },
  'undermoon-broker': { UNDERMOON_TOKEN: TEST_BROKER_TOKEN },
  'undermoon-coordinator': { UNDERMOON_BROKER_TOKEN: TEST_BROKER_TOKEN },
};

/** The settings of failure handling. */
export interface Timeouts {
  readonly failureTimeoutMs: number;
  readonly replacementDelayMs: number;
  readonly returnAfterMs?: number;
}

/** The settings that all hosts of a lab share. */
export interface HostOptions {
  readonly timeouts?: Timeouts | undefined;
  /** Per proxy. Default: 1. */
  readonly threads?: number | undefined;
  /** Requires TLS and passwords on every connection. */
  readonly security?: LabSecurity | undefined;
  /** The entry point of a modified proxy. Default: the built one. */
  readonly proxyFile?: string | undefined;
  /** Leaves V8's optimizer on, for measurements of speed. */
  readonly isOptimized?: boolean;
}

/** A Redis server with the settings of a deployed host. It also allows DEBUG, with which tests stall it. */
export class LabRedis extends HostProcess {
  readonly address: string;
  readonly #dir: string;

  constructor(
    network: Network,
    host: Host,
    port: number,
    {
      flags = [],
      parentDir = LAB_DIR,
      program = serverFile(),
    }: { flags?: readonly string[]; parentDir?: string; program?: string | undefined },
  ) {
    const name = `${host.name}-redis-${port}`;
    const cwd = path.join(parentDir, name);
    const settings = {
      ...deriveRedisSettings(),
      port,
      bind: host.ip,
      'protected-mode': false,
      'enable-debug-command': true,
    };
    const args = [...network.on(host), program, ...formatRedisFlags(settings), ...flags];
    // A replica exits when it cannot write to its disk.
    super({ name, cwd, args, isSupervised: true });
    mkdirSync(cwd, { recursive: true });
    this.address = `${host.ip}:${port}`;
    this.#dir = cwd;
  }

  /** True if the last start has failed on the AOF. Redis corrupts it when it retries a write after a full disk. */
  get hasCorruptAof(): boolean {
    return /Bad file format reading the append only file.*\n$/.test(this.log);
  }

  /** Truncates the AOF before its first invalid command, as Redis advises. */
  repairAof(): void {
    const manifest = path.join(this.#dir, 'appendonlydir/appendonly.aof.manifest');
    // A server that is started by a script, like the one in .tools/bin, never sees `argv0`.
    const sibling = path.join(findEngine().path, '../redis-check-aof');
    const checker = existsSync(sibling) ? sibling : serverFile();
    spawnSync(checker, ['--fix', manifest], { argv0: 'redis-check-aof', input: 'y\n' });
  }

  /** Deletes the server's files. It must not be running. */
  wipe(): void {
    logEvent(`wipe ${this.name}`);
    for (const file of readdirSync(this.#dir)) {
      rmSync(path.join(this.#dir, file), { recursive: true, force: true });
    }
  }
}

/** A host with a proxy and its Redis servers. */
export class DataHost {
  readonly host: Host;
  readonly proxyAddress: string;
  readonly standaloneAddress: string;
  readonly replicaAddress: string;
  readonly disk: Disk;
  readonly proxy: HostProcess;
  readonly servers: readonly LabRedis[];
  readonly processes: readonly HostProcess[];
  readonly #network: Network;
  readonly #serverPorts: readonly number[];

  constructor(network: Network, host: Host, servers: number, options: HostOptions = {}) {
    const { threads = 1, security } = options;
    this.#serverPorts = Array.from(
      { length: servers },
      (_, index) => HOST_PORTS.firstRedis + index,
    );
    this.#network = network;
    this.host = host;
    this.proxyAddress = this.getAddress('proxy');
    this.standaloneAddress = this.getAddress('standalone');
    this.replicaAddress = this.getAddress('replica');
    this.disk = new Disk(host);
    this.proxy = createProgram(
      network,
      host,
      'undermoon-proxy',
      [
        `--address=${this.proxyAddress}`,
        ...[...CLIENT_PORTS, 'ready' as const].map(
          (port) => `--${port}-address=${this.getAddress(port)}`,
        ),
        `--thread-number=${threads}`,
        ...(security?.listProxyFlags(path.join(this.disk.path, `${host.name}-redis-{port}`)) ?? []),
      ],
      options,
    );
    this.servers = this.#serverPorts.map(
      (port) =>
        new LabRedis(network, host, port, {
          parentDir: this.disk.path,
          flags: security?.listRedisFlags(port) ?? [],
        }),
    );
    this.processes = [...this.servers, this.proxy];
  }

  getAddress(port: ClientPort | 'proxy' | 'ready'): string {
    return `${this.host.ip}:${HOST_PORTS[port]}`;
  }

  /** Cuts the power: all processes die, and their peers get no reset. Files are kept. */
  async powerOff(): Promise<Heal> {
    const reconnect = this.#network.isolate([this.host]);
    return combineHeals([reconnect, await crashAll(this.processes)]);
  }

  /** Cuts the power and destroys the disk. The host comes back empty. */
  async destroy(): Promise<Heal> {
    const heal = await this.powerOff();
    for (const server of this.servers) server.wipe();
    return heal;
  }

  /** Delays the replication streams that this host's Redis servers send. See `Network.delay`. */
  delayReplication(intervalMs: number): Heal {
    return this.#network.delay(this.host, intervalMs, this.#serverPorts);
  }
}

/**
 * Returns a function that connects to the proxy with a cluster address, to use a database. The proxy redirects instead of
 * forwarding. Outside database 0, it does that only for other proxies, so the connection is opened as one of their links.
 */
export function connectToProxy(
  database: number,
  timeoutMs: number,
  dial: Dial = dialPlain,
): Connect {
  if (database === 0) return (address) => dial(address, timeoutMs);
  const handshake = [
    ['AUTH', 'undermoon-peer', CONTROL_PASSWORD],
    ['UMCTL', 'BIND', `${database}`],
  ];
  return (address) =>
    connectWith(address.replace(/\d+$/, `${CONTROL_PORT}`), handshake, timeoutMs, dial);
}

/** Creates the process for one of undermoon's commands, without starting it. */
export function createProgram(
  network: Network,
  host: Host,
  program: ProgramName,
  flags: readonly string[],
  { timeouts, security, proxyFile, isOptimized = false }: HostOptions = {},
): HostProcess {
  const file = (program === 'undermoon-proxy' ? proxyFile : undefined) ?? programFile(program);
  // All hosts share one machine, and V8's optimizer would use a quarter of the CPU time of these short-lived processes.
  const node = [process.execPath, ...(isOptimized ? [] : ['--no-opt'])];
  const args = [...network.on(host), ...node, file, ...flags];
  const kind = program.replace('undermoon-', '');
  const name = host.name.includes(kind) ? host.name : `${host.name}-${kind}`;
  const env = {
    UNDERMOON_CONTROL_PASSWORD: CONTROL_PASSWORD,
    ...CREDENTIALS[program],
    ...security?.getVariables(program),
    ...(timeouts && { UNDERMOON_FAILURE_TIMEOUT_MS: `${timeouts.failureTimeoutMs}` }),
    ...(timeouts &&
      kind === 'broker' && { UNDERMOON_REPLACEMENT_DELAY_MS: `${timeouts.replacementDelayMs}` }),
    ...(timeouts?.returnAfterMs !== undefined &&
      kind === 'coordinator' && { UNDERMOON_RETURN_AFTER_MS: `${timeouts.returnAfterMs}` }),
  };
  return new HostProcess({ name, env, args: [...args, '--exit-with-parent'] });
}

/** Kills processes at the same time. */
export async function crashAll(processes: readonly HostProcess[]): Promise<Heal> {
  return combineHeals(await Promise.all(processes.map((process_) => process_.crash())));
}

/** Freezes processes at the same time. */
export function freezeAll(processes: readonly HostProcess[]): Heal {
  return combineHeals(processes.map((process_) => process_.freeze()));
}

function combineHeals(heals: readonly Heal[]): Heal {
  return () => {
    for (const heal of heals) heal();
  };
}

/** Returns a symlink to the server binary, named so that it runs as a server. */
export function serverFile(): string {
  const file = path.join(LAB_DIR, 'redis-server');
  if (!existsSync(file)) symlinkSync(findEngine().path, file);
  return file;
}
