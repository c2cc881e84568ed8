import { randomUUID } from 'node:crypto';
import type { RespValue } from '@undermoon/resp';
import {
  BackgroundClients,
  type FaultRelay,
  freePort,
  RawClient,
  type RedisServer,
  type RunningProgram,
  startFaultRelay,
  startProgram,
  startRedis,
  until,
} from '@undermoon/testkit';
import { programFile } from '../programs.ts';

const START_MS_MAX = 30_000;
const MIGRATION_MS_MAX = 60_000;

interface MigrationProgress {
  readonly state: string;
  readonly attempt: number;
}

export interface TestbedOptions {
  readonly proxies: number;
  /** For example, `{ 2: 0 }` makes the server of proxy 2 a replica of the server of proxy 0. */
  readonly replicaOf?: Readonly<Record<number, number>>;
  /** Groups of slot ranges that migrate together. Proxy 0 initially owns all of them. */
  readonly parts?: readonly (readonly string[])[];
  /** Server binaries by proxy index. Defaults to `findEngine`. */
  readonly engines?: Readonly<Record<number, string>>;
  /** Omits the relays and the background clients, whose overhead would distort latency measurements. */
  readonly isDirect?: boolean;
  /** Proxies forward commands instead of redirecting clients. */
  readonly isForwarding?: boolean;
  readonly hasStandalonePorts?: boolean;
  /** The threads of each proxy. Default: 1. */
  readonly threads?: number;
}

/** A proxy and its Redis server, each behind a fault relay. */
export interface TestbedNode {
  program: RunningProgram;
  readonly port: number;
  readonly standaloneAddress: string | null;
  readonly relay: FaultRelay;
  readonly redis: RedisServer;
  readonly redisRelay: FaultRelay;
  /** The announced addresses of the proxy and the server. These are the relays' addresses unless `isDirect` is set. */
  readonly address: string;
  readonly redisAddress: string;
}

/** A migration of one slot group. */
export interface PlannedMigration {
  readonly part: number;
  readonly from: number;
  readonly to: number;
  readonly epoch: number;
}

const QUARTERS: readonly (readonly string[])[] = [
  ['0-4095'],
  ['4096-8191'],
  ['8192-12287'],
  ['12288-16383'],
];

/** Real proxies and Redis servers whose metadata the test sends directly, in place of a broker and coordinators. */
export class MigrationTestbed {
  readonly nodes: TestbedNode[] = [];
  readonly owners: number[];
  migrations: PlannedMigration[] = [];
  /** Arguments of the CONFIG section of SETCLUSTER. */
  config: readonly string[] = [];
  epoch = 0;
  /** Indexes of the proxies that currently receive no metadata. */
  readonly absent: Set<number> = new Set();
  replicaOf: Readonly<Record<number, number>>;
  #backgroundClients: BackgroundClients | null = null;
  readonly #isDirect: boolean;
  readonly #isForwarding: boolean;
  readonly #threads: number;
  readonly #parts: readonly (readonly string[])[];

  static async start(options: TestbedOptions): Promise<MigrationTestbed> {
    const testbed = new MigrationTestbed(options);
    for (let index = 0; index < options.proxies; index++) {
      const standalone =
        options.hasStandalonePorts === true ? `127.0.0.1:${await freePort()}` : null;
      testbed.nodes.push(await testbed.#startNode(options.engines?.[index], standalone));
    }
    await testbed.pushMetadata();
    if (!testbed.#isDirect) {
      testbed.#backgroundClients = new BackgroundClients(() =>
        testbed.nodes.map(({ program: { pid, ended }, port }) => {
          return { pid, exited: ended, address: `127.0.0.1:${port}`, standaloneAddress: null };
        }),
      );
    }
    return testbed;
  }

  private constructor(options: TestbedOptions) {
    const { replicaOf = {}, parts = QUARTERS, isDirect = false, isForwarding = false } = options;
    this.#isDirect = isDirect;
    this.#isForwarding = isForwarding;
    this.#threads = options.threads ?? 1;
    this.replicaOf = replicaOf;
    this.#parts = parts;
    this.owners = parts.map(() => 0);
  }

  node(index: number): TestbedNode {
    const found = this.nodes[index];
    if (found === undefined) throw new RangeError(`there is no proxy ${index}`);
    return found;
  }

  /** Seed addresses for clients. */
  get addresses(): readonly string[] {
    return this.nodes.map(({ address }) => address);
  }

  /** Starts migrating a slot group to proxy `to`, and sends the new metadata to all proxies. */
  async plan(part: number, to: number): Promise<PlannedMigration> {
    const migration = { part, from: this.owners[part] ?? 0, to, epoch: this.epoch + 1 };
    this.migrations.push(migration);
    await this.pushMetadata();
    return migration;
  }

