import { randomBytes } from 'node:crypto';
import { getStatus, type ClusterOptions } from '@undermoon/admin';
import {
  initBackup,
  runBackup,
  runStandby,
  type ObjectStore,
  type RunBackupOptions,
  type RunStandbyOptions,
} from '@undermoon/backup';
import {
  startCluster,
  type LocalCluster,
  type LocalClusterOptions,
} from '@undermoon/local-cluster';
import { findEngine, keySlot, until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { onTestFinished } from 'vitest';
import { killAll, startIdleCluster } from '../test-cluster.ts';

export const KEY: string = randomBytes(32).toString('hex');
export const WAIT: { readonly timeoutMs: number } = { timeoutMs: 90_000 };
/** As the guide recommends. */
const UPLOAD_INTERVAL_MS = 200;

const BOOKKEEPING_DATABASE = 15;
const LIST_RECORDS = `local found = {}
for _, key in ipairs(redis.call('KEYS', 'undermoon:txn:*')) do
  if redis.call('HEXISTS', key, 'info') == 1 then found[#found + 1] = key end
end
return found`;

type Location = string | ObjectStore;

/** An archiver or a standby that runs in this process. */
class Task<Result> {
  readonly ended: Promise<Result>;
  readonly log: string[] = [];
  /** The time of the newest point that it has stored or applied. */
  time = 0;
  readonly #stopping = new AbortController();
  #failure: unknown = null;

  constructor(
    run: (
      options: Required<Pick<RunBackupOptions, 'signal' | 'logger'>>,
      onPoint: (time: number) => void,
    ) => Promise<Result>,
  ) {
    const log = (fields: object, message: string): void =>
      void this.log.push(`${new Date().toISOString()} ${message} ${JSON.stringify(fields)}`);
    const logger = { debug: log, info: log, warn: log, error: log };
    this.ended = run({ signal: this.#stopping.signal, logger }, (time) => (this.time = time));
    this.ended.catch((error: unknown) => (this.#failure = error));
  }

  /** Waits for a point from after this call. */
  async reachNow(): Promise<void> {
    // A point's time is that of its end.
    for (let since = Date.now(), round = 0; round < 2; since = this.time, round++) {
      const isReached = (): boolean => this.#failure !== null || this.time > since;
      await until('a new point', isReached, WAIT).catch((cause: unknown) => {
        throw new Error(`no new point:\n${this.log.join('\n')}`, { cause });
      });
      if (this.#failure !== null) throw new Error('the task has failed', { cause: this.#failure });
    }
  }

  countLogged(text: string): number {
    return this.log.filter((line) => line.includes(text)).length;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.ended.catch(() => undefined);
  }
}

/** An installation with its own broker, proxies and servers. It is stopped when the test ends. */
export class Site {
  readonly local: LocalCluster;
  readonly options: ClusterOptions;
  readonly #tasks: Task<unknown>[] = [];

  constructor(local: LocalCluster) {
    this.local = local;
    this.options = { ...local.adminOptions, cluster: local.name };
  }

  /** The standalone ports of the proxies that are running. */
  get addresses(): string[] {
    return this.local.proxies.flatMap((proxy) => (proxy.isRunning ? proxy.standaloneAddress : []));
  }

  async startArchiver(
    location: Location,
    options: Partial<RunBackupOptions> = {},
  ): Promise<Task<void>> {
    const archive = { ...this.options, location, key: KEY };
    await initBackup(archive);
    const task = new Task((common, onRestorable) =>
      runBackup({
        ...archive,
        uploadIntervalMs: UPLOAD_INTERVAL_MS,
        ...options,
        ...common,
        onRestorable,
      }),
    );
    this.#tasks.push(task);
    await task.reachNow();
    return task;
  }

  startStandby(
    location: Location,
    options: Partial<RunStandbyOptions> = {},
  ): Task<Awaited<ReturnType<typeof runStandby>>> {
    const task = new Task((common, onPoint) =>
      runStandby({ ...this.options, location, key: KEY, ...options, ...common, onPoint }),
    );
    this.#tasks.push(task);
    return task;
  }

  /** Runs `work` on a new connection to the standalone port of a member. */
  async use<T>(work: (client: Redis) => Promise<T>): Promise<T> {
    const member = (await this.local.getMembers()).find(({ isRunning }) => isRunning);
    const client = new Redis(`redis://${member?.standaloneAddress}`, {
      ...this.local.clientOptions,
      retryStrategy: () => null,
    });
    // The commands fail with it too.
    client.on('error', () => undefined);
    try {
      return await work(client);
    } finally {
      client.disconnect();
    }
  }

  /** Returns all keys of database 0, which must be strings. */
  readStrings(): Promise<Record<string, string | null>> {
    return this.use(async (client) => {
      const strings: Record<string, string | null> = {};
      for await (const keys of client.scanStream({ count: 2000 }) as AsyncIterable<string[]>) {
        const values = keys.length === 0 ? [] : await client.mget(keys);
        for (const [i, key] of keys.entries()) strings[key] = values[i] ?? null;
      }
      return strings;
    });
  }

  /** Lists the problems that `undermoon status` shows for the cluster. */
  async listProblems(): Promise<string[]> {
    const { problems } = await getStatus(this.local.adminOptions);
    return problems.flatMap(({ cluster, code, message }) =>
      cluster === this.local.name ? `${code}: ${message}` : [],
    );
  }

  /** Checks that the masters have only keys of their own slots, and no record of a transaction. */
  async hasNoLeftovers(): Promise<true> {
    const { nodes = [] } = (await this.local.brokerClient.cluster(this.local.name)) ?? {};
    for (const { address, slots } of nodes.filter((node) => node.slots.length > 0)) {
      const client = new Redis(`redis://${address}`);
      try {
        const isOwn = (slot: number): boolean =>
          slots.some(({ ranges }) => ranges.some(([first, last]) => first <= slot && slot <= last));
        const strays = (await client.keys('*')).filter((key) => !isOwn(keySlot(key)));
        await client.select(BOOKKEEPING_DATABASE);
        // A refusal expires by itself.
        const records = await client.eval(LIST_RECORDS, 0);
        const [found] = [...strays, ...(records as string[])];
        if (found !== undefined) throw new Error(`${address} has ${found}`);
      } finally {
        client.disconnect();
      }
    }
    return true;
  }

  /** Kills all of its processes at once. */
  async crash(): Promise<void> {
    await killAll(this.local.processes.filter(({ isRunning }) => isRunning));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#tasks.splice(0).map((task) => task.stop()));
    await this.local.stop();
  }
}

/** Starts a site with the cluster `demo`. */
export async function startSite(options: LocalClusterOptions = {}): Promise<Site> {
  const all = { shards: 2, spareProxies: 0, ...options };
  // The independent health check of `startIdleCluster` has no credentials.
  const site = new Site(
    await (options.secure === true
      ? startCluster({ preset: 'test', engine: findEngine().path, ...all })
      : startIdleCluster(all)),
  );
  onTestFinished(() => site.stop(), 60_000);
  return site;
}

/** Starts a site whose servers are all free. */
export async function startEmptySite(options: LocalClusterOptions = {}): Promise<Site> {
  const site = await startSite(options);
  await site.local.brokerClient.deleteCluster(site.local.name);
  return site;
}
