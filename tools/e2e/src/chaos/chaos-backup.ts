import { appendFileSync, mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { initBackup, restoreBackup, runBackup } from '@undermoon/backup';
import { startCluster } from '@undermoon/local-cluster';
import { getErrorMessage } from '@undermoon/runtime';
import { until } from '@undermoon/testkit';
import type { ChaosCluster } from './chaos-cluster.ts';
import { assertSameContents, type Contents, readContents, withClient } from './contents.ts';
import { serverFile } from './data-host.ts';
import { LAB_DIR, logEvent } from './enter-lab.ts';

/** Holds the archive and its key. */
export const BACKUP_DIR: string = path.join(LAB_DIR, 'backup');

const ARCHIVE = {
  location: path.join(BACKUP_DIR, 'archive'),
  key: { file: path.join(BACKUP_DIR, 'key') },
};
const WAIT = { timeoutMs: 120_000, intervalMs: 250 };
/** Shorter than the default, because each round waits for an upload. */
const UPLOAD_INTERVAL_MS = 2000;
const DATABASES = [0, 3];
const EXPIRING_KEYS = 100;
const TTL_SECONDS = 7 * 86_400;

/** An archiver on the clients' host. It is never restarted, so it has to survive every fault of the cluster. */
export class ChaosBackup {
  readonly #cluster: ChaosCluster;
  #stopping = new AbortController();
  #stopped: Promise<unknown> = Promise.resolve();
  #failure: string | null = null;
  #newestTime = 0;

  constructor(cluster: ChaosCluster) {
    this.#cluster = cluster;
  }

  /** Starts a new archive, and waits for its first restorable point. */
  async start(): Promise<void> {
    rmSync(BACKUP_DIR, { recursive: true, force: true });
    mkdirSync(BACKUP_DIR);
    const options = { ...this.#cluster.admin(), cluster: this.#cluster.name, ...ARCHIVE };
    await initBackup(options);
    this.#stopping = new AbortController();
    this.#failure = null;
    this.#stopped = runBackup({
      ...options,
      signal: this.#stopping.signal,
      uploadIntervalMs: UPLOAD_INTERVAL_MS,
      logger: { debug: log, info: log, warn: log, error: log },
      onRestorable: (time) => (this.#newestTime = time),
    }).catch((error: unknown) => (this.#failure = getErrorMessage(error)));
    await this.#waitForNewPoint();
  }

  /** Stops the archiver if it is running. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#stopped;
  }

  /** Writes what the other clients do not: keys with a TTL, and keys in a second database next to database 0. */
  async writeExpiringKeys(): Promise<void> {
    const write = async (): Promise<true> =>
      withClient(await this.#fetchAddress(), async (client) => {
        const own = this.#cluster.database;
        for (const database of own === 0 ? DATABASES : [own]) {
          await client.select(database);
          const writes = Array.from({ length: EXPIRING_KEYS }, (_, index) =>
            client.set(`session:${index}`, `${database} ${Date.now()}`, 'EX', TTL_SECONDS + index),
          );
          await Promise.all(writes);
        }
        return true as const;
      });
    await until('keys with a TTL are written', write, WAIT);
  }

  /** Restores the newest point into a new cluster, and throws unless it equals this one. Clients must have stopped. */
  async verify(): Promise<void> {
    const { at, contents } = await until('the data is archived', () => this.#capture(), WAIT);
    logEvent(`restore ${contents.size} keys as of ${new Date(at).toISOString()}`);
    const engine = serverFile();
    await using target = await startCluster({ engine, timeoutMs: WAIT.timeoutMs });
    const options = { ...target.adminOptions, cluster: target.name, ...ARCHIVE, at, engine };
    await restoreBackup({ ...options, allowEmpty: contents.size === 0 });
    assertSameContents(contents, await readContents(target.url));
  }

  /** Reads the cluster before and after a new point, because a proxy may still complete an interrupted move. */
  async #capture(): Promise<{ at: number; contents: Contents }> {
    const address = await this.#fetchAddress();
    const contents = await readContents(address);
    const at = await this.#waitForNewPoint();
    assertSameContents(contents, await readContents(address));
    return { at, contents };
  }

  async #waitForNewPoint(): Promise<number> {
    // The sampling for the first point may have begun before this call.
    for (let points = 0, since = Date.now(); points < 2; points++, since = this.#newestTime) {
      const isDone = (): boolean => this.#failure !== null || this.#newestTime > since;
      await until('the archiver stores a new point', isDone, WAIT);
    }
    if (this.#failure !== null) throw new Error(`the archiver has failed: ${this.#failure}`);
    return this.#newestTime;
  }

  async #fetchAddress(): Promise<string> {
    return (await this.#cluster.locate('any key')).master.standaloneAddress;
  }
}

function log(fields: object, message: string): void {
  const line = `${new Date().toISOString()} ${message} ${JSON.stringify(fields)}\n`;
  appendFileSync(path.join(LAB_DIR, 'archiver.log'), line);
}
