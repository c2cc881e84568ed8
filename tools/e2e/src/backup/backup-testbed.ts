import { AsyncLocalStorage } from 'node:async_hooks';
import { initBackup, runBackup, type RunBackupOptions } from '@undermoon/backup';
import type { LocalCluster } from '@undermoon/local-cluster';
import { type SeededRandom, until } from '@undermoon/testkit';
import { withClient } from '../chaos/contents.ts';
import { writeFixedData } from './fixed-data.ts';
import { MemoryArchive } from './memory-archive.ts';
import { RecordedWrites } from './recorded-writes.ts';

export const WAIT: { readonly timeoutMs: number } = { timeoutMs: 120_000 };
/** Much shorter than the defaults, so that there are marks in the short steps of a migration. */
const INTERVALS = { markIntervalMs: 100, uploadIntervalMs: 300 };

interface ArchiverOptions extends Pick<RunBackupOptions, 'snapshotIntervalMs' | 'keepMs'> {
  /** How far its `Date.now()` is ahead of the true time. Default: 0. */
  readonly clockOffsetMs?: number;
}

/** The archivers of one cluster, which share an archive. */
export class Archivers {
  readonly archive: MemoryArchive = new MemoryArchive();
  readonly log: string[] = [];
  isStoreDown = false;
  readonly #cluster: LocalCluster;
  readonly #running: { readonly stopping: AbortController; hasCrashed: boolean }[] = [];
  readonly #clockOffset = new AsyncLocalStorage<number>();
  readonly #readTrueTime = Date.now;
  readonly #ends: Promise<unknown>[] = [];
  #newestTime = 0;
  #failure: unknown = null;

  constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
  }

  /** Makes the archive that of the cluster, in place of any earlier one. */
  async init(): Promise<void> {
    const { adminOptions, name } = this.#cluster;
    await initBackup({ ...adminOptions, cluster: name, ...this.archive.connect(), force: true });
  }

  /** Starts one more archiver. */
  start({ clockOffsetMs, ...options }: ArchiverOptions = {}): void {
    if (clockOffsetMs !== undefined) {
      Date.now = () => this.#readTrueTime() + (this.#clockOffset.getStore() ?? 0);
      return this.#clockOffset.run(clockOffsetMs, () => this.start(options));
    }
    const archiver = { stopping: new AbortController(), hasCrashed: false };
    const { signal } = archiver.stopping;
    const number = this.#ends.length;
    const log = (fields: object, message: string): void =>
      void this.log.push(
        `${this.#readTrueTime()} archiver ${number}: ${message} ${JSON.stringify(fields)}`,
      );
    const end = runBackup({
      ...this.#cluster.adminOptions,
      cluster: this.#cluster.name,
      ...this.archive.connect(() => archiver.hasCrashed || this.isStoreDown),
      ...INTERVALS,
      ...options,
      signal,
      logger: { debug: log, info: log, warn: log, error: log },
      onRestorable: (time) => (this.#newestTime = Math.max(this.#newestTime, time)),
    }).catch((error: unknown) => {
      if (!signal.aborted) this.#failure = error;
    });
    this.#running.push(archiver);
    this.#ends.push(end);
  }

  /** Stops the oldest running archiver. As in a crash, it cannot store what it has buffered. */
  crash(): void {
    const archiver = this.#running.shift();
    if (archiver === undefined) return;
    archiver.hasCrashed = true;
    archiver.stopping.abort();
  }

  /** Waits for a restorable point that is later than this call, and returns its time. */
  async waitForNewPoint(): Promise<number> {
    const since = Date.now();
    await until('a new point is stored', () => this.#failure ?? this.#newestTime > since, WAIT);
    if (this.#failure !== null) throw new Error('an archiver has failed', { cause: this.#failure });
    return this.#newestTime;
  }

  countSnapshots(): number {
    return this.archive.listTimelines().filter(({ parent }) => parent === null).length;
  }

  /** Lets all archivers upload what they have, and waits for them to end. */
  async stop(): Promise<void> {
    for (const { stopping } of this.#running.splice(0)) stopping.abort();
    await Promise.all(this.#ends);
    Date.now = this.#readTrueTime;
    this.#clockOffset.disable();
  }
}

/** A cluster that is archived while clients write. */
export interface BackupTestbed {
  readonly cluster: LocalCluster;
  /** The database that clients write to. Unless it is 0, no other has data. */
  readonly database: number;
  readonly archivers: Archivers;
  readonly writes: RecordedWrites;
}

/** Fills an empty cluster, and starts an archiver and the writers. */
export async function startTestbed(
  cluster: LocalCluster,
  database: number,
  random: SeededRandom,
): Promise<BackupTestbed> {
  const archivers = new Archivers(cluster);
  await archivers.init();
  const takeSnapshots = (): Promise<number> => {
    archivers.start();
    return archivers.waitForNewPoint();
  };
  try {
    await withClient(cluster.url, (client) => writeFixedData(client, database, takeSnapshots));
  } catch (error) {
    await archivers.stop();
    throw error;
  }
  const seeds = cluster.proxies.flatMap(({ address, standaloneAddress }) =>
    database === 0 ? address : standaloneAddress,
  );
  return { cluster, database, archivers, writes: new RecordedWrites(seeds, database, random) };
}

/** Waits until every group has a new write and that is archived. Returns the time of the point. */
export async function archiveNewWrites({ archivers, writes }: BackupTestbed): Promise<number> {
  await writes.waitForAllGroups();
  return archivers.waitForNewPoint();
}
