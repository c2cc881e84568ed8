import { getReplicaState, type NodeMeta } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';

import { getMetadataBytes, isUnreadable, readAhead, readAll } from '../archive/archive.ts';
import { parseNameSequence, parseTimeline, type DeltaSegment } from '../archive/layout.ts';
import type { Progress } from '../progress.ts';
import {
  countRejected,
  findResumeOffset,
  getRefreshOffset,
  isShuttingDown,
  isSnapshotContended,
  needsMasterSnapshot,
  type Sample,
  type SnapshotSource,
} from './decisions.ts';
import type { Servers, Survey } from './servers.ts';
import { TimelineWriter, type Parent } from './timeline-writer.ts';
import type { Uploader } from './uploader.ts';

/** For shards that have no stream. Periodic snapshots run one at a time. */
const SNAPSHOTS_MAX = 4;
const BACKOFF_MS = 500;
const BACKOFF_MAX_MS = 300_000;
/** How long a server may miss samples before another server of its shard is followed. */
const SILENCE_MAX_MS = 3000;
/** Older timelines are unlikely to be within any backlog. */
const PARENTS_MAX = 1024;
/** The time between snapshots for the same reason doubles within these limits, because a script or a store can keep causing them. */
const REPAIR_DELAY_MS = { min: 5000, max: 3_600_000 };
/** However fast the log grows, it causes no snapshots closer together than this. */
const REFRESH_INTERVAL_MIN_MS = 600_000;
/** 0.2 stored a segment with each upload, however frequent. A history with more than this gets a new snapshot. */
const SEGMENTS_MAX = 20_000;
/** The `snapshotSequence` of a history with a missing or altered object. Its children inherit it. */
const DAMAGED = -Infinity;

interface FollowerOptions {
  readonly servers: Servers;
  readonly uploader: Uploader;
  readonly logger: Logger;
  readonly snapshotIntervalMs: number;
  /** Default: `auto`. */
  readonly snapshotFrom?: SnapshotSource | undefined;
}

/** The servers of a shard that can be read. */
interface Shard {
  /** The server to follow. */
  readonly sample: Sample;
  /** The server to take snapshots from, if it was sampled. */
  readonly snapshotSample: Sample | undefined;
  /** See `countRejected`. */
  readonly rejectedCount: number;
}

/** Keeps one replication stream per shard, and a second one during a periodic snapshot. */
export class Follower {
  readonly #options: FollowerOptions;
  #writers: TimelineWriter[] = [];
  /** Timelines that have ended, oldest first. */
  #parents: Parent[] = [];
  /** Writers that have closed since the last `flush`. They may still cover some marks. */
  #retired: TimelineWriter[] = [];
  /** By address. */
  readonly #failures = new Map<string, string>();
  /** By run ID. Each snapshot forks the server. */
  readonly #backoffs = new Map<string | undefined, { count: number; retryAt: number }>();
  /** The last snapshot for a reason other than its age, by the master's address and the reason. */
  readonly #repairs = new Map<string, { startedAt: number; delayMs: number }>();
  readonly #sampledAt = new Map<string, number>();
  #isClosed = false;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /** Why a stream could not be opened, or `null`. */
  get error(): string | null {
    return this.#failures.values().next().value ?? null;
  }

