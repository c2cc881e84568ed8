// Fake machines on which the package's operations run unchanged, together with the real admin library and broker.
// The invariants are checked before every change, and a violation fails the test.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { arch, tmpdir } from 'node:os';
import { createBrokerClient } from '@undermoon/broker-api/client';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import { RedisControlClient } from '@undermoon/resp/node';
import { onTestFinished, vi } from 'vitest';

import { succeeds, type MachineEvent, type MachineOptions } from '../../src/host.ts';
import { hashFile } from '../../src/find-release.ts';
import { getBearer, type JoinPayload } from '../../src/join-token.ts';
import { initMachine, inviteMachine, joinMachine, type InitOptions } from '../../src/join.ts';
import { PATHS, PORTS } from '../../src/layout.ts';
import { runRotation } from '../../src/rotate.ts';
import { unseal } from '../../src/seal.ts';
import { syncMachine } from '../../src/services.ts';
import type { System } from '../../src/system.ts';
import { FakeCluster } from './cluster.ts';
import { readTrusts } from './credentials.ts';
import { FakeEtcd } from './etcd.ts';
import { checkPhaseEntry, checkTrust } from './invariants.ts';
import { FakeMachine } from './machine.ts';
import { FakeProcess, Scheduler } from './scheduler.ts';

const RESTART_MS = 500;
/** Operations poll more often than this, but a sleep may take longer than requested, and fewer polls save CPU. */
const POLL_MS = 5500;
const POLL_DELAY_MS_MAX = 1200;

export type Operation<T> = (options: MachineOptions & { system: System }) => Promise<T>;

export interface Command<T> {
  readonly events: MachineEvent[];
  /** The latest attempt. */
  process: FakeProcess;
  result: PromiseSettledResult<T> | null;
}

/** Creates a site without machines. It is deleted when the test ends. */
export async function createSite(): Promise<Site> {
  const site = new Site();
  // The admin library and the broker have no other seam for their connections to proxies and Redis servers.
  const spy = vi.spyOn(RedisControlClient.prototype, 'call');
  spy.mockImplementation(async function (this: RedisControlClient, args) {
    return site.cluster.reply(this.address as NodeAddress, args);
  });
  onTestFinished(async () => {
    spy.mockRestore();
    await site.close();
  });
  await site.cluster.broker.start();
  return site;
}

/** Runs `init` on a new machine, and returns it with a join token. */
export async function createFirstMachine(
  own: Partial<InitOptions> = {},
  resources: Partial<Pick<FakeMachine, 'cores' | 'memoryBytes'>> = {},
): Promise<[Site, FakeMachine, string]> {
  const site = await createSite();
  const first = Object.assign(site.boot(), resources);
  await site.run(first, (options) => initMachine({ ...options, cluster: 'demo', ...own }));
  return [site, first, (await site.run(first, inviteMachine)).token];
}

/** Creates three control machines, which serve the three shards of the cluster `demo`. */
export async function createCluster(): Promise<[Site, FakeMachine, FakeMachine, FakeMachine]> {
  const [site, first, token] = await createFirstMachine();
  return [site, first, await site.join(token), await site.join(token)];
}

