import { Buffer } from 'node:buffer';
import type { NodeAccess } from '@undermoon/admin';

import { openReplicationStream, type ReplicationStream } from '@undermoon/replication-stream';
import { getErrorMessage } from '@undermoon/runtime';

import { listParts } from '../archive/archive.ts';
import {
  createName,
  formatLogPartName,
  formatPartName,
  formatSegmentName,
  LOG_PART_BYTES,
  type DeltaSegment,
  type Timeline,
} from '../archive/layout.ts';
import { getRefreshOffset, type Extent, type Sample } from './decisions.ts';
import { getStreamOptions } from './servers.ts';
import type { Uploader } from './uploader.ts';

const OBJECT_BYTES = 4 * 1024 * 1024;
/** A segment of this size is worth an object of its own. */
const DELTA_BYTES_MAX = 1024 * 1024;
/** About three hours of pings, and the smallest backlog, from which a restarted archiver must get them again. */
const IDLE_BYTES_MAX = 16_000;
/** A larger command is stored as it arrives. */
const COMMAND_BYTES_MAX = 256 * 1024;
/** With this much log waiting for a store that works, the stream is paused. */
const QUEUED_BYTES_MAX = 2 * OBJECT_BYTES;
/** While a stream is paused, the server buffers its new writes, and keeps the forked process of a snapshot. */
const PAUSE_MAX_MS = 30_000;
/** After reading less than this, the log collects in the socket's buffer for a moment. A backlog is read at full speed. */
const BATCH = { bytes: 16 * 1024, ms: 20 };

/** A timeline that another can continue. `uploads` resolves once it is stored up to `end`. */
export interface Parent extends Extent {
  readonly uploads?: Promise<void>;
  /** The server database that is selected at `end`. Default: 0. */
  readonly database?: number;
  /** The size of the pings that have arrived after `end`, with nothing else. Default: 0. */
  readonly idleBytes?: number;
  readonly isClosed?: boolean;
  /** The timelines that it depends on, including itself. */
  readonly lineage?: readonly string[];
  /** The offset from which its history takes so long to replay that a new snapshot is due. Default: none. */
  readonly refreshOffset?: number;
}

interface TimelineSource {
  readonly sample: Sample;
  readonly access: NodeAccess;
  readonly encodings: Timeline['encodings'];
  /** The number of commands that the shard's replicas have rejected. */
  readonly rejectedCount: number;
  /** `null` takes a snapshot. */
  readonly from: { readonly parent: Parent; readonly offset: number } | null;
}

/**
 * Archives one PSYNC session. Its objects are stored in order: snapshot, header, log. It never acknowledges an offset,
 * so WAIT does not count it, and the server waits for the store for a limited time only.
 */
export class TimelineWriter implements Parent {
  readonly name: string;
  readonly lineage: readonly string[];
  readonly source: Sample;
  readonly snapshot = { parts: 0, bytes: 0 };
  readonly isRoot: boolean;
  snapshotSequence: number;
  rejectedCount: number;
  refreshOffset: number;
  replicationId = '';
  start = 0;
  /** The offset up to which the log has been handed to `uploads`, or waits to be merged. */
  end = 0;
  database: number;
  uploads: Promise<void>;
  /** On the monotonic clock. */
  establishedAt: number | null = null;
  isClosed = false;
  /** Why it has ended, unless that was intended. */
  error: string | null = null;

  readonly #uploader: Uploader;
  readonly #stream: ReplicationStream;
  /** The server database that is selected after `#chunks`. */
  #selected: number;
  #chunks: Buffer[] = [];
  #chunkBytes = 0;
  /** True while the log in `#chunks` has nothing but pings. */
  #isIdle = true;
  /** Log that was read in this turn of the event loop. */
  #batchBytes = 0;
  /** Log after `end` and before `#chunks`, which has been handed to `uploads` as parts of the next segment. */
  #partBytes = 0;
  /** Log that has been handed to `uploads` and is not stored yet. */
  #queuedBytes = 0;
  /** When the stream first had to wait since `#queuedBytes` was 0, on the monotonic clock. */
  #behindSince: number | null = null;
  #isPaused = false;
  /** The end of the log, which becomes one segment later. */
  #unmerged: DeltaSegment[] = [];
  /** The segments for the next delta. */
  #unpublished: DeltaSegment[] = [];

