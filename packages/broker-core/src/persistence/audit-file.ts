import { open, rename, rm, type FileHandle } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { encodePayload, type AuditEntry } from '@undermoon/broker-api';
import { auditEntrySchema, parsePayloadText } from '@undermoon/broker-api/internal';
import { getErrorCode, type Logger } from '@undermoon/runtime';
import {
  DIRECTORY_MODE,
  FILE_MODE,
  makeFolders,
  readIfExists,
  syncDirectory,
} from '@undermoon/runtime/node';
import { BrokerError, createTooNewError } from '../errors.ts';

/** The first field of each line. A line without it has format 1. */
const FORMAT = 1;

export interface AuditFileOptions {
  readonly path: string;
  /** Size at which the file is rotated to `<path>.1`. Older files move to `.2` and so on. */
  readonly bytesMax: number;
  /** Number of files to keep, including the current one. */
  readonly filesMax: number;
  /** Maximum number of bytes waiting to be written. Further entries are dropped and an error is logged. */
  readonly bufferBytesMax: number;
  readonly logger: Logger;
}

/** Persists audit entries as JSON lines in an append-only file that is synced and rotated by size. */
export class AuditFile {
  readonly #options: AuditFileOptions;
  readonly #path: string;
  #handle: FileHandle | null = null;
  #size = 0;
  #waiting: string[] = [];
  #waitingBytes = 0;
  #droppedCount = 0;
  #writing: Promise<void> | null = null;

  constructor(options: AuditFileOptions) {
    this.#options = options;
    this.#path = resolve(options.path);
  }

  /** Returns another file with the same limits, whose path has a suffix. */
  withSuffix(suffix: string): AuditFile {
    return new AuditFile({ ...this.#options, path: this.#path + suffix });
  }

  /** Opens the file and returns its most recent entries, oldest first. Rejects with AUDIT_UNREADABLE or STORE_TOO_NEW. */
  async open(entriesMax: number): Promise<AuditEntry[]> {
    try {
      makeFolders(dirname(this.#path), DIRECTORY_MODE);
      const entries = await this.#readBack(entriesMax);
      this.#handle = await this.#open();
      this.#size = (await this.#handle.stat()).size;
      await this.#endTornLine();
      return entries;
    } catch (cause) {
      if (cause instanceof BrokerError) throw cause;
      const message = `cannot open audit file ${this.#path}: ${getErrorCode(cause) || String(cause)}`;
      throw new BrokerError('AUDIT_UNREADABLE', message, { cause });
    }
  }

  /** Queues an entry. It is written with the next batch, once the write in progress has finished. */
  append(entry: AuditEntry): void {
    const line = `${JSON.stringify(Object.assign({ format: FORMAT }, encodePayload(auditEntrySchema, entry)))}\n`;
    if (this.#waitingBytes + line.length > this.#options.bufferBytesMax) {
      this.#droppedCount += 1;
      return;
    }
    this.#waiting.push(line);
    this.#waitingBytes += line.length;
    this.#writing ??= this.#writeAll();
  }

  /** Flushes the queued entries and closes the file. */
  async close(): Promise<void> {
    await this.#writing;
    const handle = this.#handle;
    this.#handle = null;
    await handle?.close();
  }

  async #writeAll(): Promise<void> {
    // Batch the entries that are appended in the same tick.
    await Promise.resolve();
    while (this.#waiting.length > 0) {
      const bytes = this.#takeBatch();
      try {
        await this.#write(bytes);
      } catch (error) {
        this.#options.logger.error({ path: this.#path, error }, 'failed to write the audit file');
      }
    }
    if (this.#droppedCount > 0) {
      this.#options.logger.error(
        { entries: this.#droppedCount },
        'audit buffer full; entries were dropped',
      );
      this.#droppedCount = 0;
    }
    this.#writing = null;
  }

  // A batch is limited to the size of one file.
  #takeBatch(): Buffer {
    let count = 0;
    let length = 0;
    for (const line of this.#waiting) {
      if (count > 0 && length + line.length > this.#options.bytesMax) break;
      count += 1;
      length += line.length;
    }
    this.#waitingBytes -= length;
    return Buffer.from(this.#waiting.splice(0, count).join(''));
  }

  async #write(bytes: Buffer): Promise<void> {
    const { bytesMax } = this.#options;
    if (this.#size > 0 && this.#size + bytes.length > bytesMax) await this.#rotate();
    this.#handle ??= await this.#open();
    await this.#handle.appendFile(bytes);
    this.#size += bytes.length;
    // One sync covers the entire batch. Entries that arrive meanwhile go into the next one.
    await this.#handle.datasync();
  }

  async #open(): Promise<FileHandle> {
    const handle = await open(this.#path, 'a', FILE_MODE);
    await syncDirectory(dirname(this.#path));
    return handle;
  }

  async #rotate(): Promise<void> {
    await this.#handle?.close();
    this.#handle = null;
    const { filesMax } = this.#options;
    await rm(this.#rotatedPath(filesMax - 1), { force: true });
    for (let generation = filesMax - 2; generation >= 0; generation--) {
      await renameIfExists(this.#rotatedPath(generation), this.#rotatedPath(generation + 1));
    }
    this.#size = 0;
  }

  // Reads the files from newest to oldest until there are enough entries.
  async #readBack(entriesMax: number): Promise<AuditEntry[]> {
    let entries: AuditEntry[] = [];
    for (let generation = 0; generation < this.#options.filesMax; generation++) {
      if (entries.length >= entriesMax) break;
      const bytes = await readIfExists(this.#rotatedPath(generation));
      if (bytes === null) break;
      entries = [...parseLastEntries(bytes.toString(), entriesMax - entries.length), ...entries];
    }
    return entries;
  }

  // A crash may have truncated the last line, so make sure that the next entry starts on a new one.
  async #endTornLine(): Promise<void> {
    if (this.#size === 0) return;
    const bytes = await readIfExists(this.#path);
    if (bytes === null || bytes.toString().endsWith('\n')) return;
    await this.#write(Buffer.from('\n'));
  }

  #rotatedPath(generation: number): string {
    return generation === 0 ? this.#path : `${this.#path}.${generation}`;
  }
}

// Parses only the last entries, because a file can contain a hundred thousand.
function parseLastEntries(text: string, entriesMax: number): AuditEntry[] {
  const found: AuditEntry[] = [];
  for (const line of text.split('\n').toReversed()) {
    if (found.length >= entriesMax) break;
    const format = Number(/^\{"format":(\d+)/.exec(line)?.[1] ?? FORMAT);
    // Skipping such an entry would reuse its ID.
    if (format > FORMAT) throw createTooNewError('the audit log', `format ${format}`);
    const entry = parsePayloadText(auditEntrySchema, line);
    // Skip invalid lines, such as one truncated by a crash.
    if (entry.ok) found.push(entry.value);
  }
  return found.toReversed();
}

async function renameIfExists(from: string, to: string): Promise<void> {
  try {
    await rename(from, to);
  } catch (error) {
    if (getErrorCode(error) !== 'ENOENT') throw error;
  }
}
