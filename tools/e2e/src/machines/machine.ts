import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { LAB_DIR } from '../chaos/enter-lab.ts';
import { HostProcess } from '../chaos/host-process.ts';
import type { Host, Network } from '../chaos/network.ts';
import { parseService } from './service-unit.ts';

/** Directories that are private to each machine. */
const OWN_FOLDERS = ['/etc', '/var/lib'];

/** A lab host with its own /etc and /var/lib, on which commands run as root. */
export class Machine {
  readonly host: Host;
  /** By unit name. */
  readonly services: Map<string, HostProcess> = new Map();
  /** The command prefix that runs a program on this machine. */
  readonly enter: readonly string[];
  readonly #pid: number;
  readonly #variables = new Map<string, string>();

  private constructor(host: Host, pid: number) {
    this.host = host;
    this.#pid = pid;
    this.enter = ['nsenter', `--target=${pid}`, '--mount', '--net', '--'];
  }

  /** Boots a machine in the lab network. */
  static async boot(network: Network, name: string): Promise<Machine> {
    const host = network.host(name);
    const mounts = OWN_FOLDERS.map((folder) => {
      const own = path.join(LAB_DIR, name, folder);
      for (const part of ['upper', 'work']) mkdirSync(path.join(own, part), { recursive: true });
      const layers = `lowerdir=${folder},upperdir=${own}/upper,workdir=${own}/work`;
      return `mount -t overlay overlay -o ${layers} ${folder}`;
    });
    const script = [...mounts, 'echo ready', 'exec sleep infinity'].join(' && ');
    const args = [...network.on(host), 'unshare', '--mount', 'sh', '-c', script];
    const child = spawn('env', args, { stdio: ['ignore', 'pipe', 'inherit'] });
    await Promise.race([
      once(child.stdout, 'data'),
      once(child, 'exit').then(() => Promise.reject(new Error(`${name} did not boot`))),
    ]);
    return new Machine(host, child.pid ?? 0);
  }

  writeFile(file: string, text: string): void {
    this.#call(['sh', '-c', 'mkdir -p "$(dirname "$0")" && cat > "$0"', file], text);
  }

  readFile(file: string): string {
    return readFileSync(`/proc/${this.#pid}/root${file}`, 'utf8');
  }

  /** Runs one shell command and returns its output. `systemctl` commands are emulated, because there is no systemd. */
  run(line: string): string {
    if (line === 'systemctl daemon-reload') return '';
    const [, variable, value] = /^export (\w+)=(\S+)$/.exec(line) ?? [];
    if (variable !== undefined && value !== undefined) {
      this.#variables.set(variable, value);
      return '';
    }
    const [, units] = /^systemctl enable --now (.+)$/.exec(line) ?? [];
    if (units === undefined) return this.#call(['sh', '-ec', line]);
    for (const unit of units.split(' ')) this.#start(unit);
    return '';
  }

  /** Emulates `systemctl restart`, with the current contents of the unit's files. */
  async restart(unit: string): Promise<void> {
    const service = this.services.get(unit);
    if (service === undefined) throw new Error(`${unit} is not running on ${this.host.name}`);
    await service.kill('SIGTERM');
    this.#start(unit);
  }

  #start(unit: string): void {
    const service = parseService(unit, (file) => this.readFile(file));
    const state = service.stateDirectory;
    if (state !== null) this.#call(['mkdir', '-p', `/var/lib/${state}`]);
    const variables = [...service.variables].map(([key, value]) => `${key}=${value}`);
    const args = [...this.enter, 'env', ...variables, ...service.args];
    const process_ = new HostProcess({ name: `${this.host.name}-${unit}`, args, cwd: '/' });
    process_.start();
    this.services.set(unit, process_);
  }

  #call(args: readonly string[], input = ''): string {
    const [command = '', ...rest] = [...this.enter, ...args];
    const env = { ...process.env, ...Object.fromEntries(this.#variables) };
    return execFileSync(command, rest, { env, input, encoding: 'utf8', stdio: 'pipe' });
  }
}