  constructor(uploader: Uploader, source: TimelineSource) {
    const { sample, access, encodings, from } = source;
    this.#uploader = uploader;
    this.name = createName(uploader.sequence.now());
    this.lineage = [...(from?.parent.lineage ?? []), this.name];
    this.source = sample;
    this.isRoot = from === null;
    this.snapshotSequence = from?.parent.snapshotSequence ?? uploader.sequence.now();
    this.rejectedCount = from === null ? source.rejectedCount : (from.parent.rejectedCount ?? 0);
    this.refreshOffset = from?.parent.refreshOffset ?? Infinity;
    this.uploads = from?.parent.uploads ?? Promise.resolve();
    // A timeline starts before its parent's end only at a failover, and a new master begins with SELECT.
    this.database = this.#selected = from?.parent.database ?? 0;
    const parent = from?.parent.name ?? null;
    this.#stream = openReplicationStream({
      ...getStreamOptions(sample.address, access),
      from: from === null ? 'snapshot' : { id: from.parent.replicationId, offset: from.offset },
      acceptSnapshot: this.isRoot,
      skipLargeCommands: true,
      limits: { commandBytesMax: COMMAND_BYTES_MAX },
      onStart: ({ id, offset }) => {
        this.replicationId = id;
        this.start = this.end = offset;
        if (!this.isRoot) this.#establish({ parent, encodings });
      },
      // A replica passes on its master's stream, so no SELECT follows its snapshot.
      onField: (name, value) => {
        if (name === 'repl-stream-db') this.database = this.#selected = Math.max(0, Number(value));
      },
      onCommand: ({ kind, database }) => {
        if (kind !== 'ping') this.#isIdle = false;
        if (kind === 'select') this.#selected = database;
      },
      // With this handler, a large value is not buffered in full.
      onPart: () => undefined,
      onBytes: (bytes) => this.#append(bytes),
      onSnapshotEnd: () => this.#storePart(() => this.#establish({ parent, encodings })),
    });
    void this.#stream.ended.then(({ message }) => this.close(message));
  }

  /** True once the snapshot is stored, or the server has agreed to resume. Until then, it may be abandoned. */
  get isEstablished(): boolean {
    return this.establishedAt !== null;
  }

  get idleBytes(): number {
    return this.#isIdle ? this.#chunkBytes : 0;
  }

  /**
   * Starts to upload the whole commands that have arrived. A master pings its replicas every ten seconds, which can wait.
   * @param isForced Uploads pings too, so that another stream can resume after them.
   */
  flush(isForced = false): void {
    this.cut(isForced);
    this.#merge();
  }

  /** Like `flush`, but leaves a small segment to `takeDeltaSegments` and a later `flush`. */
  cut(isForced = false): void {
    const [from, to] = [this.end, this.#stream.offset];
    if (!this.isEstablished || this.isClosed || to === from) return;
    if (this.#isIdle && this.#chunkBytes < IDLE_BYTES_MAX && !isForced) return;
    const isSmall = to - from <= DELTA_BYTES_MAX;
    if (!isSmall || to - (this.#unmerged[0]?.from ?? from) > OBJECT_BYTES) this.#merge();
    this.#storeLogParts(to);
    const contents = this.#takeChunks(to - from - this.#partBytes);
    this.#partBytes = 0;
    this.#isIdle = this.#chunkBytes === 0;
    const range = { from, to, sequence: this.#uploader.sequence.now(), database: this.#selected };
    this.end = to;
    this.database = range.database;
    if (!isSmall) return this.#storeLog(formatSegmentName(this.name, range), contents);
    const mergedFrom = this.#unmerged[0]?.from ?? from;
    const segment = { ...range, timeline: this.name, mergedFrom, contents };
    this.#unmerged.push(segment);
    this.#unpublished.push(segment);
  }

  /** Returns the segments that the next delta must have. */
  takeDeltaSegments(): DeltaSegment[] {
    return this.#unpublished.splice(0);
  }

  #merge(): void {
    const segments = this.#unmerged.splice(0);
    const [first, last] = [segments[0], segments.at(-1)];
    if (first === undefined || last === undefined) return;
    // With the last of them, a standby that follows the deltas need not fetch the merged segment.
    this.#unpublished = this.#unpublished.slice(-1);
    const bytes = Buffer.concat(segments.map(({ contents }) => contents));
    this.#storeLog(formatSegmentName(this.name, { ...last, from: first.from }), bytes);
  }

  /** Disconnects. The log that has arrived is still uploaded, but an unfinished snapshot is deleted. */
  close(error: string | null = null): void {
    if (this.isClosed) return;
    this.flush(true);
    this.isClosed = true;
    this.error = error;
    this.#stream.destroy();
    this.#takeChunks();
    if (this.isEstablished) return;
    const { store, signal } = this.#uploader.archive;
    this.#enqueue(async () => {
      // If this fails, retention deletes the parts later.
      for (const name of listParts(this)) await store.delete(name, signal);
    });
  }

  #append(bytes: Buffer): void {
    this.#chunks.push(Buffer.from(bytes));
    this.#chunkBytes += bytes.length;
    if (!this.isEstablished) {
      if (this.#chunkBytes >= OBJECT_BYTES) this.#storePart();
      return;
    }
    const received = this.end + this.#partBytes + this.#chunkBytes;
    if (received > this.#stream.offset) this.#isIdle = false;
    this.#batchReads(bytes.length);
    if (this.#chunkBytes < OBJECT_BYTES) return;
    if (this.#uploader.isFull) return this.close('the store does not keep up with the writes');
    this.flush();
    this.#storeLogParts(received);
    if (this.#shouldWaitForStore()) this.#pauseLog();
  }

  /** Leaves at most one object's worth of the log before an offset in `#chunks`, and never nothing. */
  #storeLogParts(until: number): void {
    while (until - this.end - this.#partBytes > LOG_PART_BYTES) {
      const name = formatLogPartName(this.name, this.end + this.#partBytes);
      this.#partBytes += LOG_PART_BYTES;
      this.#storeLog(name, this.#takeChunks(LOG_PART_BYTES));
    }
  }

  #storeLog(name: string, bytes: Buffer): void {
    this.#uploader.bufferedBytes += bytes.length;
    this.#queuedBytes += bytes.length;
    this.#enqueue(async () => {
      await this.#uploader.write(name, bytes);
      this.#uploader.bufferedBytes -= bytes.length;
      this.#queuedBytes -= bytes.length;
      if (this.#queuedBytes === 0) this.#behindSince = null;
    });
  }

  /** A burst waits in the server, which has it in memory anyway. During an outage, the log collects here instead. */
  #shouldWaitForStore(): boolean {
    if (this.#queuedBytes < QUEUED_BYTES_MAX || this.#uploader.error !== null) return false;
    this.#behindSince ??= performance.now();
    return !this.isClosed && performance.now() - this.#behindSince < PAUSE_MAX_MS;
  }

  /** Pauses for a moment, and then for as long as the store needs. */
  #pauseLog(): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#stream.pause();
    const timer = setInterval(() => {
      if (this.#shouldWaitForStore()) return;
      clearInterval(timer);
      this.#isPaused = false;
      this.#stream.resume();
    }, BATCH.ms);
  }

  /** Waking up for every small write of a server would cost more CPU time than everything else. */
  #batchReads(byteCount: number): void {
    if (this.#batchBytes === 0) {
      setImmediate(() => {
        if (this.#batchBytes < BATCH.bytes) this.#pauseLog();
        this.#batchBytes = 0;
      });
    }
    this.#batchBytes += byteCount;
  }

  /** Pauses the stream while a part is uploaded. A failure abandons the snapshot, so that the server does not wait. */
  #storePart(onStored?: () => void): void {
    const bytes = this.#takeChunks();
    const name = formatPartName(this.name, this.snapshot.parts++);
    this.snapshot.bytes += bytes.length;
    this.#stream.pause();
    const timer = setTimeout(() => this.close('the store is too slow'), PAUSE_MAX_MS).unref();
    this.#enqueue(async () => {
      try {
        await this.#uploader.writeOnce(name, bytes);
        if (!this.isClosed) onStored?.();
        this.#stream.resume();
      } catch (error) {
        this.close(getErrorMessage(error));
      } finally {
        clearTimeout(timer);
      }
    });
  }

  #establish(fields: Pick<Timeline, 'parent' | 'encodings'>): void {
    const { name, replicationId, start, database, snapshot, rejectedCount } = this;
    const { address, info } = this.source;
    const product = info.has('valkey_version') ? 'valkey' : 'redis';
    const engine = { name: product, version: info.get(`${product}_version`) ?? '' };
    const header = {
      name,
      replicationId,
      start,
      database,
      snapshot,
      address,
      isMaster: info.get('role') === 'master',
      engine,
      rejectedCount,
      ...fields,
    };
    this.establishedAt = performance.now();
    if (this.isRoot) this.refreshOffset = getRefreshOffset(this);
    this.#enqueue(() => this.#uploader.write(`timelines/${name}`, header));
  }

  #enqueue(upload: () => Promise<void>): void {
    this.uploads = this.uploads.then(upload);
    // Nobody waits for the uploads that a shutdown aborts.
    this.uploads.catch(() => undefined);
  }

  #takeChunks(count = this.#chunkBytes): Buffer {
    const bytes = Buffer.concat(this.#chunks, this.#chunkBytes);
    this.#chunkBytes -= count;
    this.#chunks = this.#chunkBytes === 0 ? [] : [bytes.subarray(count)];
    return bytes.subarray(0, count);
  }
}
