import { randomUUID } from 'node:crypto';
import { chmod, copyFile, link, readdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { metaStoreToJson, type MetaStore } from '@undermoon/broker-api';
import type { Logger } from '@undermoon/runtime';
import { makeFolders } from '@undermoon/runtime/node';
import { APPLY_VERSION } from '../../core/operations/apply.ts';
import { BrokerError, getErrorCode } from '../../errors.ts';
import { DIRECTORY_MODE, FILE_MODE, replaceFile } from '../durable-files.ts';
import { FileLock } from './file-lock.ts';
import { LogFile } from './log-file.ts';
import { encodeLogRecord } from './log-records.ts';
import type { MetaStorage, StoreChange } from '../meta-storage.ts';
import { toLogRecord } from './replay.ts';
import { encodeStoreFile } from './store-file.ts';
import { getLogPath, readStore, type FoundLog } from './store-reader.ts';

/** Options for `fileStorage`. */
export interface FileStorageOptions {
  readonly path: string;
  /** Log size at which a snapshot is written. */
  readonly logBytesMax: number;
  readonly logger: Logger;
}

// If snapshots keep failing, changes are rejected once the log reaches this multiple of `logBytesMax`.
const OVERDUE_FACTOR = 8;

/**
 * Stores the state as a snapshot, `<path>`, plus a write-ahead log, `<path>.log-<first record>`. Each change is
 * appended and synced before it is acknowledged. When the log reaches its size limit, a new one is started and a
 * snapshot is written atomically in the background. The previous snapshot is kept as `<path>.prev` together with
 * its logs, so either snapshot is enough for recovery.
 */
export function fileStorage(options: FileStorageOptions): MetaStorage {
  return new FileStorage({ ...options, path: resolve(options.path) });
}

class FileStorage implements MetaStorage {
  readonly #options: FileStorageOptions;
  #lock: FileLock | null = null;
  /** `null` until a snapshot with an ID exists. */
  #storeId: string | null = null;
  #hasFile = false;
  #state: MetaStore | null = null;
  #sequence = 0;
  #snapshotSequence = 0;
  #logs: readonly FoundLog[] = [];
  #log: LogFile | null = null;
  /** Size of the logs that the snapshot does not cover. */
  #loggedBytes = 0;
  #snapshotAtBytes: number;
  /** Record size of the last change if writing it failed, otherwise 0. */
  #failedRecordBytes = 0;
  #writing: Promise<void> | null = null;
  #files = 0;

  constructor(options: FileStorageOptions) {
    this.#options = options;
    this.#snapshotAtBytes = options.logBytesMax;
  }

  async load(): Promise<MetaStore | null> {
    const { path } = this.#options;
    try {
      makeFolders(dirname(path), DIRECTORY_MODE);
      this.#lock = await FileLock.acquire(`${path}.lock`);
      await this.#removeTempFiles();
      return await this.#read();
    } catch (cause) {
      await this.#release();
      if (cause instanceof BrokerError) throw cause;
      const message = `cannot open ${path}: ${getErrorCode(cause) || String(cause)}`;
      throw new BrokerError('STORE_UNREADABLE', message, { cause });
    }
  }

  async save(change: StoreChange): Promise<void> {
    if (this.#lock === null) {
      throw new BrokerError('NOT_RUNNING', `${this.#options.path} is not open`);
    }
    await this.#lock.check();
    const sequence = this.#sequence + 1;
    if (this.#storeId === null) {
      await this.#writeSnapshot(change.state, sequence);
    } else {
      await this.#appendChange(this.#storeId, sequence, change);
    }
    this.#sequence = sequence;
    this.#state = change.state;
    if (this.#loggedBytes >= this.#snapshotAtBytes) await this.#beginSnapshot();
  }

  // A clean shutdown leaves no records to replay, so any broker version can load the result.
  async close(): Promise<void> {
    await this.#writing;
    try {
      if (this.#lock !== null && this.#state !== null && this.#sequence > this.#snapshotSequence) {
        await this.#lock.check();
        await this.#writeSnapshot(this.#state, this.#sequence);
      }
    } catch (error) {
      // Nothing is lost, because all changes are in the log.
      this.#options.logger.warn({ error }, 'failed to write a snapshot');
    }
    await this.#release();
  }

  async #release(): Promise<void> {
    const lock = this.#lock;
    const log = this.#log;
    this.#lock = null;
    this.#log = null;
    await log?.close();
    await lock?.release();
  }

  async #read(): Promise<MetaStore | null> {
    const { path, logger } = this.#options;
    const found = await readStore(path);
    if (found === null) return null;
    const { snapshot, replayed, logs } = found;
    const state =
      snapshot.storeId === null ? await this.#adoptDump(replayed.state) : replayed.state;
    this.#hasFile = true;
    this.#storeId = snapshot.storeId;
    this.#state = state;
    this.#sequence = replayed.sequence;
    this.#snapshotSequence = snapshot.sequence;
    this.#logs = logs;
    const last = logs.at(-1);
    const isOpen = last?.applyVersion === APPLY_VERSION && last.lastSequence === this.#sequence;
    if (last !== undefined && isOpen) {
      if (last.validBytes < last.bytes) {
        const bytes = last.bytes - last.validBytes;
        logger.warn(
          { file: last.path, bytes },
          'truncating an incomplete record at the end of the log',
        );
      }
      this.#log = await LogFile.open(last.path, last.validBytes);
    }
    this.#loggedBytes = logs
      .filter((log) => log.lastSequence > snapshot.sequence)
      .reduce((sum, log) => sum + log.validBytes, 0);
    return state;
  }

  // A bare dump in place of the metadata file is a restored backup, whose tokens may have been revoked since.
  async #adoptDump(dump: MetaStore): Promise<MetaStore> {
    const { path, logger } = this.#options;
    await chmod(path, FILE_MODE).catch((error: unknown) => {
      logger.warn({ path, error }, 'cannot restrict the permissions of the metadata file');
    });
    if (dump.tokens.size === 0) return dump;
    logger.warn({ tokenNames: [...dump.tokens.keys()] }, 'tokens in the dump were not restored');
    return { ...dump, tokens: new Map() };
  }

  // A change without steps probes whether the disk is writable again, so pad it to the size of the record that
  // failed. A full disk often still has room for a shorter record in the last block of the log.
  async #appendChange(storeId: string, sequence: number, change: StoreChange): Promise<void> {
    const isProbe = change.steps.length === 0;
    const bytesMin = isProbe ? this.#failedRecordBytes : 0;
    const record = encodeLogRecord(sequence, toLogRecord(change), bytesMin);
    if (!isProbe) this.#failedRecordBytes = record.length;
    await this.#append(storeId, record);
    this.#failedRecordBytes = 0;
  }

  async #append(storeId: string, record: Buffer): Promise<void> {
    const { logBytesMax, path } = this.#options;
    if (this.#loggedBytes >= OVERDUE_FACTOR * logBytesMax) {
      await this.#beginSnapshot();
      await this.#writing;
    }
    if (this.#loggedBytes >= OVERDUE_FACTOR * logBytesMax) {
      const message = `${path}: the log is full, because no snapshot can be written`;
      throw new BrokerError('PERSISTENCE_IO_ERROR', message);
    }
    this.#log ??= await this.#createLog(storeId, this.#sequence + 1);
    await this.#log.append(record);
    this.#loggedBytes += record.length;
  }

  #createLog(storeId: string, start: number): Promise<LogFile> {
    const path = getLogPath(this.#options.path, start);
    return LogFile.create(path, this.#nextTempPath(), {
      applyVersion: APPLY_VERSION,
      storeId,
      start,
    });
  }

  // Rotates the log, so that changes can continue while the snapshot is written.
  async #beginSnapshot(): Promise<void> {
    if (this.#writing !== null || this.#state === null || this.#storeId === null) return;
    this.#snapshotAtBytes = this.#loggedBytes + this.#options.logBytesMax;
    const state = this.#state;
    const sequence = this.#sequence;
    try {
      await this.#rotateLog(this.#storeId);
    } catch (error) {
      this.#options.logger.warn({ error }, 'failed to rotate the log');
      return;
    }
    this.#writing = this.#writeSnapshot(state, sequence)
      .catch((error: unknown) => {
        this.#options.logger.warn({ error }, 'failed to write a snapshot');
      })
      .finally(() => (this.#writing = null));
  }

  async #rotateLog(storeId: string): Promise<void> {
    const previous = this.#log;
    this.#log = await this.#createLog(storeId, this.#sequence + 1);
    if (previous === null) return;
    const { path, bytes } = previous;
    const log = { path, validBytes: bytes, bytes, applyVersion: APPLY_VERSION };
    this.#logs = [
      ...this.#logs.filter((existing) => existing.path !== path),
      { ...log, lastSequence: this.#sequence },
    ];
    await previous.close();
  }

  async #writeSnapshot(state: MetaStore, sequence: number): Promise<void> {
    const { path, logBytesMax } = this.#options;
    const storeId = this.#storeId ?? randomUUID();
    const loggedBytes = this.#loggedBytes;
    const bytes = encodeStoreFile(metaStoreToJson(state), storeId, sequence);
    await replaceFile(path, this.#nextTempPath(), bytes, async () => {
      if (this.#hasFile) await this.#keepPrevious();
    });
    const previousSequence = this.#storeId === null ? sequence : this.#snapshotSequence;
    this.#storeId = storeId;
    this.#hasFile = true;
    this.#snapshotSequence = sequence;
    this.#loggedBytes -= loggedBytes;
    this.#snapshotAtBytes = logBytesMax;
    await this.#removeLogs(previousSequence);
  }

  // Removes the logs covered by the previous snapshot, which neither snapshot needs.
  async #removeLogs(sequence: number): Promise<void> {
    for (const log of this.#logs.filter(({ lastSequence }) => lastSequence <= sequence)) {
      if (log.path === this.#log?.path) continue;
      await rm(log.path, { force: true });
      this.#logs = this.#logs.filter(({ path }) => path !== log.path);
    }
  }

  // Uses a hard link, so that the snapshot path exists at all times.
  async #keepPrevious(): Promise<void> {
    const { path } = this.#options;
    const tempPath = `${path}.tmp-prev`;
    await rm(tempPath, { force: true });
    try {
      await link(path, tempPath);
    } catch (error) {
      if (!NO_HARD_LINKS.has(getErrorCode(error))) throw error;
      await copyFile(path, tempPath);
    }
    await rename(tempPath, `${path}.prev`);
    // rename() does nothing if both names are links to the same file, which leaves the temporary one behind.
    await rm(tempPath, { force: true });
  }

  async #removeTempFiles(): Promise<void> {
    const { path } = this.#options;
    const prefix = `${basename(path)}.tmp-`;
    for (const name of await readdir(dirname(path))) {
      if (name.startsWith(prefix)) await rm(join(dirname(path), name), { force: true });
    }
  }

  #nextTempPath(): string {
    return `${this.#options.path}.tmp-${process.pid}-${++this.#files}`;
  }
}

const NO_HARD_LINKS: ReadonlySet<string> = new Set(['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS']);
