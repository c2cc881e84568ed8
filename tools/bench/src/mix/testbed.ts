import path from 'node:path';
import { startIdleCluster } from '@undermoon/e2e/test-cluster';
import { findValkey } from '@undermoon/testkit';
import type { MixCommand } from '../command-line.ts';
import type { LoadDestination } from '../load.ts';
import { assignCores, type Cores, describeMachine, pinProcess } from '../machine.ts';
import { buildApp, REPOSITORY } from '../programs.ts';
import {
  startClusterInstances,
  startRedisInstance,
  type RedisInstance,
  type RedisPlan,
} from '../redis-target.ts';
import { renderMarkdown } from '../render.ts';
import type { Section } from '../report.ts';
import { readVersions } from '../versions.ts';
import { MIX_SHARDS } from './mix-rows.ts';

/** A destination for load, and the processes whose CPU time is counted. */
export interface Subject extends LoadDestination {
  readonly pids: readonly number[];
  /** Servers whose CPU time is counted separately. Default: none. */
  readonly serverPids?: readonly number[];
}

interface Cluster {
  readonly clusterPort: number;
  readonly standalonePort: number;
  readonly proxyPids: readonly number[];
  readonly serverPids: readonly number[];
}

/** The processes of a run on Valkey. Unlike those of a `Fixture`, they last for all rounds. */
export class Testbed implements AsyncDisposable {
  readonly cores: Cores = assignCores('pinned');
  readonly #machine = describeMachine();
  readonly #running: { stop(): Promise<void> }[] = [];
  readonly #command: MixCommand;
  readonly #benchmark: string;

  constructor(command: MixCommand) {
    const valkey = findValkey();
    if (valkey === null) {
      throw new Error('Valkey 9 is not installed: set UNDERMOON_VALKEY to a valkey-server');
    }
    process.env['UNDERMOON_ENGINE'] = valkey;
    this.#benchmark = path.join(path.dirname(valkey), 'valkey-benchmark');
    this.#command = command;
    if (command.isBuilt) buildApp(REPOSITORY, 'undermoon-proxy');
  }

  /** Stops the instance at the end of the run. */
  track<T extends { stop(): Promise<void> }>(instance: T): T {
    this.#running.push(instance);
    return instance;
  }

  createSubject(port: number, pids: readonly number[]): Subject {
    return { port, pids, cores: this.cores.rest, benchmark: this.#benchmark };
  }

  async startServer(cores: string): Promise<RedisInstance> {
    return this.track(await startRedisInstance({ cores, keyCount: 1 }));
  }

  async startValkeyCluster(plan: RedisPlan): Promise<RedisInstance[]> {
    const nodes = await startClusterInstances(MIX_SHARDS, { keyCount: 1, ...plan });
    return nodes.map((node) => this.track(node));
  }

  /** Starts an undermoon cluster with one proxy and one replica per shard, by default `replicated`. */
  async startUndermoonCluster(serverCores: string, durability?: 'async'): Promise<Cluster> {
    if (this.#command.isBuilt) {
      for (const app of ['undermoon-broker', 'undermoon-coordinator']) buildApp(REPOSITORY, app);
    }
    const { broker, coordinators, proxies, seeds, url } = this.track(
      await startIdleCluster({
        preset: 'production',
        shards: MIX_SHARDS,
        durability,
        spareProxies: 0,
      }),
    );
    const proxyPids = proxies.map(({ pid }) => pid);
    const serverPids = proxies.flatMap(({ redis }) => redis.map(({ pid }) => pid));
    for (const { pid } of [broker, ...coordinators]) pinProcess(pid, this.cores.rest);
    for (const pid of proxyPids) pinProcess(pid, this.cores.proxy);
    for (const pid of serverPids) pinProcess(pid, serverCores);
    const standalonePort = Number(new URL(url).port);
    return { clusterPort: seeds[0]?.port ?? 0, standalonePort, proxyPids, serverPids };
  }

  /** Prints tables, followed by the commit, the machine and the versions, including `otherVersions`. */
  print(sections: readonly Section[], otherVersions: readonly string[] = []): void {
    const { undermoon, node, redis } = readVersions(null, this.#benchmark);
    const { cpu, cores, system, kernel } = this.#machine;
    const { rounds, scale } = this.#command;
    process.stdout.write(`${renderMarkdown(sections)}
Commit ${undermoon} on ${new Date().toISOString().slice(0, 10)}, with \`--rounds ${rounds} --scale ${scale}\`.
${cpu}, ${cores} cores, ${system}, Linux ${kernel}.
${[`Node.js ${node}`, `Valkey ${redis}`, ...otherVersions].join(', ')}.
`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#running.map((one) => one.stop()));
  }
}
