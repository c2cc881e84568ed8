// A machine with real files in a temporary directory, and a model of systemd and of when each service reads its files.
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

import { PATHS } from '../../src/layout.ts';
import type { MachineState } from '../../src/state.ts';
import { listPasswords, readTrusts, type Files, type Kind } from './credentials.ts';
import type { Trust, Trusts } from './credentials.ts';
import type { FakeProcess } from './scheduler.ts';

/** undermoon's services check their files once a second. */
const RELOAD_MS = 1000;

export interface Service {
  readonly runId: string;
  /** The unit and the credentials with which it started. */
  readonly unit: string;
  readonly initial: Trusts;
  trusts: Trusts;
}

export interface ServiceHooks {
  onStart(machine: FakeMachine, name: string): void;
  /** Not called when the power fails. */
  onStop(machine: FakeMachine, name: string): void;
}

export class FakeMachine {
  address: string;
  readonly root: string;
  /** By short name, such as `proxy` or `redis@7001`. */
  readonly services = new Map<string, Service>();
  readonly enabled = new Set<string>();
  readonly processes = new Set<FakeProcess>();
  /** The installed version of undermoon. */
  version = '1.0.0';
  cores = 2;
  memoryBytes = 6 * 2 ** 30;
  isLocked = false;
  isRestarting = false;
  /** The files in /etc, and what follows from them, as of the last `refresh`. */
  files: Files = new Map();
  trusts: Record<Kind, Trust> = readTrusts(this.files);
  state: MachineState | null = null;
  /** Set when files may have changed. */
  isStale = false;
  readonly #hooks: ServiceHooks;
  #units: Files = new Map();
  #reloadAt = Infinity;

  constructor(address: string, root: string, hooks: ServiceHooks) {
    this.address = address;
    this.root = root;
    this.#hooks = hooks;
    for (const file of ['/run/systemd/system', '/usr/bin/etcd']) this.write(file, '');
  }

  exists(path: string): boolean {
    return existsSync(this.root + path);
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(this.root + path), { recursive: true });
    writeFileSync(this.root + path, text);
    this.isStale = true;
  }

  /** Lists the files below a directory. */
  list(directory: string): string[] {
    if (!this.exists(directory)) return [];
    return readdirSync(this.root + directory, { withFileTypes: true }).flatMap((entry) =>
      entry.isDirectory() ? this.list(`${directory}/${entry.name}`) : `${directory}/${entry.name}`,
    );
  }

  /** Reads the files, and lets the services reload them when they would. */
  refresh(nowMs: number): void {
    if (nowMs >= this.#reloadAt) {
      this.#reloadAt = Infinity;
      for (const [name, service] of this.services)
        if (!/^(?:etcd|redis)/.test(name)) service.trusts = this.trusts;
    }
    if (!this.isStale) return;
    this.isStale = false;
    const read = (path: string) => [path, readFileSync(this.root + path, 'utf8')] as const;
    this.files = new Map(this.list('/etc').map(read));
    this.state = JSON.parse(this.files.get(PATHS.state) ?? 'null') as MachineState | null;
    this.trusts = readTrusts(this.files);
    this.#reloadAt = Math.min(this.#reloadAt, nowMs + RELOAD_MS);
    // etcd reads its certificate for each connection, but its CA only when it starts.
    const etcd = this.services.get('etcd');
    if (etcd) etcd.trusts = { etcdCa: { ...etcd.initial.etcdCa!, uses: this.trusts.etcdCa.uses } };
  }

  /** @param pause Lets the time of a restart pass. */
  async systemctl(args: readonly string[], pause: () => Promise<void>): Promise<void> {
    const [verb, ...units] = args.filter((arg) => arg !== '--now');
    const names = units.map((unit) => unit.replaceAll(/^undermoon-|\.(?:service|\*)$/g, ''));
    const isNow = args.includes('--now');
    if (verb === 'daemon-reload') this.#units = this.files;
    else if (verb === 'enable' || verb === 'disable') {
      for (const name of names) {
        this.#findUnit(name, this.files);
        this.enabled[verb === 'enable' ? 'add' : 'delete'](name);
        if (isNow) this[verb === 'enable' ? 'start' : 'stop'](name);
      }
    } else if (verb === 'start' || verb === 'stop') for (const name of names) this[verb](name);
    else if (verb === 'restart' || verb === 'try-restart') {
      const selected = names.filter((name) => verb === 'restart' || this.services.has(name));
      for (const name of selected) this.stop(name);
      this.isRestarting = selected.some((name) => !['rotate', 'backup', 'standby'].includes(name));
      await pause().finally(() => (this.isRestarting = false));
      for (const name of selected) this.start(name);
    } else if (verb === 'is-active') {
      if (!names.every((name) => this.services.has(name))) throw new Error('inactive');
    } else if (verb !== 'reset-failed') throw new Error(`Unknown command verb ${verb}`);
  }

  start(name: string): void {
    if (this.services.has(name)) return;
    const unit = this.#findUnit(name, this.#units);
    let trusts: Trusts = name === 'etcd' ? { etcdCa: this.trusts.etcdCa } : this.trusts;
    if (name.startsWith('redis@')) {
      const accepts = listPasswords(this.files.get(PATHS.redisLogin)!.split(' '));
      trusts = { ca: this.trusts.ca, redisPassword: { accepts } };
      this.write(getSocketPath(name), '');
      this.write(`/var/lib/undermoon-${name.replace('@', '-')}/appendonly.aof`, '');
    }
    this.services.set(name, { runId: randomUUID(), unit, initial: trusts, trusts });
    this.#hooks.onStart(this, name);
  }

  stop(name: string): void {
    if (!this.services.has(name)) return;
    this.#hooks.onStop(this, name);
    this.crash(name);
  }

  /** Ends a service without systemd restarting it. */
  crash(name: string): void {
    this.services.delete(name);
    if (name.startsWith('redis@')) rmSync(this.root + getSocketPath(name), { force: true });
  }

  powerOff(): void {
    for (const process of this.processes) process.kill();
    for (const name of this.services.keys()) this.crash(name);
  }

  startEnabledServices(): void {
    this.#units = this.files;
    for (const name of this.enabled) if (name !== 'sync') this.start(name);
  }

  /** Runs a command that arrives on the Unix socket of a Redis server. */
  callRedis(name: string, password: string | undefined, args: readonly string[]): void {
    const service = this.services.get(name)!;
    if (!service.trusts.redisPassword!.accepts.includes(password ?? ''))
      throw new Error('WRONGPASS invalid username-password pair');
    const command = args.join(' ');
    if (command === `CONFIG SET tls-cert-file ${PATHS.certificate}`)
      service.trusts = { ...service.trusts, ca: this.trusts.ca };
    else if (command.startsWith('ACL SETUSER default ')) {
      const kept = args.includes('resetpass') ? [] : service.trusts.redisPassword!.accepts;
      const accepts = [...kept, ...listPasswords(args)];
      service.trusts = { ...service.trusts, redisPassword: { accepts } };
    } else throw new Error(`ERR unknown command ${command}`);
  }

  #findUnit(name: string, units: Files): string {
    const file = name.endsWith('.timer') ? name : `${name.replace(/@\d+/, '@')}.service`;
    const unit = units.get(`${PATHS.units}/undermoon-${file}`);
    if (unit === undefined) throw new Error(`Unit undermoon-${file} not found`);
    return unit;
  }
}

function getSocketPath(name: string): string {
  return `/run/undermoon-${name.replace('@', '-')}/redis.sock`;
}
