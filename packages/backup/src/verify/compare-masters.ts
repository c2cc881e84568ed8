// A log has only what a master replicates, so only the master can show what a backup lacks. The master keeps changing,
// and is read at another offset than that of the point. So its replication stream is followed over a range that
// includes both, and only the keys that the stream does not name are compared.
import type { Buffer } from 'node:buffer';
import type { AdminOptions, NodeAccess } from '@undermoon/admin';

import { getConnectOptions, runOperation } from '@undermoon/admin/internal';
import { parsePosition } from '@undermoon/cluster-meta';
import { quoteKey } from '@undermoon/migration/internal';
import { openReplicationStream, type ReplicationStream } from '@undermoon/replication-stream';
import { RedisControlClient } from '@undermoon/resp/node';
import { getErrorMessage, sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { toClientDatabase } from '@undermoon/slots/internal';

import type { Archive } from '../archive/archive.ts';
import { getMasterOffset, type Mark } from '../archive/layout.ts';
import { selectNewest } from '../archive/select-point.ts';
import { getCluster } from '../archiver/cluster-archive.ts';
import { findResumeOffset } from '../archiver/decisions.ts';
import { getStreamOptions } from '../archiver/servers.ts';
import { BackupError } from '../errors.ts';
import type { KeyDigest } from '../import/key-digest.ts';
import { ScratchError, type ScratchServer } from '../replay/scratch-server.ts';
import {
  CONCURRENT_KEYS_MAX,
  KeyReader,
  sampleKeys,
  type KeySample,
  type SampledKey,
} from './key-sample.ts';
import { WrittenKeys } from './written-keys.ts';

/** A key that a master has changed without replicating the write. */
export interface MasterDifference {
  /** The database as clients see it. */
  readonly database: number;
  /** As latin1. */
  readonly key: string;
  /** What differs, including the name. */
  readonly message: string;
}

/** The result of comparing the newest point with the cluster's masters. */
export interface MasterComparison {
  /** The number of keys that were compared. */
  readonly keys: number;
  /** The number of sampled keys that were not compared: written since the point, about to expire, too large, or a module's. */
  readonly skippedKeys: number;
  /** True if a master has more keys than were read. */
  readonly isPartial: boolean;
  readonly differenceCount: number;
  /** The first 100. */
  readonly differences: readonly MasterDifference[];
  /** One sentence for the cluster, or for each shard, that could not be compared. */
  readonly notCompared: readonly string[];
}

const DIFFERENCES_MAX = 100;
const TIMEOUT_MS = 10_000;
const SCRATCH_TIMEOUT_MS = 60_000;
/** An archiver that runs stores a point at least this often. */
const POINT_WAIT_MS = 45_000;
const POLL_INTERVAL_MS = { point: 1000, stream: 20 };
/** Allows for a difference between the clocks of a master and of this machine. */
const EXPIRY_MARGIN_MS = 60_000;
const TOO_OLD =
  "the newest point is not in its master's replication backlog, so later writes cannot be distinguished from lost ones. Verify while the archiver runs, or right after a snapshot";

/** Samples the masters first, and then compares them with replays of `marks`. */
export class MasterComparer {
  /** The point to replay. It is newer than the given one if the masters' backlogs did not reach back to that. */
  marks: readonly Mark[];
  readonly report = {
    keys: 0,
    skippedKeys: 0,
    isPartial: false,
    differenceCount: 0,
    differences: [] as MasterDifference[],
    notCompared: [] as string[],
  };
  readonly #archive: Archive;
  readonly #samples = new Map<Mark, { sample: KeySample; written: WrittenKeys }>();

  constructor(archive: Archive, marks: readonly Mark[]) {
    this.#archive = archive;
    this.marks = marks;
  }

  /** A cluster or a master that cannot be read is noted in `report`. */
  async sample(options: AdminOptions | undefined): Promise<void> {
    const { manifest, signal } = this.#archive;
    if (options === undefined)
      return void this.report.notCompared.push('options.masters was not given');
    await runOperation(options, [], async ({ broker, access }) => {
      const cluster = await getCluster(broker, manifest.cluster).catch(getErrorMessage);
      if (typeof cluster === 'string')
        return void this.report.notCompared.push(`cannot find the masters: ${cluster}`);
      if (cluster.config.backupArchiveId !== manifest.id)
        return void this.report.notCompared.push(
          `cluster ${cluster.name} has another archive, or none`,
        );
      const masters = cluster.nodes
        .filter(({ role, slots }) => role === 'master' && slots.length > 0)
        .map(({ address }) => new Master(address, access.servers, signal));
      try {
        await this.#sampleAll(masters);
      } finally {
        for (const master of masters) master.close();
      }
    });
    if (signal?.aborted) throw new BackupError('INTERRUPTED', 'the operation was aborted');
  }

  /** Compares a replay of one of `marks` with its master's sample, if there is one. */
  async compare(mark: Mark, server: ScratchServer): Promise<void> {
    const found = this.#samples.get(mark);
    if (found === undefined) return;
    const { sample, written } = found;
    const { socketPath } = server;
    const client = new RedisControlClient({
      address: socketPath,
      socketPath,
      connectTimeoutMs: SCRATCH_TIMEOUT_MS,
      commandTimeoutMs: Infinity,
      pendingMax: Infinity,
    });
    try {
      const connected = await client.connect();
      if (!connected.ok) throw new Error(connected.message);
      const reader = new KeyReader(client);
      for (const [database, keys] of sample.databases) {
        await reader.call('SELECT', `${database}`);
        const rest = [...keys.values()];
        while (rest.length > 0) {
          const batch = rest.splice(0, CONCURRENT_KEYS_MAX);
          await Promise.all(batch.map((key) => this.#compareKey(reader, database, key, written)));
        }
      }
      if (sample.isComplete) await this.#findExtraKeys(reader, sample, written);
      else this.report.isPartial = true;
    } catch (error) {
      throw new ScratchError(`could not be compared with a master: ${getErrorMessage(error)}`);
    } finally {
      client.destroy();
    }
  }

  async #sampleAll(all: readonly Master[]): Promise<void> {
    const forEach = async (
      masters: readonly Master[],
      step: (master: Master) => Promise<void>,
    ): Promise<Master[]> => {
      const results = masters.map((master) =>
        step(master).then(
          () => [master],
          (error: unknown) => {
            master.close();
            this.report.notCompared.push(
              `Redis master ${master.address}: ${getErrorMessage(error)}`,
            );
            return [];
          },
        ),
      );
      return (await Promise.all(results)).flat();
    };
    const followed = await forEach(all, (master) => master.follow(this.marks));
    await this.#waitForPoint(followed);
    await forEach(followed, async (master) => {
      const mark = master.findMark(this.marks);
      if (mark === undefined) throw new Error(TOO_OLD);
      this.#samples.set(mark, { sample: await master.sample(), written: master.written });
    });
  }

  async #waitForPoint(masters: readonly Master[]): Promise<void> {
    const { signal } = this.#archive;
    const isStopped = Date.now() - (this.marks[0]?.time ?? 0) > POINT_WAIT_MS + EXPIRY_MARGIN_MS;
    const deadline = performance.now() + (isStopped ? 0 : POINT_WAIT_MS);
    while (masters.some((master) => master.findMark(this.marks) === undefined)) {
      if (performance.now() >= deadline || signal?.aborted) return;
      await sleep(systemClock, POLL_INTERVAL_MS.point, signal);
      this.marks = (await selectNewest(this.#archive)).marks;
    }
  }

  async #compareKey(
    reader: KeyReader,
    database: number,
    sampled: SampledKey,
    written: WrittenKeys,
  ): Promise<void> {
    const { key, digest: live } = sampled;
    const isComparable = live !== null && typeof live !== 'string' && !written.has(key);
    const replayed = isComparable ? await reader.digest(sampled) : null;
    if (!isComparable || replayed === null || isExpiring(live) || isExpiring(replayed)) {
      this.report.skippedKeys += 1;
      return;
    }
    this.report.keys += 1;
    if (replayed.type === 'none' && live.type !== 'none')
      this.#add(database, key, 'is on the master, but not in the backup');
    else if (replayed.type !== live.type || replayed.value !== live.value)
      this.#add(database, key, 'has another value on the master than in the backup');
    else if (replayed.expiresAt !== live.expiresAt)
      this.#add(database, key, 'has another expiry on the master than in the backup');
  }

  async #findExtraKeys(reader: KeyReader, sample: KeySample, written: WrittenKeys): Promise<void> {
    for (const database of (await reader.countKeys()).keys()) {
      const live = sample.databases.get(database);
      for await (const page of reader.scan(database)) {
        const extra = page.filter(
          (key) => live?.has(key.toString('latin1')) !== true && !written.has(key),
        );
        for (const key of extra) await this.#addExtraKey(reader, database, key);
      }
    }
  }

  async #addExtraKey(reader: KeyReader, database: number, key: Buffer): Promise<void> {
    const digest = await reader.digest({ key });
    if (digest.type !== 'none' && !isExpiring(digest))
      this.#add(database, key, 'is in the backup, but not on the master');
  }

  #add(serverDatabase: number, name: Buffer, problem: string): void {
    if (++this.report.differenceCount > DIFFERENCES_MAX) return;
    const [database, key] = [toClientDatabase(serverDatabase) ?? 0, name.toString('latin1')];
    const message = `${quoteKey(key)} of database ${database} ${problem}`;
    this.report.differences.push({ database, key, message });
  }
}

