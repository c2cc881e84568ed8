import { Buffer } from 'node:buffer';
import { createWriteStream, type WriteStream } from 'node:fs';
import { finished } from 'node:stream/promises';

import { matchesGlob } from '@undermoon/acl';
import type { RdbSummary } from '@undermoon/admin';
import { isInternalKey, isPortableValue, parseStoredKey, quoteKey } from '@undermoon/migration';
import {
  openReplicationStream,
  RdbWriter,
  type RdbEntry,
  type ReplicationStream,
} from '@undermoon/replication-stream';
import { FILE_MODE } from '@undermoon/runtime/node';
import { hasSlot, keySlot } from '@undermoon/slots';

import {
  countHistoryBytes,
  type Archive,
  type ArchiveOptions,
  type History,
} from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import type { PointOptions, RestorePlan } from '../archive/plan-restore.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { createFileError } from './private-directory.ts';
import { withReplay } from './replay.ts';
import { ScratchError, type ScratchOptions, type ScratchServer } from './scratch-server.ts';

/** The options that `exportBackup` and `restoreBackup` share. */
export interface ExtractOptions extends ArchiveOptions, PointOptions, ScratchOptions {
  /**
   * A glob pattern, as in KEYS, that selects keys in all databases. The names of a tenant's keys include its prefix.
   * Function libraries are then left out. Default: everything.
   */
  readonly match?: string | undefined;
  /**
   * `absolute` keeps expiry times, so keys that have expired since are left out. `remaining` gives each key the TTL that
   * it had, counted from when its shard has been replayed. Hash fields always keep their times. Default: `absolute`.
   */
  readonly ttl?: 'absolute' | 'remaining' | undefined;
  /** Called as the snapshots are loaded, the logs replayed and the keys written. */
  readonly onProgress?: ((progress: Progress) => void) | undefined;
  /** Called for data or settings that need attention, such as an unfinished move between shards. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

/** What was taken from a backup. */
export interface ExtractReport {
  /** The time of the newest mark, in milliseconds since the Unix epoch. Pass it as `at` to get the same data again. */
  readonly time: number;
  /** Where each slot was taken from. */
  readonly marks: readonly Mark[];
  /** Number of keys written. */
  readonly keys: number;
  /** Number of keys that existed at that time, but were left out because they have expired since. */
  readonly expiredKeys: number;
}

export const EXTRACT_OPTIONS = [
  'at',
  'allowStale',
  'match',
  'ttl',
  'onProgress',
  'onWarning',
] as const;

interface Output {
  readonly file: string;
  /** A file for an import is neither compressed nor synced, and its values must fit in a RESTORE command. */
  readonly isForImport: boolean;
}

const BUFFERED_BYTES_MAX = 8 * 1024 * 1024;
const RESTORE_BYTES_MAX = 512 * 1024 * 1024;

/** Replays each mark of a plan, and writes the selected keys of its slots to one new RDB file. */
export async function extractKeys(
  archive: Archive,
  { time, marks }: RestorePlan,
  output: Output,
  options: ExtractOptions,
): Promise<{ report: ExtractReport; summary: RdbSummary }> {
  checkOptions(options);
  const histories = new Map<Mark, History>();
  for (const mark of marks)
    histories.set(mark, await archive.findHistory(mark.timeline, mark.offset));
  const totalBytes = countHistoryBytes(histories.values());
  let doneBytes = 0;
  const onBytes = (count: number): void => {
    doneBytes += count;
    options.onProgress?.({ phase: 'replay', doneBytes, totalBytes });
  };
  onBytes(0);
  const copier = new KeyCopier(output, options);
  try {
    for (const [mark, history] of histories)
      await withReplay(
        archive,
        history,
        { ...options, onBytes, histories: [...histories.values()] },
        (server) => copier.copy(server, mark),
      );
    return { report: { time, marks, ...(await copier.finish()) }, summary: copier.summary };
  } finally {
    await copier.close();
  }
}

function checkOptions({ ttl = 'absolute', match = '*' }: ExtractOptions): void {
  if (!['absolute', 'remaining'].includes(ttl))
    throw new BackupError(
      'INVALID_ARGUMENT',
      `options.ttl: expected absolute or remaining, got ${JSON.stringify(ttl)}`,
    );
  if (typeof match !== 'string' || match === '')
    throw new BackupError(
      'INVALID_ARGUMENT',
      `options.match: expected a pattern, got ${JSON.stringify(match)}`,
    );
}

/** Copies keys from scratch servers to a file. It reads them as a replica, so the servers write nothing to disk. */
class KeyCopier {
  readonly summary = { databases: new Set<number>(), valueBytes: 0, isPortable: true };
  readonly #output: Output;
  readonly #options: ExtractOptions;
  readonly #pattern: Buffer | null;
  readonly #file: WriteStream;
  /** Resolves when the file is closed, with the error if it is incomplete. */
  readonly #closed: Promise<BackupError | null>;
  readonly #counts = { keys: 0, expiredKeys: 0 };
  #writer: RdbWriter | null = null;
  #stream: ReplicationStream | null = null;

