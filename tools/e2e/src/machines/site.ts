import assert from 'node:assert/strict';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { ClusterStatus, ProxyStatus } from '@undermoon/admin';
import type { MachineList } from '@undermoon/machine';
import { until } from '@undermoon/testkit';
import { Network } from '../chaos/network.ts';
import type { Login } from './application.ts';
import { Machine } from './machine.ts';
import type { Workspace } from './workspace.ts';

/** How to poll for anything that the machines do by themselves. */
export const PATIENTLY = { timeoutMs: 120_000, intervalMs: 500 };

/** A directory that several machines can have in common, as with NFS. */
export const SHARE = '/var/backups/share';

type Three = readonly [Machine, Machine, Machine];

/** Part of the output of `undermoon status --json`. */
interface Status {
  readonly epoch: number;
  readonly broker: { readonly running: readonly { address: string; isLeader: boolean }[] };
  readonly problems: readonly { readonly message: string }[];
  readonly clusters: readonly Pick<ClusterStatus, 'isHealthy' | 'migrations' | 'backup'>[];
  readonly proxies: readonly (ProxyStatus & { readonly health: string })[];
}

/** The machines of the cluster `demo`, and their network. */
export class Site {
  readonly network: Network;
  readonly missedTargets: string[] = [];
  /** The machines that have joined and have not been removed, oldest first. */
  machines: Machine[] = [];
  controlMachines = 3;
  readonly #workspace: Workspace;
  readonly #created: Machine[];

  constructor(workspace: Workspace, network: Network = new Network(), created: Machine[] = []) {
    this.#workspace = workspace;
    this.network = network;
    this.#created = created;
  }

