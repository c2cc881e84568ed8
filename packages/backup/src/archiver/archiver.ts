import { isDeepStrictEqual } from 'node:util';

import { explainServerTlsFailure, type Context } from '@undermoon/admin';
import { BrokerClientError, type BackupReport } from '@undermoon/broker-api/client';
import { clusterConfigFields, type ClusterMeta } from '@undermoon/cluster-meta';
import { getErrorMessage, type Logger } from '@undermoon/runtime';

import { readManifest, type Archive } from '../archive/archive.ts';
import { MANIFEST_NAME, type ArchivedConfig } from '../archive/layout.ts';
import { mergePeriods, readPeriods, type Period } from '../archive/periods.ts';
import { BackupError } from '../errors.ts';
import { checkArchiveId, getCluster } from './cluster-archive.ts';
import { countRejected, findOwnedSlots, mayHaveMovedData } from './decisions.ts';
import { Follower } from './follower.ts';
import { IndexWriter, type PendingMark } from './index-writer.ts';
import { deleteExpired } from './retention.ts';
import { Servers, type Survey } from './servers.ts';
import { Uploader } from './uploader.ts';

interface ArchiverOptions extends Context {
  /** With `snapshot`, no earlier timeline is resumed, and a failure of the store is final. */
  readonly mode: BackupReport['mode'];
  readonly archive: Archive;
  readonly cluster: string;
  readonly logger: Logger;
  readonly snapshotIntervalMs: number;
  readonly keepMs: number;
}

/**
 * Archives each shard's replication stream unchanged, and records which offset held which slots at which time. The
 * caller schedules the steps. Different steps may overlap, so that a slow store delays no marks.
 *
 * Invariants: a mark comes only from the process that the broker records as master; it is stored only after every byte
 * that it needs; and nothing is ever written to Redis.
 */
export class Archiver {
  readonly follower: Follower;
  readonly uploader: Uploader;
  readonly #options: ArchiverOptions;
  readonly #servers: Servers;
  readonly #index: IndexWriter;
  #config: ArchivedConfig = { settings: {}, users: [] };
  #configEpoch = -1;
  #storedPeriods: readonly Period[] = [];
  #roundError: string | null = null;
  #maintenanceError: string | null = null;

  constructor(options: ArchiverOptions) {
    this.#options = options;
    this.#servers = new Servers(options.access.servers);
    this.uploader = new Uploader(options.archive, options.mode === 'continuous');
    this.#index = new IndexWriter(this.uploader);
    this.follower = new Follower({ ...options, servers: this.#servers, uploader: this.uploader });
  }

  /** The newest time that this process has made restorable. */
  get newestTime(): number | null {
    return this.#index.periods.at(-1)?.to ?? null;
  }

  /** The most serious current problem. */
  get error(): string | null {
    return this.uploader.error ?? this.#roundError ?? this.follower.error ?? this.#maintenanceError;
  }

  /** Throws for anything that is misconfigured, so that it is not retried for ever. */
  async start(): Promise<void> {
    const cluster = await this.#readCluster();
    await this.#options.archive.checkKey();
    const survey = await this.#servers.survey(cluster.nodes);
    const [problem, ...others] = cluster.nodes.map(({ address }) =>
      explainServerTlsFailure(survey.failures.get(address) ?? '', this.#servers.access),
    );
    if (problem && !others.includes(null)) {
      throw new BackupError('REFUSED', `cannot connect to any Redis server: ${problem}`);
    }
    if (this.#options.mode === 'continuous') await this.follower.loadParents(survey);
  }

  /** Samples the masters, and adjusts the streams. Throws only if waiting cannot help. */
  async mark(): Promise<void> {
    try {
      const cluster = await this.#readCluster();
      const startTime = Date.now();
      const survey = await this.#servers.survey(cluster.nodes);
      const after = await getCluster(this.#options.broker, cluster.name);
      if (mayHaveMovedData(cluster, after)) return;
      this.#index.add(createMarks(cluster, survey, startTime), this.#config);
      const { failures } = survey;
      const failed = cluster.nodes.find((n) => n.slots.length > 0 && failures.has(n.address));
      this.#roundError = failed
        ? `cannot archive Redis master ${failed.address}: ${failures.get(failed.address)}`
        : null;
      await this.follower.follow(cluster.nodes, survey);
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      this.#roundError = error.message;
    }
  }

  /** Resolves once the log and the marks so far are stored, however long the store is down. */
  async upload(): Promise<void> {
    const { archive } = this.#options;
    // Writes to a volume that was unmounted or emptied would succeed, but nothing could be restored.
    const manifest = await this.uploader.retry(MANIFEST_NAME, () =>
      readManifest(archive.store, archive.signal),
    );
    if (manifest?.id !== archive.manifest.id) throw archive.createMissingError(MANIFEST_NAME);
    await this.#index.store(this.follower.flush(), this.follower.progress !== null);
  }

  /** Looks for lost objects, and applies the retention. A failure shows in `error`. */
  async maintain(): Promise<void> {
    const { archive, keepMs, logger } = this.#options;
    // First, because it may free a full disk. A store that forbids deletions must still be checked.
    this.#maintenanceError = await deleteExpired(archive, keepMs).then((objects) => {
      if (objects > 0) logger.info({ objects }, 'deleted expired objects');
      return null;
    }, getErrorMessage);
    try {
      await this.follower.checkHistories();
      this.#storedPeriods = (await readPeriods(archive)).periods;
    } catch (error) {
      this.#maintenanceError = getErrorMessage(error);
    }
  }

  /** Tells the broker what can be restored. */
  report(maxAgeMs: number): Promise<void> {
    const { broker, cluster, archive, mode } = this.#options;
    const oldest = this.#storedPeriods[0]?.from ?? 0;
    const own = this.#index.periods
      .filter(({ to }) => to >= oldest)
      .map(({ from, to }) => ({ from: Math.max(from, oldest), to }));
    return broker.reportBackup(cluster, {
      archiveId: archive.manifest.id,
      location: archive.store.location,
      mode,
      newestTime: this.newestTime,
      maxAgeMs,
      periods: mergePeriods([...this.#storedPeriods, ...own]),
      error: this.error,
    });
  }

  async close(): Promise<void> {
    this.#servers.close();
    await this.follower.close();
  }

  async #readCluster(): Promise<ClusterMeta> {
    const { broker, archive } = this.#options;
    const cluster = await getCluster(broker, this.#options.cluster);
    checkArchiveId(archive, cluster);
    if (cluster.epoch === this.#configEpoch) return cluster;
    const { users } = await broker.users(cluster.name);
    const config = { settings: Object.fromEntries(clusterConfigFields(cluster.config)), users };
    if (!isDeepStrictEqual(config, this.#config)) this.#config = config;
    this.#configEpoch = cluster.epoch;
    return cluster;
  }
}

function createMarks(cluster: ClusterMeta, { samples }: Survey, startTime: number): PendingMark[] {
  const owners = cluster.nodes.flatMap((node) => {
    const sample = samples.get(node.address);
    const slots = findOwnedSlots(node, samples);
    const rejectedCount = countRejected(node, samples) ?? 0;
    return sample !== undefined && slots.length > 0 ? { ...sample, slots, rejectedCount } : [];
  });
  // Rounded up, so that a mark never contains a write that happened after its time.
  const time = Math.max(...owners.map(({ repliedAt }) => repliedAt)) + 1;
  return owners.map(({ info, slots, rejectedCount }) => ({
    startTime,
    time,
    replicationId: info.get('master_replid') ?? '',
    offset: Number(info.get('master_repl_offset')),
    slots,
    rejectedCount,
  }));
}