  constructor(output: Output, options: ExtractOptions) {
    this.#output = output;
    this.#options = options;
    this.#pattern = options.match === undefined ? null : Buffer.from(options.match);
    this.#file = createWriteStream(output.file, {
      mode: FILE_MODE,
      flush: !output.isForImport,
      highWaterMark: BUFFERED_BYTES_MAX,
    });
    this.#file.on('drain', () => this.#stream?.resume());
    this.#closed = finished(this.#file).then(
      () => null,
      (cause: unknown) => createFileError(output.file, cause),
    );
  }

  async copy(server: ScratchServer, mark: Mark): Promise<void> {
    const { signal } = this.#options;
    const writer = (this.#writer ??= new RdbWriter(await server.fetchRdbVersion(), (bytes) => {
      if (!this.#file.write(bytes)) this.#stream?.pause();
    }));
    await server.call('CONFIG', 'SET', 'rdbcompression', this.#output.isForImport ? 'no' : 'yes');
    const now = Date.now();
    let [isSelected, isComplete, valueBytes] = [false, false, 0];
    const onEntry = (entry: RdbEntry): void => {
      if (entry.isFirst) {
        signal?.throwIfAborted();
        isSelected = this.#startKey(writer, entry, mark, now);
        valueBytes = 0;
      }
      if (!isSelected) return;
      valueBytes += entry.valueEnd - entry.valueStart;
      if (valueBytes > RESTORE_BYTES_MAX && this.#output.isForImport) throw createSizeError(entry);
      this.summary.valueBytes += entry.valueEnd - entry.valueStart;
      writer.writeValue(entry);
    };
    const stream = (this.#stream = openReplicationStream({
      path: server.socketPath,
      onEntry,
      onPart: onEntry,
      onFunction: (library) => {
        if (this.#pattern === null && hasSlot(mark.slots, 0)) writer.writeFunction(library);
      },
      onSnapshotEnd: () => {
        isComplete = true;
        this.#stream?.destroy();
      },
    }));
    void this.#closed.then((error) => error && stream.destroy(error));
    const { cause, message } = await stream.ended;
    if (isComplete) return;
    throw cause instanceof BackupError
      ? cause
      : new ScratchError(`did not return its data: ${message}`);
  }

  async finish(): Promise<Pick<ExtractReport, 'keys' | 'expiredKeys'>> {
    this.#writer?.end();
    this.#file.end();
    const error = await this.#closed;
    if (error !== null) throw error;
    return this.#counts;
  }

  async close(): Promise<void> {
    this.#file.destroy();
    await this.#closed;
  }

  /** Writes the name of a key and returns `true`, if it belongs in the file. */
  #startKey(writer: RdbWriter, entry: RdbEntry, mark: Mark, now: number): boolean {
    const { keyBytes, keyStart, keyEnd } = entry;
    let { expiresAt } = entry;
    if (entry.database !== 0 || (expiresAt !== -1 && expiresAt <= mark.time)) return false;
    if (!hasSlot(mark.slots, keySlot(keyBytes, keyStart, keyEnd))) return false;
    const stored = keyBytes.toString('latin1', keyStart, keyEnd);
    const found = parseStoredKey(0, stored);
    if (found === null) return false;
    const { database, key } = found;
    const isMatch =
      this.#pattern === null || matchesGlob(this.#pattern, keyBytes, keyEnd - key.length, keyEnd);
    if (isInternalKey(key)) {
      const outcome = isMatch ? 'is included unchanged' : 'does not match the pattern';
      this.#options.onWarning?.(
        `the internal key ${quoteKey(key)} may hold data of an unfinished move between shards. It ${outcome}`,
      );
    }
    if (!isMatch) return false;
    if (expiresAt !== -1 && this.#options.ttl === 'remaining') expiresAt += now - mark.time;
    if (expiresAt !== -1 && expiresAt <= now) {
      this.#counts.expiredKeys += 1;
      return false;
    }
    this.#counts.keys += 1;
    this.summary.databases.add(database);
    this.summary.isPortable &&= isPortableValue(entry);
    // An import translates stored names itself, and would take database 1 for that of the proxies.
    if (this.#output.isForImport) writer.writeKey(entry, 0, stored, expiresAt);
    else writer.writeKey(entry, database, key, expiresAt);
    return true;
  }
}

function createSizeError(entry: RdbEntry): BackupError {
  const message = `cannot restore ${quoteKey(entry.key().toString('latin1'))}: its value exceeds 512 MiB. Nothing was written. Export the backup, load the file into a Redis server, and copy it from there with "undermoon import"`;
  return new BackupError('REFUSED', message);
}