  /** Returns a second site on the same network. Logs and `clear` cover the machines of both. */
  createPeer(): Site {
    return new Site(this.#workspace, this.network, this.#created);
  }

  /** The oldest running machine, on which commands for the whole cluster run. */
  get first(): Machine {
    return this.machines.find(({ isRunning }) => isRunning) ?? assert.fail('no machine is running');
  }

  /** The scripts that have succeeded on any machine. */
  get history(): string[] {
    return this.#created.flatMap(({ history }) => history);
  }

  /** Boots a new machine, and stops the servers that Debian's packages start. With `hasShare`, it mounts `SHARE`. */
  async boot({ hasShare = false } = {}): Promise<Machine> {
    const machine = new Machine(
      this.network,
      this.#workspace,
      `machine${this.#created.length + 1}`,
    );
    this.#created.push(machine);
    if (hasShare) machine.mount(path.join(this.#workspace.directory, 'share'), SHARE);
    await machine.boot();
    await machine.run('systemctl disable --now etcd redis-server');
    return machine;
  }

  bootThree({ hasShare = false } = {}): Promise<Three> {
    const boot = (): Promise<Machine> => this.boot({ hasShare });
    return Promise.all([boot(), boot(), boot()]);
  }

  /** Runs the three commands. */
  async setUp([first, ...others]: Three): Promise<void> {
    const command = findJoinCommand(await this.add(first, getInitCommand(first)));
    for (const machine of others) await this.add(machine, command);
    await this.waitUntilHealthy();
  }

  /** Runs `init` or `join` on a machine and returns the output. By default, it joins with a new token. */
  async add(machine: Machine, command?: string): Promise<string> {
    const output = await machine.run(command ?? (await this.invite()));
    this.machines.push(machine);
    return output;
  }

  /** Returns a new join command. */
  async invite(): Promise<string> {
    return findJoinCommand(await this.first.run('undermoon machine invite --ttl 1h'));
  }

  /** Runs `machine remove` on another machine and returns the output. */
  async remove(machine: Machine): Promise<string> {
    this.machines = this.machines.filter((other) => other !== machine);
    const command = `undermoon machine remove ${machine.address} --yes`;
    const { code, stdout, stderr } = await this.first.attempt(command);
    assert.equal(code, stdout.includes('was removed') ? 0 : 4, stderr);
    return stdout;
  }

  readLogin(): Login {
    return {
      password: this.first.readFile('/etc/undermoon/credentials/password').trim(),
      ca: this.first.readFile('/etc/undermoon/ca.crt'),
    };
  }

  async getStatus(): Promise<Status> {
    return JSON.parse(await this.first.run('undermoon status --json')) as Status;
  }

  /** Checks the number of shards and replicas, and that every shard has all of them, on different machines. */
  async expectShape(shards: number, replicas: number): Promise<void> {
    const list = await this.first.run('undermoon machine list --json');
    const { cluster } = JSON.parse(list) as MachineList;
    assert.deepEqual([cluster?.shards, cluster?.replicas], [shards, replicas]);
    const copies = (await this.getStatus()).proxies.flatMap(({ nodes }) => [
      ...new Set(nodes.flatMap(({ shard }) => shard ?? [])),
    ]);
    assert.equal(copies.length, shards * (replicas + 1));
  }

  /** Lists the machines whose proxies serve the cluster, as opposed to the spares. */
  async listMembers(): Promise<[Machine, ...Machine[]]> {
    const { proxies } = await this.getStatus();
    const [member, ...others] = this.machines.filter((machine) =>
      proxies.some(
        ({ address, cluster }) => cluster !== null && address === getProxyAddress(machine),
      ),
    );
    return [member ?? assert.fail('the cluster has no proxies'), ...others];
  }

  /** Waits until the cluster is healthy and uses every running machine, as a member or a spare, and no other. */
  async waitUntilHealthy(): Promise<void> {
    const running = this.machines.filter(({ isRunning }) => isRunning);
    const isHealthy = async (): Promise<boolean> => {
      const { broker, clusters, problems, proxies } = await this.getStatus();
      assert.ok(clusters[0]?.isHealthy, problems.map(({ message }) => message).join('; '));
      assert.deepEqual(clusters[0].migrations, []);
      const usable = proxies.filter(({ health, isDrained }) => health === 'ok' && !isDrained);
      assert.deepEqual(
        new Set(usable.map(({ address }) => address)),
        new Set(running.map(getProxyAddress)),
      );
      assert.equal(proxies.length, this.machines.length, 'wrong number of registered proxies');
      const brokers = Math.min(this.controlMachines, running.length);
      assert.equal(broker.running.length, brokers, 'wrong number of brokers');
      return true;
    };
    await until('the cluster is healthy', isHealthy, PATIENTLY);
  }

  /** Prints a measured time. If it misses its target, the run continues and fails at the end. */
  reportTime(what: string, measuredMs: number, targetMs: number): void {
    const line = `${what}: ${(measuredMs / 1000).toFixed(1)} s (target: ${targetMs / 1000} s)`;
    console.info(`  ${line}`);
    if (measuredMs > targetMs) this.missedTargets.push(line);
  }

  /** Writes the status and journal of each running machine to a new directory, and returns its path. */
  async saveLogs(scenario: string): Promise<string> {
    const directory = mkdtempSync(path.join(tmpdir(), `undermoon-logs-${scenario}-`));
    for (const machine of this.#created.filter(({ isRunning }) => isRunning)) {
      const { stdout } = await machine.attempt(
        'journalctl -o short-precise; undermoon status 2>&1',
      );
      writeFileSync(path.join(directory, `${machine.address}.log`), stdout);
    }
    return directory;
  }

  /** Destroys all machines. */
  async clear(): Promise<void> {
    this.machines = [];
    this.controlMachines = 3;
    await Promise.all(this.#created.map((machine) => machine.destroy()));
  }
}

/** The number of servers is fixed, so that the shapes do not depend on the host. */
export function getInitCommand({ address }: Machine): string {
  return `undermoon init demo --address ${address} --servers 2`;
}

export function getProxyAddress({ address }: Machine): string {
  return `${address}:6001`;
}

export function findScaleCommand(output: string): string {
  return (
    /undermoon cluster scale [^"\n]+/.exec(output)?.[0] ?? assert.fail(`no advice in:\n${output}`)
  );
}

export function findJoinCommand(output: string): string {
  return (
    /undermoon join - <<< umj1\.\S+/.exec(output)?.[0] ??
    assert.fail(`no join command in:\n${output}`)
  );
}