  /** Restarts all migrations with a new epoch, as after a failover. `successor` replaces `dead`. */
  renew(dead = -1, successor = -1): void {
    const other = (index: number): number => (index === dead ? successor : index);
    const epoch = this.epoch + 1;
    for (const [part, owner] of this.owners.entries()) this.owners[part] = other(owner);
    this.migrations = this.migrations.map(({ part, from, to }) => {
      return { part, from: other(from), to: other(to), epoch };
    });
  }

  /** Cancels a migration. Returns true if the source confirmed that it keeps the slots. */
  async cancel(migration: PlannedMigration): Promise<boolean> {
    const reply = await this.queryProxy(
      migration.from,
      'UMCTL',
      'CANCELMGR',
      ...this.buildTaskArgs(migration),
    );
    if (textOfReply(reply) !== 'CANCELLED') return false;
    this.migrations = this.migrations.filter((other) => other !== migration);
    return true;
  }

  /** Commits the migrations that the proxies report as finished. */
  async commit(): Promise<void> {
    for (const migration of this.migrations) {
      if (!(await this.isFinished(migration))) continue;
      this.owners[migration.part] = migration.to;
      this.migrations = this.migrations.filter((other) => other !== migration);
    }
  }

  async isFinished(migration: PlannedMigration): Promise<boolean> {
    const task = this.buildTaskArgs(migration).slice(1).join(' ');
    for (const index of [migration.from, migration.to].filter((one) => !this.absent.has(one))) {
      const reply = await this.queryProxy(index, 'UMCTL', 'INFOMGR').catch(() => null);
      const lines = reply?.type === 'array' ? reply.items.map(textOfReply) : [];
      if (lines.some((line) => line.endsWith(task.slice('MIGRATING'.length)))) return true;
    }
    return false;
  }

  /** Waits for all migrations to finish, commits them and sends the new metadata. */
  async settle(timeoutMs: number = MIGRATION_MS_MAX): Promise<void> {
    await until(
      'all migrations finish',
      async () => {
        await this.commit();
        return this.migrations.length === 0;
      },
      { timeoutMs, intervalMs: 10 },
    );
    await this.pushMetadata();
  }

  /** Fetches the progress that the source proxy reports. */
  async progress({ from }: PlannedMigration): Promise<MigrationProgress | undefined> {
    const text = textOfReply(await this.queryProxy(from, 'UMCTL', 'REPORT'));
    return (JSON.parse(text) as { migrations: MigrationProgress[] }).migrations[0];
  }

  /**
   * Starts a migration and pauses it mid-transfer by freezing the relay to the destination server. Call
   * `relay.thaw()` to resume.
   */
  async planAndPause(
    part: number,
    to: number,
  ): Promise<{ readonly migration: PlannedMigration; readonly relay: FaultRelay }> {
    const { redisRelay: relay } = this.node(to);
    const before = relay.passedBytes.up;
    const planned = this.plan(part, to);
    await until('the transfer starts', () => relay.passedBytes.up > before + 1_000_000, {
      timeoutMs: MIGRATION_MS_MAX,
      intervalMs: 1,
    });
    relay.freeze(['up']);
    const migration = await planned;
    if (await this.isFinished(migration))
      throw new Error('the transfer finished before it could be paused');
    return { migration, relay };
  }

  /** Sends the current metadata to the given proxies, or to all of them. */
  async pushMetadata(to: readonly number[] = this.nodes.map((_, index) => index)): Promise<void> {
    const epoch = `${++this.epoch}`;
    for (const index of to.filter((one) => !this.absent.has(one))) {
      const repl = await this.queryProxy(
        index,
        'UMCTL',
        'SETREPL',
        epoch,
        'NOFLAG',
        ...this.#role(index),
      );
      const args = this.#buildClusterArgs(index);
      const routes = await this.queryProxy(
        index,
        'UMCTL',
        'SETCLUSTER',
        'v2',
        epoch,
        'NOFLAG',
        ...args,
      );
      for (const reply of [repl, routes]) {
        if (reply.type !== 'simple') throw new Error(`metadata rejected: ${textOfReply(reply)}`);
      }
    }
  }

  async queryProxy(index: number, ...args: string[]): Promise<RespValue> {
    await using client = await RawClient.connect({ port: this.node(index).port });
    return await client.command(...args);
  }

  /** Sends a command directly to a Redis server. */
  async queryServer(index: number, ...args: string[]): Promise<RespValue> {
    await using client = await RawClient.connect(this.node(index).redis.address);
    return await client.command(...args);
  }

  /** Reads the migration record stored in a Redis server. */
  async fetchRecord(index: number): Promise<string> {
    await using client = await RawClient.connect(this.node(index).redis.address);
    await client.command('SELECT', '15');
    return textOfReply(await client.command('GET', 'undermoon:migrations'));
  }