/** A master and its replication stream. Its methods throw an error with the reason why it cannot be compared. */
class Master {
  readonly address: string;
  readonly written = new WrittenKeys();
  readonly #access: NodeAccess;
  readonly #signal: AbortSignal | undefined;
  readonly #client: RedisControlClient;
  readonly #reader: KeyReader;
  #stream: ReplicationStream | null = null;
  #start = { id: '', offset: Infinity };
  #streamError: string | null = null;

  constructor(address: string, access: NodeAccess, signal: AbortSignal | undefined) {
    this.address = address;
    this.#access = access;
    this.#signal = signal;
    const limits = {
      connectTimeoutMs: TIMEOUT_MS,
      commandTimeoutMs: TIMEOUT_MS,
      pendingMax: Infinity,
    };
    this.#client = new RedisControlClient({ ...getConnectOptions(address, access), ...limits });
    this.#reader = new KeyReader(this.#client);
  }

  /** Follows the stream from its mark if the backlog has that, and otherwise from now. */
  async follow(marks: readonly Mark[]): Promise<void> {
    const connected = await this.#client.connect();
    if (!connected.ok) throw new Error(connected.message);
    const info = await this.#reader.fetchInfo('replication');
    if (info.get('role') !== 'master') throw new Error('it is changing its role');
    // Skip a master without a backlog, because PSYNC would make it fork.
    if (info.get('repl_backlog_active') !== '1') throw new Error(TOO_OLD);
    const { history: id, offset: end } = parsePosition(info);
    const extents = marks
      .filter(({ replicationId }) => replicationId === id)
      .map((mark) => ({
        name: '',
        replicationId: id,
        start: getMasterOffset(mark),
        end: getMasterOffset(mark),
        snapshotSequence: 0,
      }));
    const resumable = findResumeOffset(extents, { info })?.offset;
    // Under load, an offset near the start of the backlog would leave it before PSYNC arrives.
    const isSafe =
      resumable !== undefined && end - resumable < Number(info.get('repl_backlog_size')) / 2;
    this.#stream = openReplicationStream({
      ...getStreamOptions(this.address, this.#access),
      from: isSafe ? { id, offset: resumable } : 'now',
      acceptSnapshot: false,
      startTimeoutMs: TIMEOUT_MS,
      onCommand: (command) => this.written.add(command),
    });
    void this.#stream.ended.then(({ message }) => (this.#streamError = message));
    this.#start = await this.#stream.started;
  }

  /** Returns its mark if the stream has every write since then. */
  findMark(marks: readonly Mark[]): Mark | undefined {
    const { id, offset } = this.#start;
    return marks.find((mark) => mark.replicationId === id && getMasterOffset(mark) >= offset);
  }

  /** Reads keys, and waits until `written` has every write up to the end of that. */
  async sample(): Promise<KeySample> {
    const sample = await sampleKeys(this.#reader, this.#signal);
    const { history, offset } = parsePosition(await this.#reader.fetchInfo('replication'));
    if (history !== this.#start.id) throw new Error('it has changed its role');
    const deadline = performance.now() + TIMEOUT_MS;
    while ((this.#stream?.offset ?? 0) < offset) {
      if (this.#streamError !== null || performance.now() > deadline)
        throw new Error(`its writes could not be followed: ${this.#streamError ?? 'timed out'}`);
      await sleep(systemClock, POLL_INTERVAL_MS.stream);
    }
    this.close();
    if (this.written.isEverything)
      throw new Error('a database was flushed or swapped since the newest point');
    for (const keys of sample.databases.values())
      for (const { key, digest } of keys.values())
        if (typeof digest === 'string' && !this.written.has(key)) throw new Error(digest);
    return sample;
  }

  close(): void {
    this.#client.destroy();
    this.#stream?.destroy();
  }
}

/** Checks whether a key or one of its fields may have expired between the reads of the two sides. */
function isExpiring({ firstExpiryAt }: KeyDigest): boolean {
  return firstExpiryAt < Date.now() + EXPIRY_MARGIN_MS;
}