  /** `null` unless a snapshot is running. Its size is estimated from the server's memory. */
  get progress(): Progress | null {
    if (this.#countSnapshots() === 0) return null;
    let [doneBytes, totalBytes] = [0, 0];
    for (const { snapshot, isEstablished, source } of this.#writers) {
      const estimate = isEstablished ? 0 : Number(source.info.get('used_memory_dataset') ?? 0);
      doneBytes += snapshot.bytes;
      totalBytes += Math.max(snapshot.bytes, estimate);
    }
    return { phase: 'snapshot', doneBytes, totalBytes };
  }

  /** Finds the intact timelines of earlier processes that these servers can resume. */
  async loadParents({ samples, failures }: Survey): Promise<void> {
    const { uploader, snapshotIntervalMs } = this.#options;
    const { archive } = uploader;
    const oldest = uploader.sequence.now() - 2 * snapshotIntervalMs;
    const names = (await archive.listTimelines())
      .slice(-PARENTS_MAX)
      .filter((name) => parseNameSequence(name) >= oldest);
    const read = async (name: string): Promise<Parent[]> => {
      const timeline = await this.#unlessDamaged(archive.readTimeline(name));
      if (timeline === null) return [];
      const last = (await archive.listSegments(name)).at(-1);
      const { database = 0 } = last ?? timeline;
      return [{ ...timeline, end: last?.to ?? timeline.start, database, snapshotSequence: 0 }];
    };
    const stored = (await readAll(names, read)).flat();
    const resumable = [...samples.values()].flatMap(
      (s) => findResumeOffset(stored, s)?.parent ?? [],
    );
    // A server without a sample may have any replication ID, so the longest timeline of each is kept for it.
    const unknown = failures.size > 0 ? stored.toSorted((a, b) => a.end - b.end) : [];
    const longest = new Map(unknown.map((parent) => [parent.replicationId, parent]));
    const histories = readAhead(
      new Set([...resumable, ...longest.values()]),
      async (parent) =>
        [parent, await this.#unlessDamaged(archive.findHistory(parent.name, parent.end))] as const,
      getMetadataBytes,
    );
    for await (const [parent, history] of histories) {
      if (history === null) continue;
      const { root, segments } = history;
      const lineage = [
        ...new Set([
          root.name,
          ...segments.flatMap(({ name }) => parseTimeline(name) ?? []),
          parent.name,
        ]),
      ];
      const refreshOffset = segments.length > SEGMENTS_MAX ? 0 : getRefreshOffset(root);
      const snapshotSequence = parseNameSequence(root.name);
      this.#parents.push({ ...parent, lineage, snapshotSequence, refreshOffset });
    }
  }

  /** Schedules a snapshot for each shard whose history includes one of these timelines. Until then, it gets no marks. */
  avoid(damaged: ReadonlySet<string>): void {
    const isDamaged = ({ lineage = [] }: Parent): boolean =>
      lineage.some((name) => damaged.has(name));
    for (const writer of [...this.#writers, ...this.#retired].filter(isDamaged))
      writer.snapshotSequence = DAMAGED;
    this.#parents = this.#parents.filter((parent) => !isDamaged(parent));
  }

  /** Opens and closes streams to match the cluster. */
  async follow(nodes: readonly NodeMeta[], { samples }: Survey): Promise<void> {
    const addresses = new Set<string>(nodes.map(({ address }) => address));
    for (const address of samples.keys()) this.#sampledAt.set(address, performance.now());
    for (const address of this.#failures.keys()) {
      if (!samples.has(address)) this.#failures.delete(address);
    }
    for (const writer of this.#writers) {
      const sample = samples.get(writer.source.address);
      const isInTheWay =
        sample &&
        (isShuttingDown(sample) || (isTakingSnapshot(writer) && isSnapshotContended(sample)));
      if (isInTheWay || !addresses.has(writer.source.address)) writer.close();
    }
    this.#retire();
    for (const node of nodes) {
      if (node.role === 'master') await this.#followShard(node, samples);
    }
  }

  /**
   * Starts to upload everything that has arrived. Returns the timelines that marks may refer to.
   * @param isForDelta Leaves small segments to `takeDeltaSegments` and a later call.
   */
  flush(isForDelta = false): TimelineWriter[] {
    for (const writer of this.#writers) {
      if (isForDelta) writer.cut();
      else writer.flush();
    }
    return [...this.#retired.splice(0), ...this.#writers].filter(
      ({ isEstablished, snapshotSequence }) => isEstablished && snapshotSequence !== DAMAGED,
    );
  }

  /** Returns the segments that the next delta must have. */
  takeDeltaSegments(): DeltaSegment[] {
    return this.#writers.flatMap((writer) => writer.takeDeltaSegments());
  }

  /** Disconnects, and waits for the remaining uploads to finish or be aborted. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const writer of this.#writers) writer.close();
    await Promise.allSettled(this.#writers.splice(0).map(({ uploads }) => uploads));
  }

  async #followShard(master: NodeMeta, samples: Survey['samples']): Promise<void> {
    const replicas = master.peers.map(({ nodeAddress }) => nodeAddress);
    const members: string[] = [master.address, ...replicas];
    const [current, next] = this.#writers.filter(({ source }) => members.includes(source.address));
    // A replica spares the master a fork and a second copy of its stream.
    const usable = replicas.filter(
      (replica) =>
        getReplicaState(master.sync, replica) === 'in-sync' && this.#isResponsive(replica),
    );
    const followed = usable.find((replica) => replica === current?.source.address);
    const sample = samples.get(followed ?? usable[0] ?? master.address);
    if (next?.isEstablished === true) {
      // The old stream lasts until it reaches the new snapshot, so that no mark falls between them.
      if (
        current?.replicationId !== next.replicationId ||
        current.end + current.idleBytes >= next.start
      ) {
        current?.close();
      }
    }
    if (sample === undefined || isShuttingDown(sample)) return;
    const rejected = countRejected(master, samples);
    // The count falls when a replica restarts or leaves the set.
    if (current !== undefined && rejected !== null && rejected < current.rejectedCount)
      current.rejectedCount = rejected;
    const rejectedCount = rejected ?? current?.rejectedCount ?? 0;
    // A replica that has rejected commands passes on its master's stream unchanged, but its own data is wrong.
    const masterSample = samples.get(master.address);
    const { snapshotFrom = 'auto' } = this.#options;
    const isFromMaster =
      rejectedCount > 0 || needsMasterSnapshot(snapshotFrom, masterSample, sample);
    const snapshotSample = isFromMaster ? masterSample : sample;
    const shard = { sample, snapshotSample, rejectedCount };
    if (current === undefined) return void (await this.#open(shard, 'resume', masterSample));
    if (current.source.address !== sample.address && this.#shouldSwitch(current, sample, master)) {
      current.close();
      next?.close();
      this.#retire();
      return void (await this.#open(shard, 'resume', masterSample));
    }
    if (next !== undefined || !current.isEstablished) return;
    const { uploader, snapshotIntervalMs } = this.#options;
    if (current.snapshotSequence === DAMAGED)
      return await this.#repair(shard, master.address, 'the history of this master was damaged');
    const ageMs = uploader.sequence.now() - current.snapshotSequence;
    const isLong = current.end >= current.refreshOffset && ageMs >= REFRESH_INTERVAL_MIN_MS;
    const isDue = isLong || ageMs >= snapshotIntervalMs;
    if (isDue) return void (await this.#open(shard, 'refresh'));
    if (rejectedCount > current.rejectedCount)
      return await this.#repair(
        shard,
        master.address,
        'a replica of this master has rejected commands',
      );
    for (const address of members) this.#failures.delete(address);
  }

  /** Takes a snapshot, so that later points do not depend on damaged objects, or on the commands that a replica has rejected. */
  async #repair(shard: Shard, address: string, reason: string): Promise<void> {
    const key = `${address} ${reason}`;
    const { startedAt = -Infinity, delayMs = 0 } = this.#repairs.get(key) ?? {};
    const elapsedMs = performance.now() - startedAt;
    if (elapsedMs < delayMs || !(await this.#open(shard, 'refresh'))) return;
    const { min, max } = REPAIR_DELAY_MS;
    const nextDelayMs = elapsedMs > 2 * max ? min : Math.min(2 * delayMs, max);
    this.#repairs.set(key, { startedAt: performance.now(), delayMs: nextDelayMs });
    this.#options.logger.warn({ address }, reason);
  }

  /** A snapshot that still runs, or a stream from the master, is not worth giving up for a new snapshot. */
  #shouldSwitch(current: TimelineWriter, to: Sample, master: NodeMeta): boolean {
    if (!current.isEstablished) return !this.#isResponsive(current.source.address);
    // The replica that is being followed is no longer usable.
    if (current.source.address !== master.address) return true;
    if (this.#countSnapshots() > 0) return false;
    current.flush(true);
    return findResumeOffset([current], to) !== null;
  }

  /**
   * Starts a stream, and returns `false` if it has to wait.
   * @param master Resumed from if a restarted replica has lost its backlog. That avoids a snapshot and keeps every write.
   */
  async #open(shard: Shard, purpose: 'resume' | 'refresh', master?: Sample): Promise<boolean> {
    const { servers, uploader, logger } = this.#options;
    const resumable = (purpose === 'resume' ? [shard.sample, master] : []).flatMap((sample) => {
      const from = sample && findResumeOffset(this.#parents, sample);
      return sample && from ? { sample, from } : [];
    });
    const chosen = resumable.find((each) => !isShuttingDown(each.sample)) ?? resumable[0];
    const { sample, from } = chosen ?? { sample: shard.snapshotSample, from: null };
    if (sample === undefined || isShuttingDown(sample) || uploader.isFull) return false;
    const { address, info } = sample;
    if (from === null) {
      const isBackingOff =
        performance.now() < (this.#backoffs.get(info.get('run_id'))?.retryAt ?? 0);
      if (isBackingOff || uploader.error !== null || isSnapshotContended(sample)) return false;
      if (this.#countSnapshots() >= (purpose === 'resume' ? SNAPSHOTS_MAX : 1)) return false;
    }
    const encodings = await servers.readEncodings(address);
    if (encodings === null || this.#isClosed) return false;
    logger.info({ address }, from === null ? 'taking a snapshot' : 'resuming from the backlog');
    const { rejectedCount } = shard;
    const source = { sample, access: servers.access, encodings, rejectedCount, from };
    this.#writers.push(new TimelineWriter(uploader, source));
    return true;
  }

  #retire(): void {
    for (const writer of this.#writers.filter(({ isClosed }) => isClosed)) {
      const { name, replicationId, start, end, snapshotSequence, rejectedCount, uploads, error } =
        writer;
      const { address } = writer.source;
      if (error !== null) this.#options.logger.warn({ address, error }, 'replication stream ended');
      if (writer.isEstablished) {
        this.#retired.push(writer);
        this.#parents.push({
          name,
          replicationId,
          start,
          end,
          database: writer.database,
          lineage: writer.lineage,
          refreshOffset: writer.refreshOffset,
          snapshotSequence,
          rejectedCount,
          uploads,
        });
      } else if (error !== null) {
        this.#failures.set(address, `cannot archive Redis server ${address}: ${error}`);
      }
      if (writer.isRoot) this.#updateBackoff(writer);
    }
    this.#writers = this.#writers.filter(({ isClosed }) => !isClosed);
    this.#parents = this.#parents.slice(-PARENTS_MAX);
  }

  /** A snapshot also counts as failed if its stream ends soon after, as when the store is slower than the writes. */
  #updateBackoff({ source, establishedAt, error }: TimelineWriter): void {
    const [runId, now] = [source.info.get('run_id'), performance.now()];
    if (now - (establishedAt ?? now) > BACKOFF_MAX_MS) this.#backoffs.delete(runId);
    else if (error !== null) {
      const count = (this.#backoffs.get(runId)?.count ?? 0) + 1;
      const retryAt = now + Math.min(BACKOFF_MS * 2 ** count, BACKOFF_MAX_MS);
      this.#backoffs.set(runId, { count, retryAt });
    }
  }

  #isResponsive(address: string): boolean {
    return performance.now() - (this.#sampledAt.get(address) ?? -Infinity) < SILENCE_MAX_MS;
  }

  #countSnapshots(): number {
    return this.#writers.filter(isTakingSnapshot).length;
  }

  async #unlessDamaged<T>(reading: Promise<T>): Promise<T | null> {
    try {
      return await reading;
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      this.#options.logger.error({ error: error.message }, 'cannot continue a damaged timeline');
      return null;
    }
  }
}

function isTakingSnapshot({ isRoot, isEstablished, isClosed }: TimelineWriter): boolean {
  return isRoot && !isEstablished && !isClosed;
}