  async kill(index: number): Promise<void> {
    const { program } = this.node(index);
    program.kill('SIGKILL');
    await program.ended;
  }

  /** Kills a proxy if it is running, and restarts it without metadata. */
  async restart(index: number): Promise<void> {
    const node = this.node(index);
    await this.kill(index);
    node.program = await this.#startProxy(node.port, node.address, node.standaloneAddress);
  }

  /** Stops all processes. Rejects if a proxy has frozen or crashed. */
  async stop(): Promise<void> {
    try {
      await this.#backgroundClients?.stop();
    } finally {
      for (const { program, redis, relay, redisRelay } of this.nodes) {
        program.kill('SIGKILL');
        await Promise.all([program.ended, redis.stop(), relay.close(), redisRelay.close()]);
      }
    }
  }

  /** Returns the arguments that identify a migration: cluster, slots, epoch, source and destination. */
  buildTaskArgs({ part, from, to, epoch }: PlannedMigration): string[] {
    const ends = [from, to].flatMap((index) => {
      const { address, redisAddress } = this.node(index);
      return [address, redisAddress];
    });
    const ranges = this.#parts[part] ?? [];
    return ['test', 'MIGRATING', `${ranges.length}`, ...ranges, `${epoch}`, ...ends];
  }

  async #startNode(
    engine: string | undefined,
    standaloneAddress: string | null,
  ): Promise<TestbedNode> {
    const args = ['--enable-debug-command', 'yes'];
    const redis = await startRedis(engine === undefined ? { args } : { args, engine });
    const redisRelay = await startFaultRelay({ target: redis });
    const port = await freePort();
    const relay = await startFaultRelay({ target: { port }, isProxy: true });
    const address = this.#isDirect ? `127.0.0.1:${port}` : relay.address;
    const redisAddress = this.#isDirect ? redis.address : redisRelay.address;
    const program = await this.#startProxy(port, address, standaloneAddress);
    return { program, port, standaloneAddress, relay, redis, redisRelay, address, redisAddress };
  }

  async #startProxy(
    port: number,
    announced: string,
    standalone: string | null,
  ): Promise<RunningProgram> {
    const argv = ['--address', `127.0.0.1:${port}`, '--announce-address', announced];
    if (standalone !== null) argv.push('--standalone-address', standalone);
    argv.push('--thread-number', `${this.#threads}`);
    if (this.#isForwarding) argv.push('--active-redirection');
    const program = startProgram(programFile('undermoon-proxy'), [...argv, '--exit-with-parent']);
    await until(
      'the proxy responds',
      async () => {
        await using client = await RawClient.connect({ port });
        return (await client.command('UMCTL', 'GETEPOCH')).type === 'integer';
      },
      { timeoutMs: START_MS_MAX, intervalMs: 20 },
    );
    return program;
  }

  #role(index: number): string[] {
    const getNodeArgs = (one: number): string[] => {
      const { address, redisAddress } = this.node(one);
      return [redisAddress, address];
    };
    const [own = ''] = getNodeArgs(index);
    const master = this.replicaOf[index];
    if (master !== undefined) return ['replica', 'test', own, '1', ...getNodeArgs(master)];
    const replicas = Object.entries(this.replicaOf)
      .filter(([, of]) => of === index)
      .map(([replica]) => Number(replica));
    return ['master', 'test', own, `${replicas.length}`, ...replicas.flatMap(getNodeArgs)];
  }

  #buildClusterArgs(index: number): string[] {
    const buildSlotArgs = (proxy: number, address: string): string[] => {
      const stable = this.#parts.flatMap((ranges, part) => {
        const isMigrating = this.migrations.some((migration) => migration.part === part);
        if (this.owners[part] !== proxy || isMigrating) return [];
        return [address, `${ranges.length}`, ...ranges];
      });
      const ends = this.migrations.flatMap((migration) => {
        if (migration.from !== proxy && migration.to !== proxy) return [];
        const [, , ...task] = this.buildTaskArgs(migration);
        return [address, migration.from === proxy ? 'MIGRATING' : 'IMPORTING', ...task];
      });
      return [...stable, ...ends];
    };
    const peers = this.nodes.flatMap(({ address }, other) =>
      other === index ? [] : buildSlotArgs(other, address),
    );
    const own = buildSlotArgs(index, this.node(index).redisAddress);
    const config = this.config.length > 0 ? ['CONFIG', ...this.config] : [];
    return ['test', ...own, ...(peers.length > 0 ? ['PEER', ...peers] : []), ...config];
  }
}

/** Returns the text of a string, integer or error reply. */
export function textOfReply(reply: RespValue): string {
  if (reply.type === 'bulk') return reply.value.toString('latin1');
  return 'value' in reply ? String(reply.value) : '';
}

/** Returns a unique key prefix. */
export function newName(): string {
  return randomUUID().slice(0, 8);
}
