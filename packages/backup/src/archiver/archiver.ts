import { explainServerTlsFailure, type Context } from '@undermoon/admin/internal';
import { BrokerClientError, type BackupReport } from '@undermoon/broker-api/client';
import { clusterConfigFields, resetConfigField, type ClusterMeta } from '@undermoon/cluster-meta';
import { getErrorMessage, type Logger } from '@undermoon/runtime';

import { isDeepEqual } from '@undermoon/runtime/node';
import { isUnreadable, readManifest, type Archive } from '../archive/archive.ts';
import { listNewestIndexes, listOutline, updateCatalog } from '../archive/catalog.ts';
import {
  MANIFEST_NAME,
  parseTimeline,
  type ArchivedConfig,
  type IndexEntry,
} from '../archive/layout.ts';
import { listKeyCounts } from '../archive/key-counts.ts';
import { listPeriods } from '../archive/periods.ts';
import { GAP_MS } from '../archive/rounds.ts';
import { BackupError } from '../errors.ts';
import { findBackup } from '../find-backup.ts';
import { checkArchiveId, getCluster } from './cluster-archive.ts';
import { DamageMonitor } from './damage-monitor.ts';
import {
  mayHaveMovedData,
  type Sample,
  type SnapshotSource,
  updateRejectedCounts,
} from './decisions.ts';
import { Follower } from './follower.ts';
import { IndexWriter } from './index-writer.ts';
import { InstantFinder, type Instant } from './instant.ts';
import { adoptDeltas, sweepDeltas } from './orphaned-deltas.ts';
import { deleteExpired } from './retention.ts';
import {
  createMarks,
  findReference,
  findWrongClocks,
  hasHandover,
  getServerTime,
} from './round.ts';
import { RoleWatch } from './role-watch.ts';
import { Servers, type Survey } from './servers.ts';
import { Uploader } from './uploader.ts';

/** The age at which a continuous backup is stale. */
export const STALE_AFTER_MS = 60_000;
/** Rounds without one instant are repeated for this long. It is well below a gap. */
const SKEW_AFTER_MS = 2000;

export interface UploadOptions {
  /** Does not keep back the rounds that wait for their bytes. */
  readonly isLast?: boolean;
  /** Does not check the manifest, which saves a round trip. */
  readonly isBrief?: boolean;
  /** Stores a delta, and merges the deltas only if that is due. */
  readonly isDelta?: boolean;
}

interface ArchiverOptions extends Context {
  /** With `snapshot`, no earlier timeline is resumed, and a failure of the store is final. */
  readonly mode: BackupReport['mode'];
  readonly archive: Archive;
  /** Reported, so that the console can print complete commands. */
  readonly keyFile?: string | undefined;
  readonly cluster: string;
  readonly logger: Logger;
  readonly snapshotIntervalMs: number;
  readonly snapshotFrom?: SnapshotSource | undefined;
  readonly keepMs: number;
}

/**
 * Archives each shard's replication stream unchanged, and records which offset held which slots at which time. The
 * caller schedules the steps. Different steps may overlap, so that a slow store delays no marks.
 *
 * Invariants: a mark comes only from the process that the broker records as master; it is stored only after every byte
 * that it needs; and no data is ever written to Redis.
 */
export class Archiver {
  readonly follower: Follower;
  readonly uploader: Uploader;
  readonly monitor: DamageMonitor;
  /** True if the last round overlapped a change of the metadata or a handover, or found no instant. The next one can follow at once. */
  isRoundDiscarded = false;
  readonly #options: ArchiverOptions;
  readonly #servers: Servers;
  readonly #index: IndexWriter;
  readonly #role = new RoleWatch();
  readonly #instants = new InstantFinder();
  /** Since when no round has found an instant, on the monotonic clock. */
  #skewedSince: number | null = null;
  #hasWarnedOfSkew = false;
  /** Since when each round has found a change of the prefixes, on the monotonic clock. */
  #movingSince: number | null = null;
  #config: ArchivedConfig = { settings: {}, users: [] };
  #configEpoch = -1;
  #indexes: readonly IndexEntry[] = [];
  #wrongClocks: ReadonlyMap<string, string> = new Map();
  #rejectedCounts: ReadonlyMap<string, number> = new Map();
  #roundError: string | null = null;
  #maintenanceError: string | null = null;
  #promotionError: string | null = null;
  #lastRound = 0;
  #isClosed = false;

