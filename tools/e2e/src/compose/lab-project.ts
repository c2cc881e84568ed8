import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { findEtcd } from '@undermoon/testkit';
import { parse } from 'yaml';
import { serverFile } from '../chaos/data-host.ts';
import { LAB_DIR } from '../chaos/enter-lab.ts';
import { HostProcess } from '../chaos/host-process.ts';
import type { Heal, Network } from '../chaos/network.ts';
import { programFile } from '../programs.ts';

const FILE = path.resolve(import.meta.dirname, '../../../../compose.yaml');
const BIN = path.join(LAB_DIR, 'bin');
const VOLUMES = path.join(LAB_DIR, 'volumes');
const STOP_MS = 10_000;
const COMMANDS = [
  'undermoon',
  'undermoon-broker',
  'undermoon-coordinator',
  'undermoon-proxy',
] as const;

/** Makes the programs of the images available under their names. Returns the PATH that has them. */
export function installPrograms(): string {
  mkdirSync(BIN);
  const install = (name: string, command: string): void =>
    writeFileSync(path.join(BIN, name), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
  for (const name of COMMANDS) install(name, `'${process.execPath}' '${programFile(name)}'`);
  install('valkey-server', serverFile());
  install('etcd', `'${findEtcd()}'`);
  return `${BIN}:${process.env['PATH']}`;
}

interface Service {
  readonly entrypoint?: readonly string[];
  readonly command: string | readonly string[];
  readonly environment?: Readonly<Record<string, string | number>>;
  readonly volumes?: readonly string[];
  readonly restart?: string;
  readonly stop_grace_period?: string;
  readonly profiles?: readonly string[];
}

/**
 * Runs the services of compose.yaml without a container engine: each is a host in the lab network, with its command,
 * environment and volumes. The programs are those of this machine instead of the images, and all share one network.
 */
export class LabProject {
  /** The address of each running service, for the name server. */
  readonly addresses: Map<string, string> = new Map();
  readonly #network: Network;
  readonly #path = installPrograms();
  readonly #processes = new Map<string, HostProcess>();
  /** The services that have a grace period of their own. */
  readonly #patient = new Set<string>();
  readonly #plugIns: Heal[] = [];

  constructor(network: Network) {
    this.#network = network;
    // Substitute the default value of each variable.
    const text = readFileSync(FILE, 'utf8').replaceAll(/\$\{\w+:?-([^}]*)\}/g, '$1');
    const { services } = parse(text.replaceAll('$$', '$'), { merge: true }) as {
      readonly services: Readonly<Record<string, Service>>;
    };
    for (const [name, service] of Object.entries(services)) {
      if (service.profiles !== undefined) continue;
      if (service.stop_grace_period !== undefined) this.#patient.add(name);
      this.#processes.set(name, this.#createProcess(name, service));
    }
  }

  /** Starts all services with empty volumes, and waits until `setup` has created the cluster. */
  async up(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((process_) => process_.kill()));
    for (const plugIn of this.#plugIns.splice(0)) plugIn();
    rmSync(VOLUMES, { recursive: true, force: true });
    for (const name of this.#processes.keys())
      this.addresses.set(name, this.#network.host(name).ip);
    await this.#complete('credentials');
    for (const [name, process_] of this.#processes) if (name !== 'credentials') process_.start();
    await this.#complete('setup');
  }

  /** Kills services as an engine does: their connections are closed, and then their addresses and names disappear. */
  async kill(names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.#get(name).kill()));
    for (const name of names) this.addresses.delete(name);
    for (const name of names) this.#plugIns.push(this.#network.unplug(this.#network.host(name)));
  }

  /** Starts the services that `kill` or `stop` has stopped. */
  start(names: readonly string[]): void {
    for (const plugIn of this.#plugIns.splice(0)) plugIn();
    for (const name of names) {
      this.addresses.set(name, this.#network.host(name).ip);
      this.#get(name).start();
    }
  }

  /** Like an engine, it kills a service that outlasts the default grace period. */
  async stop(name: string): Promise<void> {
    const process_ = this.#get(name);
    const timer = this.#patient.has(name)
      ? undefined
      : setTimeout(() => void process_.kill(), STOP_MS);
    await process_.kill('SIGTERM');
    clearTimeout(timer);
  }

  async restart(name: string): Promise<void> {
    await this.stop(name);
    this.#get(name).start();
  }

  readCredential(name: string, volume = 'credentials'): string {
    return readFileSync(path.join(VOLUMES, volume, name), 'utf8').trim();
  }

  async #complete(name: string): Promise<void> {
    const process_ = this.#get(name);
    // Like `restart: on-failure`.
    for (let attempt = 0; attempt < 5; attempt++) {
      process_.start();
      if ((await process_.exited).code === 0) return;
    }
    throw new Error(`${name} has failed:\n${process_.log}`);
  }

  #get(name: string): HostProcess {
    const found = this.#processes.get(name);
    if (found === undefined) throw new Error(`compose.yaml has no service ${name}`);
    return found;
  }

  #createProcess(name: string, service: Service): HostProcess {
    const { entrypoint = [], command, environment = {}, volumes = [], restart } = service;
    const mounts = new Map(
      volumes.map((volume) => {
        const [source = '', target = ''] = volume.split(':');
        return [target, path.join(VOLUMES, source)];
      }),
    );
    const relocate = (text: string): string =>
      text.replaceAll(/(?<=^| )\/[\w-]+/g, (target) => mounts.get(target) ?? target);
    const words = typeof command === 'string' ? command.split(' ') : command;
    const folders = [...mounts.values()].join(' ');
    const prepare = `mkdir -p . ${folders} && cd ${mounts.get('/data') ?? '.'} && exec "$@"`;
    const host = this.#network.host(name);
    // There are no published ports, so clients connect to each proxy's own address.
    const variables = Object.entries(environment).map(([key, value]) => [
      key,
      key === 'UNDERMOON_CLIENT_HOST' ? host.ip : relocate(`${value}`),
    ]);
    return new HostProcess({
      name,
      args: [
        ...this.#network.on(host),
        'sh',
        '-c',
        prepare,
        name,
        ...entrypoint,
        ...words.map(relocate),
      ],
      env: {
        ...(Object.fromEntries(variables) as Record<string, string>),
        PATH: this.#path,
      },
      isSupervised: restart === 'unless-stopped',
    });
  }
}