export class Site {
  readonly machines = new Map<string, FakeMachine>();
  readonly scheduler: Scheduler = new Scheduler(() => this.#checkBetweenTurns());
  readonly etcd: FakeEtcd = new FakeEtcd(this.machines, this.scheduler);
  readonly cluster: FakeCluster;
  /** Every change that a process has attempted, as `address: description`. */
  readonly changes: string[] = [];
  /** The points at which a process was killed. */
  readonly interruptions: string[] = [];
  /** Kills the current process before a change or a wait. A command is then repeated, and a service restarted. */
  shouldInterrupt: (machine: FakeMachine, change: string) => boolean = () => false;
  readonly #directory = mkdtempSync(`${tmpdir()}/undermoon-machines-`);
  /** Virtual time starts a little in the past, because the broker accepts no report from its future. */
  readonly #startedAt = Date.now() - 600_000;
  readonly #owners = new WeakMap<FakeProcess, FakeMachine>();
  readonly #interrupted = new WeakSet<FakeProcess>();
  readonly #rotations = new Map<FakeMachine, Command<void>>();
  readonly #phases = new Map<FakeMachine, number | undefined>();
  #violation: Error | null = null;
  #bootCount = 0;

  constructor() {
    this.cluster = new FakeCluster(this.machines, this.etcd, this.scheduler, (change) => {
      const { current } = this.scheduler;
      if (current !== null) this.#beforeRequest(current, change);
    });
  }

  /** Adds an empty machine, which replaces any other with its address. */
  boot(address = `10.0.0.${this.machines.size + 1}`): FakeMachine {
    const machine = new FakeMachine(address, `${this.#directory}/${++this.#bootCount}`, {
      onStart: (own, name) => this.#guard(() => this.#onStart(own, name)),
      onStop: (own, name) => this.#guard(() => this.#onStop(own, name)),
    });
    this.machines.set(address, machine);
    return machine;
  }

  /** Gives a machine another address, at which none of its services listens. */
  changeAddress(machine: FakeMachine, address: string): void {
    machine.powerOff();
    this.etcd.move(machine.address, address);
    this.machines.delete(machine.address);
    this.machines.set(address, Object.assign(machine, { address }));
  }

  async join(token: string, machine: FakeMachine = this.boot()): Promise<FakeMachine> {
    await this.run(machine, (options) => joinMachine({ ...options, token }));
    return machine;
  }

  /** Runs a command that `join`, `list` or a refusal has printed, and waits for its effect. */
  async follow(advice: string | null | undefined): Promise<void> {
    const { client } = this.cluster.broker;
    const [, name, shards, replicas] =
      /undermoon cluster scale (\w+) --shards (\d+)(?: --replicas (\d))?/.exec(advice ?? '') ??
      assert.fail(`no command in: ${advice}`);
    const durability = /config set \w+ durability (\w+)/.exec(advice!)?.[1];
    if (durability) await client.changeClusterConfig(name!, { durability });
    await client.changeShape(name!, {
      shards: Number(shards),
      replicas: replicas === undefined ? undefined : Number(replicas),
    });
    for (let round = 0; (await client.clusterInfo(name!)).shape?.phase !== 'complete'; round++) {
      assert.ok(round < 50, `no progress after: ${advice}`);
      await this.scheduler.runFor(POLL_MS);
      await this.cluster.advance();
    }
  }

  /** Fails a machine over, as coordinators would. */
  async fail({ address }: Pick<FakeMachine, 'address'>): Promise<void> {
    const { client } = this.cluster.broker;
    for (
      let round = 0;
      !(await client.failedProxies()).some((each) => each === `${address}:${PORTS.proxy}`);
      round++
    ) {
      assert.ok(round < 5, `${address} was not failed over`);
      await this.cluster.advance();
      await succeeds(client.failover(`${address}:${PORTS.proxy}`));
    }
  }

  async powerOn(machine: FakeMachine): Promise<void> {
    if (machine.enabled.has('sync')) await this.run(machine, syncMachine);
    machine.startEnabledServices();
  }

  /**
   * From now on, kills each process before every change or wait that it has not yet reached with the same state. Each
   * attempt thus gets further than the last, so that one pass interrupts an operation at every step.
   * @param only Limits this to some machines, and to two points in a step that writes files. Default: no limit.
   */
  interruptEverywhere(only?: readonly string[]): void {
    const seen = new Set<string>();
    this.shouldInterrupt = ({ address, files }, change) => {
      if (only?.includes(address) === false) return false;
      const { name, step } = this.scheduler.current!;
      const texts = only ? [files.get(PATHS.state)] : [...files.values()];
      const kind = only && /^install| on port 7/.test(change) ? '' : change;
      const point = JSON.stringify([name, step, kind, ...texts]);
      return seen.size < seen.add(createHash('sha1').update(point).digest('hex')).size;
    };
  }

  /** Starts a command, which runs while the test awaits the site. */
  start<T>(machine: FakeMachine, operation: Operation<T>, name = 'command'): Command<T> {
    const events: MachineEvent[] = [];
    const spawn = (): FakeProcess => {
      const process = new FakeProcess(`${name} on ${machine.address}`);
      const onProgress = (event: MachineEvent): void => {
        process.throwIfKilled();
        events.push(event);
        if (event.type !== 'step') return;
        process.step = event.text;
        // These steps change files without running a program.
        if (event.text.startsWith('delete')) this.#beforeRequest(process, 'delete files');
      };
      const main = () => operation({ system: this.#createSystem(machine, process), onProgress });
      this.#owners.set(process, machine);
      machine.processes.add(process);
      this.scheduler.spawn(process, main, (result) => {
        machine.processes.delete(process);
        if (this.#interrupted.has(process)) command.process = spawn();
        else command.result = result;
      });
      return process;
    };
    const command: Command<T> = { events, process: spawn(), result: null };
    return command;
  }

  async finish<T>(command: Command<T>): Promise<T> {
    await this.scheduler.runUntil(() => command.result !== null);
    if (command.result!.status === 'rejected') throw command.result!.reason;
    return command.result!.value;
  }

  run<T>(machine: FakeMachine, operation: Operation<T>): Promise<T> {
    return this.finish(this.start(machine, operation));
  }

  /** Runs an operation that must fail without attempting any change, and returns its message. */
  async getRefusal(machine: FakeMachine, operation: Operation<unknown>): Promise<string> {
    const { length } = this.changes;
    const message = await this.run(machine, operation).then(
      () => assert.fail('it succeeded'),
      String,
    );
    // Reading a token's payload changes nothing.
    const changes = this.changes.slice(length).filter((each) => !each.endsWith('/api/v3/join'));
    assert.deepEqual(changes, [], message);
    return message;
  }

  async close(): Promise<void> {
    await this.cluster.close();
    rmSync(this.#directory, { recursive: true });
  }

  #onStart(machine: FakeMachine, name: string): void {
    if (name === 'etcd') this.etcd.startMember(machine);
    else if (name === 'etcd-recovery') {
      // The regular unit stands in for it.
      machine.crash(name);
      this.etcd.forceNewCluster(machine.address);
    } else if (name === 'rotate') {
      const service: Operation<void> = async (options) => {
        // Restart=on-failure
        while (!(await succeeds(runRotation(options)))) await options.system.sleep(3000);
        machine.services.delete('rotate');
      };
      this.#rotations.set(machine, this.start(machine, service, 'undermoon-rotate'));
    }
  }

  #onStop(machine: FakeMachine, name: string): void {
    const { address } = machine;
    if (name === 'rotate') this.#rotations.get(machine)?.process.kill();
    if (['rotate', 'backup', 'standby'].includes(name)) return;
    const other = [...this.machines.values()].find((each) => each !== machine && each.isRestarting);
    assert.ok(!other, `${address} stops ${name} while ${other?.address} is restarting`);
    const hasMasters = this.cluster
      .listNodes(address)
      .some(({ role, peers }) => role === 'master' && peers.length > 0);
    assert.ok(
      !(hasMasters && /^(?:proxy|redis)/.test(name)),
      `${address} stops a master that has a replica`,
    );
  }

  #beforeRequest(process: FakeProcess, change?: string): void {
    process.throwIfKilled();
    if (change !== undefined) this.changes.push(this.#offerInterruption(process, change));
  }

  /** Checks the invariants, and throws if the process is killed here. Returns a description of this point. */
  #offerInterruption(process: FakeProcess, change: string): string {
    process.throwIfKilled();
    const machine = this.#owners.get(process)!;
    const description = `${machine.address}: ${change.replaceAll(machine.root, '')}`;
    this.#check();
    if (!this.shouldInterrupt(machine, change)) return description;
    this.interruptions.push(description);
    this.#interrupted.add(process);
    process.kill();
    throw new Error('killed');
  }

  #check(): void {
    for (const machine of this.machines.values()) machine.refresh(this.scheduler.nowMs);
    const addresses = [...new Set([...this.etcd.members.keys(), ...this.cluster.registered])];
    const members = addresses.flatMap((address) => this.machines.get(address) ?? []);
    this.#guard(() => {
      for (const machine of members) {
        const { rotation } = machine.state ?? {};
        const previous = this.#phases.get(machine);
        this.#phases.set(machine, rotation?.phase);
        // A machine that joins during a rotation starts in the phase of the machine that invited it.
        if (rotation && previous !== undefined && rotation.phase > previous)
          checkPhaseEntry(machine, rotation, addresses, this.etcd);
      }
      checkTrust(members);
    });
  }

  #checkBetweenTurns(): void {
    this.#check();
    if (this.#violation !== null) throw this.#violation;
  }

  /** Keeps a violation from the operation, which would take it for a transient error. */
  #guard(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.#violation ??= error as Error;
    }
  }

  #createSystem(machine: FakeMachine, process: FakeProcess): System {
    const { scheduler, cluster } = this;
    const beforeRequest = (change?: string): void => this.#beforeRequest(process, change);
    return {
      rootDirectory: machine.root,
      // Without certificates, which are slow to load. The invariants check who would trust whom.
      adminOptions: { dispatcher: cluster.dispatcher, tls: {} },
      now: () => this.#startedAt + scheduler.nowMs,
      monotonicMs: () => scheduler.nowMs,
      sleep: async (delayMs) => {
        this.#offerInterruption(process, 'wait');
        await scheduler.sleep(process, delayMs > POLL_DELAY_MS_MAX ? delayMs : POLL_MS);
      },
      repeat: (intervalMs, callback) => scheduler.repeat(process, intervalMs, callback),
      isRoot: () => true,
      getMemoryBytes: () => machine.memoryBytes,
      countCores: () => machine.cores,
      listAddresses: () => [machine.address],
      isNetworkMount: async (path) => path.startsWith('/mnt/nfs'),
      isPortFree: async () => true,
      listen: async (addresses) => {
        for (const address of addresses) cluster.placeholders.add(address);
        return () => {
          for (const address of addresses) cluster.placeholders.delete(address);
        };
      },
      tryConnect: async (address) => cluster.tryConnect(machine.address, address),
      async tryLock() {
        process.throwIfKilled();
        if (machine.isLocked) return null;
        const release = (): void => void (machine.isLocked = false);
        machine.isLocked = true;
        process.resources.add(release);
        return async () => void (process.resources.delete(release) && release());
      },
      async run(file, args) {
        // It runs on a temporary file, in the middle of a change.
        if (file === 'chgrp') return;
        if (args[0] === 'daemon-reload') machine.isStale = true;
        beforeRequest(args[0] === 'is-active' ? undefined : [file, ...args].join(' '));
        if (file === 'systemctl')
          await machine.systemctl(args, () => scheduler.sleep(process, RESTART_MS));
        if (file !== 'install') return;
        mkdirSync(args.at(-1)!, { recursive: true });
        machine.isStale = true;
      },
      runAsService: (file) => (file.endsWith('etcd') ? 'etcd Version: 3.5.16' : 'tls-cert-file'),
      findEngine: async (file = '/usr/bin/redis-server') => {
        return { file, argv0: 'redis-server', version: 'Redis 7.0.15' };
      },
      findRelease() {
        const { root, version } = machine;
        for (const name of ['node', 'SHA256SUMS']) machine.write(`/root/${name}`, version);
        return {
          source: `${root}/root`,
          directory: `${PATHS.releases}/${version}-01234567`,
          arch: arch(),
          checksums: new Map([['node', hashFile(`${root}/root/node`)]]),
        };
      },
      connectEtcd: (endpoints, { ca, certFile }) => {
        if (ca === undefined) return this.etcd.connect(machine, endpoints, beforeRequest);
        const files = new Map([
          [PATHS.etcdCa, ca],
          [PATHS.etcdCertificate, readFileSync(certFile!, 'utf8')],
        ]);
        return this.etcd.connect({ trusts: readTrusts(files) }, endpoints, beforeRequest);
      },
      fetchEtcdPeers: async () => {
        assert.ok(machine.services.has('etcd'), 'connect ECONNREFUSED');
        return [...this.etcd.members.keys()];
      },
      // join-token.test.ts covers how the broker is authenticated.
      fetchJoinPayload: async (token) => {
        const host = this.etcd.voters.find((each) => this.etcd.isAvailable(each));
        const brokers = [`http://${host}:${PORTS.broker}`];
        const { dispatcher } = cluster;
        const broker = createBrokerClient({ brokers, token: getBearer(token), dispatcher });
        const payload = unseal<JoinPayload>(token, (await broker.joinPayload()).payload)!;
        return { ...payload, localAddress: machine.address, clockOffsetMs: 0 };
      },
      fetchAltNames: async (host) => {
        const proxy = this.machines.get(host)?.services.get('proxy');
        return (proxy ?? assert.fail('connect ECONNREFUSED')).trusts.ca?.altNames;
      },
      checkHealth: async (address) => {
        const target = this.machines.get(getAddressHost(address));
        assert.ok(target?.services.has('coordinator'), 'connect ECONNREFUSED');
      },
      sendCommand: async ({ address, credentials }, args) => {
        const port = getAddressPort(address);
        if (args[0] === 'INFO' && scheduler.nowMs < cluster.lacksAofUntilMs) return 'aof_enabled:0';
        if (args[0] === 'INFO')
          return `aof_rewrite_in_progress:${Number(scheduler.nowMs < cluster.rewritesUntilMs)}`;
        beforeRequest(`${args[0]} on port ${port}`);
        if (port === PORTS.standalone) return cluster.callProxy(machine.address, args);
        machine.callRedis(`redis@${port}`, credentials?.password, args);
        return null;
      },
    };
  }
}