  constructor(options: ArchiverOptions) {
    this.#options = options;
    this.#servers = new Servers(options.access.servers);
    this.uploader = new Uploader(options.archive, options.mode === 'continuous');
    this.#index = new IndexWriter(this.uploader);
    this.follower = new Follower({ ...options, servers: this.#servers, uploader: this.uploader });
    this.monitor = new DamageMonitor(options, (objects) => {
      this.follower.avoid(new Set(objects.flatMap((name) => parseTimeline(name) ?? [])));
      this.#index.avoid(new Set(objects));
    });
  }

  /** The servers' time of the newest point that this process has stored. */
  get newestTime(): number | null {
    return this.#index.newest?.lastTime ?? null;
  }

  /** True while a round waits for its bytes. */
  get isWaiting(): boolean {
    return this.#index.isWaiting;
  }

  /** True if the last round succeeded, and has been stored as a point. */
  get isUpToDate(): boolean {
    return (
      this.#index.newest?.last === this.#lastRound &&
      this.#roundError === null &&
      this.#movingSince === null
    );
  }

  /** The most serious current problem. */
  get error(): string | null {
    return (
      this.uploader.error ??
      this.#roundError ??
      this.follower.error ??
      this.#promotionError ??
      this.#maintenanceError ??
      this.#index.error ??
      this.monitor.error
    );
  }

  /** Throws for anything that is misconfigured, so that it is not retried for ever. */
  async start(): Promise<void> {
    const { archive, mode } = this.#options;
    const cluster = await this.#readCluster();
    // Until this, a primary that returns after a promotion takes writes that are lost.
    if (mode === 'continuous' && (await this.checkPromotion())) await this.report(STALE_AFTER_MS);
    const [, newest] = await Promise.all([archive.checkKey(), listNewestIndexes(archive)]);
    this.#indexes = mode === 'continuous' ? await this.#adoptOrMakeRoom(newest) : newest;
    await Promise.all([
      this.uploader.sequence.load(archive, this.#indexes),
      this.#index.load(this.#indexes),
    ]);
    const survey = await this.#servers.survey(cluster.nodes);
    this.#readClocks(survey);
    const [problem, ...others] = cluster.nodes.map(({ address }) =>
      explainServerTlsFailure(survey.failures.get(address) ?? '', this.#servers.access),
    );
    if (problem && !others.includes(null)) {
      throw new BackupError('REFUSED', `cannot connect to any Redis server: ${problem}`);
    }
    if (mode !== 'continuous') return;
    await this.follower.loadParents(survey);
    await this.monitor.load();
  }

  /** Samples the masters, and adjusts the streams. Throws only if waiting cannot help. */
  async mark(): Promise<void> {
    this.isRoundDiscarded = false;
    try {
      const cluster = await this.#readCluster();
      if (this.#isClosed) return;
      const masters = cluster.nodes.filter(({ slots }) => slots.length > 0);
      // While keys move to the slots of other prefixes, one can be on two shards. The streams are still archived.
      const isMoving = cluster.config.prefixChange !== undefined;
      const earliest =
        masters.length > 1 && !isMoving ? await this.#servers.readSamples(masters) : null;
      const firstPassAt = performance.now();
      const instant = earliest && (await this.#findInstant(earliest, masters.length));
      const startedAt = performance.now();
      const survey = await this.#servers.survey(cluster.nodes);
      const reference = this.#readClocks(survey);
      const sequence = this.uploader.sequence.next();
      const after = await getCluster(this.#options.broker, cluster.name);
      this.isRoundDiscarded =
        mayHaveMovedData(cluster, after) ||
        hasHandover(earliest, survey.samples) ||
        (instant?.offsets.size === masters.length && this.#shouldRepeat(instant));
      if (this.isRoundDiscarded) return;
      this.#rejectedCounts = updateRejectedCounts(
        this.#rejectedCounts,
        cluster.nodes,
        survey.samples,
      );
      if (reference !== undefined && !isMoving) {
        const round = {
          sequence,
          firstPassAt,
          startedAt,
          reference,
          earliest,
          instant,
          rejectedCounts: this.#rejectedCounts,
        };
        this.#lastRound = sequence;
        this.#role.addRound(sequence, this.#config.role, cluster.epoch);
        this.#index.add(createMarks(cluster, survey.samples, round), this.#config);
      }
      const { failures } = survey;
      const failed = cluster.nodes.find((n) => n.slots.length > 0 && failures.has(n.address));
      this.#roundError = failed
        ? `cannot archive Redis master ${failed.address}: ${failures.get(failed.address)}`
        : this.#describeMove(isMoving);
      await this.follower.follow(cluster.nodes, survey);
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      this.#roundError = error.message;
    }
  }

  /**
   * Resolves once the log and the rounds so far are stored, however long the store is down.
   */
  async upload({
    isLast = false,
    isBrief = false,
    isDelta = false,
  }: UploadOptions = {}): Promise<void> {
    const { archive } = this.#options;
    if (!isBrief) {
      // Writes to a volume that was unmounted or emptied would succeed, but nothing could be restored.
      const manifest = await this.uploader.retry(MANIFEST_NAME, () =>
        readManifest(archive.store, archive.signal),
      );
      if (manifest?.id !== archive.manifest.id) throw archive.createMissingError(MANIFEST_NAME);
      this.#index.format = manifest.format;
    }
    const index = this.#index;
    if (isDelta) {
      await index.store(this.follower.flush(true), isLast, () => this.follower.takeDeltaSegments());
      const hasNewRole = this.#role.isWaitingBetween(
        index.indexedSequence,
        index.newest?.last ?? -1,
      );
      if (!index.isMergeDue && !hasNewRole) return;
    }
    await index.store(this.follower.flush(), isLast);
    void index.deleteMerged();
  }

  /** Looks whether a standby has been promoted. Returns true if the next report has news about that or the cluster's role. */
  async checkPromotion(): Promise<boolean> {
    const { archive, cluster, logger } = this.#options;
    const isPromoted = async (): Promise<boolean> => (await archive.readPromotion()) !== null;
    const wasSuperseded = this.#role.fields.isSuperseded;
    try {
      const hasNews = await this.#role.check(this.#index.indexedSequence, isPromoted);
      this.#promotionError = null;
      if (this.#role.fields.isSuperseded !== wasSuperseded) {
        logger.warn(
          {},
          `a standby of cluster ${cluster} has been promoted, so the broker is asked to fence this cluster. Send clients to the new primary, and keep this backup running for a failback. "undermoon status" shows the next step`,
        );
      }
      return hasNews;
    } catch (error) {
      // An outage of the store shows in the uploads. Without the key, nobody can fence the cluster.
      if (isUnreadable(error))
        this.#promotionError = `cannot tell whether a standby was promoted: ${error.message}`;
      return false;
    }
  }

  /** Applies the retention, and tells the broker how that went. Returns false after a failure, which shows in `error`. */
  async maintain(): Promise<boolean> {
    const { archive, broker, cluster, keepMs, logger } = this.#options;
    // Retention is faster with the catalog, but must also run when a full disk has no room for that.
    const tidyError = await this.#tidy().then(() => null, getErrorMessage);
    const retentionError = await deleteExpired(archive, keepMs).then((objects) => {
      if (objects > 0) logger.info({ objects }, 'deleted expired objects');
      return null;
    }, getErrorMessage);
    if (archive.signal?.aborted === true) return false;
    try {
      await broker.reportBackupCheck(cluster, { archiveId: archive.manifest.id, retentionError });
      await this.#listIndexes();
      this.#maintenanceError = retentionError ?? tidyError;
    } catch (error) {
      this.#maintenanceError = retentionError ?? getErrorMessage(error);
    }
    return this.#maintenanceError === null;
  }

  /** Tells the broker what can be restored. */
  report(maxAgeMs: number, error: string | null = this.error): Promise<void> {
    const { broker, cluster, archive, mode, keyFile } = this.#options;
    const { newest, stored, unmerged, keySamples } = this.#index;
    // The broker takes the point's age from this, so that it depends on no time of day.
    const now = newest ? newest.lastTime + this.uploader.sequence.now() - newest.last : undefined;
    return broker.reportBackup(
      cluster,
      {
        archiveId: archive.manifest.id,
        location: archive.store.location,
        keyFile,
        mode,
        newestTime: this.newestTime,
        maxAgeMs,
        periods: listPeriods([...this.#indexes, ...stored, ...unmerged]),
        keyCounts: listKeyCounts(keySamples, this.#indexes[0]?.first),
        ...this.#role.fields,
        error,
      },
      now,
    );
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#servers.close();
    await this.follower.close();
  }

  /** Returns the newest indexes with those of the adopted deltas. On a full disk, retention has to come first. */
  async #adoptOrMakeRoom(newest: readonly IndexEntry[]): Promise<IndexEntry[]> {
    const { archive, keepMs } = this.#options;
    const adopt = async (indexes: readonly IndexEntry[]): Promise<IndexEntry[]> => {
      const adopted = await adoptDeltas(archive, indexes, [(indexes[0]?.last ?? 0) - 1, Infinity]);
      return indexes.concat(adopted).toSorted((a, b) => a.last - b.last);
    };
    try {
      return await adopt(newest);
    } catch (error) {
      // A timeline without its key is replaced by a new snapshot. `sweepDeltas` keeps its deltas, and reports them.
      if (isUnreadable(error) && parseTimeline(error.object) !== null)
        return await listNewestIndexes(archive);
      const mayBeFull = error instanceof BackupError && error.code === 'STORE';
      if (!mayBeFull || (await deleteExpired(archive, keepMs)) === 0) throw error;
      return await adopt(await listNewestIndexes(archive));
    }
  }

  /** Updates the catalog, and removes what killed archivers have left. */
  async #tidy(): Promise<void> {
    const { archive } = this.#options;
    const { stored } = this.#index;
    const newest = Math.max(this.#indexes.at(-1)?.last ?? 0, stored.at(-1)?.last ?? 0);
    await updateCatalog(archive, newest, stored[0]?.last ?? Infinity);
    const adopted = await sweepDeltas(archive, await listOutline(archive));
    if (adopted.length > 0)
      await updateCatalog(archive, newest, Math.min(...adopted.map(({ last }) => last)));
  }

  /** A change of the prefixes is a problem only once it leaves a gap. */
  #describeMove(isMoving: boolean): string | null {
    this.#movingSince = isMoving ? (this.#movingSince ?? performance.now()) : null;
    if (this.#movingSince === null || performance.now() - this.#movingSince <= GAP_MS) return null;
    return `there are no new points until cluster ${this.#options.cluster} has changed its key prefixes`;
  }

  /** Without all masters, the round is no point, and is not worth a pause. */
  async #findInstant(earliest: ReadonlyMap<string, Sample>, masterCount: number): Promise<Instant> {
    const offsets = new Map(
      Array.from(earliest, ([address, { info }]) => [
        address,
        Number(info.get('master_repl_offset')),
      ]),
    );
    if (earliest.size < masterCount) return { offsets, isExact: false };
    const addresses = [...earliest.keys()];
    return await this.#instants.find(offsets, (ms) => this.#servers.readOffsets(addresses, ms));
  }

  /** A skewed point says so, and is better than none. */
  #shouldRepeat({ isExact }: Instant): boolean {
    this.#skewedSince = isExact ? null : (this.#skewedSince ?? performance.now());
    if (this.#skewedSince === null) return (this.#hasWarnedOfSkew = false);
    if (performance.now() - this.#skewedSince < SKEW_AFTER_MS) return true;
    if (!this.#hasWarnedOfSkew) {
      this.#options.logger.warn(
        {},
        'cannot sample the masters at one instant, so a point can have a write and lack an earlier one on another shard. The archiver must reach them within 20 ms, and be allowed CLIENT PAUSE',
      );
    }
    this.#hasWarnedOfSkew = true;
    return false;
  }

  async #listIndexes(): Promise<void> {
    const { archive } = this.#options;
    const listedCount = this.#index.stored.length;
    this.#indexes = await listOutline(archive);
    this.#index.stored.splice(0, listedCount);
    await this.uploader.sequence.load(archive, this.#indexes);
  }

  /** Returns the sample that has the servers' time, and warns once about each clock that differs from it. */
  #readClocks({ samples }: Survey): Sample | undefined {
    const reference = findReference(samples, Date.now());
    if (reference === undefined) return undefined;
    this.uploader.sequence.addDowntime(getServerTime(reference));
    const wrong = findWrongClocks(samples, reference, Date.now());
    for (const [owner, message] of wrong)
      if (!this.#wrongClocks.has(owner)) this.#options.logger.warn({}, message);
    this.#wrongClocks = wrong;
    return reference;
  }

  async #readCluster(): Promise<ClusterMeta> {
    const { broker, archive } = this.#options;
    const cluster = await getCluster(broker, this.#options.cluster);
    checkArchiveId(archive, cluster);
    if (cluster.epoch === this.#configEpoch) return cluster;
    const { users } = await broker.users(cluster.name);
    const { canFence = true } = (await findBackup(broker, cluster.name)) ?? {};
    const { role } = cluster.config;
    // A restore must not apply the role.
    const settings = ['role', 'superseded'].reduce(
      (all, name) => resetConfigField(all, name),
      cluster.config,
    );
    const owners = cluster.nodes.filter(({ slots }) => slots.length > 0);
    const config = {
      settings: Object.fromEntries(clusterConfigFields(settings)),
      users,
      ...(role !== undefined && role !== 'standby' && { role }),
      ...(!canFence && { canFence }),
      clusterId: cluster.id,
      replicas: Math.min(...owners.map(({ peers }) => peers.length)),
    };
    if (!isDeepEqual(config, this.#config)) this.#config = config;
    this.#configEpoch = cluster.epoch;
    return cluster;
  }
}
