import type { LocalCluster } from '@undermoon/local-cluster';
import { createTestTls, freePort, type TestTls } from '@undermoon/testkit';
import { findSequenceBenchmark } from './find-program.ts';
import type { LoadDestination } from './load.ts';
import type { Cores } from './machine.ts';
import { startNutcracker, startStunnel, startUndermoon } from './proxy-target.ts';
import { sendRedisCommand } from './redis-command.ts';
import { startClusterInstances, startRedisInstance, type RedisInstance } from './redis-target.ts';
import { startReplicatedShard } from './shard-target.ts';
import { type ComparedDurability, type Target, type TargetName, TARGETS } from './targets.ts';

/** Paths of the executables that the targets need. */
export type Programs = Readonly<Partial<Record<NonNullable<Target['program']>, string | null>>>;

/** Where to send a target's load, and the processes behind it. */
export interface Endpoint extends LoadDestination {
  /** `null` if requests go directly to Redis. */
  readonly proxy: { readonly pid: number; readonly startMs: number } | null;
  readonly redis: readonly { readonly pid: number }[];
}

export interface FixturePlan {
  readonly programs: Programs;
  readonly cores: Cores;
  readonly keyCount: number;
}

interface Instance {
  readonly process: { readonly pid: number };
  stop(): Promise<void>;
}

const LOGIN = { user: 'bench', password: 'bench' };

/** The processes of one round. Each starts when it is first needed. Calls must not overlap. */
export class Fixture implements AsyncDisposable {
  readonly #plan: FixturePlan;
  readonly #running = new Set<Instance>();
  readonly #clusters: LocalCluster[] = [];
  readonly #servers: RedisInstance[] = [];
  readonly #endpoints = new Map<string, Endpoint>();
  #tls: TestTls | undefined;

  constructor(plan: FixturePlan) {
    this.#plan = plan;
  }

  /** All processes of the benchmark, for CPU accounting. */
  get pids(): readonly number[] {
    const own = [...this.#running].map((one) => one.process);
    return [...own, ...this.#clusters.flatMap(({ processes }) => processes)].map(({ pid }) => pid);
  }

  /** Returns the endpoint that all workloads with this target and number of servers share. */
  async getEndpoint(name: TargetName, shards: number): Promise<Endpoint> {
    const key = `${name}/${shards}`;
    const endpoint = this.#endpoints.get(key) ?? (await this.startEndpoint(name, shards));
    this.#endpoints.set(key, endpoint);
    return endpoint;
  }

  /** Starts a new proxy, if the target has one. Disposing of the endpoint stops that proxy. */
  async startEndpoint(name: TargetName, shards: number): Promise<Endpoint & AsyncDisposable> {
    const target = TARGETS[name];
    if (target.durability !== undefined) return this.#startShard(target, target.durability);
    const tls = target.isTls ? (this.#tls ??= await createTestTls()) : undefined;
    const servers = await this.#getServers(target, shards, tls);
    const redisPorts = servers.map(({ port }) => port);
    const proxy = await this.#startProxy(target, redisPorts, tls);
    const port = proxy?.port ?? redisPorts[0] ?? 0;
    if (target.keyPatterns) {
      const rules = ['on', `>${LOGIN.password}`, '&*', '+@all', ...target.keyPatterns];
      await sendRedisCommand(port, 'ACL', 'SETUSER', LOGIN.user, ...rules);
    }
    return {
      port,
      cores: this.#plan.cores.rest,
      ...(tls && { caFile: tls.caFile }),
      ...(target.keyPatterns && { login: LOGIN }),
      proxy: proxy && { pid: proxy.process.pid, startMs: proxy.startMs },
      redis: servers.map((server) => server.process),
      [Symbol.asyncDispose]: async () => {
        if (proxy !== null && this.#running.delete(proxy)) await proxy.stop();
      },
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running, ...this.#clusters].map((one) => one.stop()));
    await this.#tls?.[Symbol.asyncDispose]();
  }

  /** The cluster runs until the end of the round. */
  async #startShard(
    target: Target,
    durability: ComparedDurability,
  ): Promise<Endpoint & AsyncDisposable> {
    const benchmark = findSequenceBenchmark();
    const { cluster, proxy, server } = await startReplicatedShard(
      this.#getProgram(target),
      durability,
      this.#plan,
    );
    this.#clusters.push(cluster);
    return {
      port: proxy.port,
      cores: this.#plan.cores.rest,
      benchmark,
      proxy: { pid: proxy.pid, startMs: Number.NaN },
      redis: [server],
      [Symbol.asyncDispose]: () => Promise.resolve(),
    };
  }

  #getProgram({ program: name }: Target): string {
    const program = name && this.#plan.programs[name];
    if (!program) throw new Error(`the path of ${name} is not known`);
    return program;
  }

  /** Targets share their servers, unless they need a Redis Cluster or a server with TLS. */
  async #getServers(target: Target, shards: number, tls?: TestTls): Promise<RedisInstance[]> {
    const plan = { cores: this.#plan.cores.rest, keyCount: this.#plan.keyCount };
    if (target.isCluster) {
      return (await startClusterInstances(shards, plan)).map((node) => this.#track(node));
    }
    if (tls !== undefined && target.program === undefined) {
      const port = await freePort();
      const server = await startRedisInstance({ ...plan, args: await tls.redisArguments(port) });
      return [this.#track({ ...server, port })];
    }
    while (this.#servers.length < shards) {
      this.#servers.push(this.#track(await startRedisInstance(plan)));
    }
    return this.#servers.slice(0, shards);
  }

  async #startProxy(target: Target, redisPorts: readonly number[], tls?: TestTls) {
    if (target.program === undefined) return null;
    const program = this.#getProgram(target);
    const start = {
      undermoon: startUndermoon,
      base: startUndermoon,
      nutcracker: startNutcracker,
      stunnel: startStunnel,
    }[target.program];
    const cores = this.#plan.cores.proxy;
    return this.#track(await start({ ...target, program, redisPorts, cores, tls }));
  }

  #track<T extends Instance>(instance: T): T {
    this.#running.add(instance);
    return instance;
  }
}
