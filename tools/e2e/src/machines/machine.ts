import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { until } from '@undermoon/testkit';
import type { Heal, Host, Network } from '../chaos/network.ts';
import type { ToolRun } from '../run-tool.ts';
import type { Workspace } from './workspace.ts';

const CONTAINER = path.join(import.meta.dirname, 'container.sh');
const BOOT_MS = 60_000;
const COMMAND_MS = 300_000;

/** A container that runs systemd, with its own disk and address. */
export class Machine {
  readonly host: Host;
  address: string;
  /** The scripts that have succeeded on it. */
  readonly history: string[] = [];
  readonly #network: Network;
  readonly #directory: string;
  readonly #cgroup: string;
  #container: ChildProcess | null = null;
  #systemdPid = '';
  #plugIn: Heal | null = null;

  /** Creates a machine that has the packages installed and is powered off. */
  constructor(network: Network, workspace: Workspace, name: string) {
    this.host = network.host(name);
    this.address = this.host.ip;
    this.#network = network;
    this.#directory = path.join(workspace.directory, name);
    this.#cgroup = path.join(workspace.cgroup, name);
    for (const part of ['upper', 'work', 'root']) {
      mkdirSync(path.join(this.#directory, part), { recursive: true });
    }
    const layers = `lowerdir=${workspace.layers.join(':')},upperdir=upper,workdir=work`;
    execFileSync('mount', ['-t', 'overlay', '-o', layers, 'overlay', 'root'], {
      cwd: this.#directory,
    });
  }

  get isRunning(): boolean {
    return this.#container !== null;
  }

  /** Mounts a directory of the host, from the next boot on. Both are created if necessary. */
  mount(source: string, target: string): void {
    for (const each of [source, this.resolve(target)]) mkdirSync(each, { recursive: true });
    execFileSync('mount', ['--bind', source, this.resolve(target)]);
  }

  /** Resolves once systemd accepts commands. Its services may still be starting. */
  async boot(): Promise<void> {
    this.#plugIn?.();
    const boot = [CONTAINER, 'boot', this.resolve('/'), this.#cgroup, this.host.name];
    const container = spawn('env', [...this.#network.on(this.host), ...boot], {
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    this.#container = container;
    let stderr = '';
    container.stderr.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
    const isUp = (): boolean => {
      assert.equal(container.exitCode, null, stderr);
      this.#systemdPid = findChildPid(container);
      return existsSync(`/proc/${this.#systemdPid}/root/run/dbus/system_bus_socket`);
    };
    await until(`${this.address} has booted`, isUp, { timeoutMs: BOOT_MS });
  }

  /** Kills all processes, without telling their peers. Unlike a power failure, this keeps unsynced writes to files. */
  async powerOff(): Promise<void> {
    const container = this.#container;
    if (container === null) return;
    this.#container = null;
    this.#plugIn = this.#network.unplug(this.host);
    process.kill(Number(this.#systemdPid), 'SIGKILL');
    await once(container, 'exit');
  }

  /** Lets systemd stop the services, and takes the machine off the network. */
  async shutDown(): Promise<void> {
    const exited = once(this.#container ?? assert.fail('the machine is off'), 'exit');
    await this.attempt('systemctl poweroff');
    await exited;
    this.#container = null;
    this.#plugIn = this.#network.unplug(this.host);
  }

  /** Replaces its address while it runs, as a DHCP client would. The network's faults still refer to the first one. */
  changeAddress(): void {
    const address = this.address.replace(/\d+$/, (last) => String(Number(last) + 64));
    execFileSync('env', [...this.#network.on(this.host), 'ip', '-batch', '-'], {
      input: `address del ${this.address}/24 dev eth0\naddress add ${address}/24 dev eth0\n`,
    });
    this.address = address;
  }

  /** Powers off and deletes the disk. */
  async destroy(): Promise<void> {
    await this.powerOff();
    if (!existsSync(this.#directory)) return;
    execFileSync('umount', ['--lazy', this.resolve('/')]);
    rmSync(this.#directory, { recursive: true });
  }

  /** Returns the path under which the test can access one of the machine's files. */
  resolve(file: string): string {
    return path.join(this.#directory, 'root', file);
  }

  readFile(file: string): string {
    return readFileSync(this.resolve(file), 'utf8');
  }

  /** Runs a Bash script as root and returns its stdout. Rejects if it fails. */
  async run(script: string): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(script);
    if (code === 0) return stdout;
    throw new Error(`${this.address}: exit code ${code}: ${script}\n${stderr}${stdout}`);
  }

  /** Runs a script that must fail for the given reason, and returns its stderr. */
  async expectFailure(script: string, reason: RegExp): Promise<string> {
    const { code, stderr } = await this.attempt(script);
    assert.ok(code > 0, `${script} did not fail:\n${stderr}`);
    assert.match(stderr, reason);
    return stderr;
  }

  /**
   * Kills a command at the first step that it has not been killed at yet, and reruns it until it completes.
   * @returns The stdout of the last run.
   */
  async runKilledAtEveryStep(command: string): Promise<string> {
    const steps = new Set<string>();
    for (;;) {
      const { size } = steps;
      // A run can announce the same action more than once.
      const counts = new Map<string, number>();
      const isNewStep = (line: string): boolean => {
        counts.set(line, (counts.get(line) ?? 0) + 1);
        return line.startsWith('- ') && steps.add(`${line} (${counts.get(line)})`).size > size;
      };
      const { code, stdout, stderr } = await this.attempt(command, { shouldKill: isNewStep });
      if (steps.size > size) continue;
      assert.equal(code, 0, `${command} failed after a kill at "${[...steps].at(-1)}":\n${stderr}`);
      assert.ok(size > 0, `${command} announced no steps`);
      console.info(`  ${this.address}: killed at ${size} steps`);
      return stdout;
    }
  }

  /** Runs a script, and kills it when it times out or `shouldKill` accepts a line of stderr. The code is then -1. */
  async attempt(
    script: string,
    {
      shouldKill,
      timeoutMs = COMMAND_MS,
    }: { shouldKill?: (line: string) => boolean; timeoutMs?: number } = {},
  ): Promise<ToolRun> {
    // Its own process group lets us kill the script but not nsenter, which must reap it before the container can end.
    const bash = ['setsid', 'bash', '-eo', 'pipefail', '-c', script];
    const child = spawn(CONTAINER, ['exec', this.#systemdPid, ...bash], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let stderr = '';
    let isKilled = false;
    const kill = (): void => {
      isKilled = true;
      const pid = findChildPid(child);
      if (pid !== '') spawnSync('kill', ['-KILL', '--', `-${pid}`]);
    };
    createInterface(child.stderr).on('line', (line) => {
      stderr += `${line}\n`;
      if (!isKilled && shouldKill?.(line) === true) kill();
    });
    const timer = setTimeout(kill, timeoutMs);
    const [stdout] = await Promise.all([text(child.stdout), once(child, 'close')]);
    clearTimeout(timer);
    if (child.exitCode === 0) this.history.push(script);
    return { code: child.exitCode ?? -1, stdout, stderr };
  }

  /** Sends a command to its proxy, as the guide does, and returns the reply. */
  sendCommand(command: string): Promise<string> {
    return this.run(`REDISCLI_AUTH=$(cat /etc/undermoon/credentials/password) \\
      redis-cli -c --tls --cacert /etc/undermoon/ca.crt -h ${this.address} -p 6001 ${command}`);
  }

  /** Returns the process ID, inside the machine, of a service such as `proxy`. */
  async findServicePid(service: string): Promise<number> {
    return Number(await this.run(`systemctl show -P MainPID undermoon-${service}`));
  }

  /** Lists the running services of undermoon, with an ID that changes at every restart. */
  listInvocations(): Promise<string> {
    return this.run(
      `systemctl show --state running -p Id,InvocationID 'undermoon-*.service' | sort`,
    );
  }
}

/** Returns the ID of a process's only child, or an empty string. */
function findChildPid({ pid }: ChildProcess): string {
  const file = `/proc/${pid}/task/${pid}/children`;
  return existsSync(file) ? readFileSync(file, 'utf8').trim() : '';
}
