import { open, type FileHandle } from 'node:fs/promises';
import { replaceFile } from '../durable-files.ts';
import { encodeLogHead, type LogHead } from './log-records.ts';

/** An append-only log file. A failed append is rolled back before the next one. */
export class LogFile {
  readonly path: string;
  readonly #handle: FileHandle;
  #validBytes: number;
  #isClean = true;

  private constructor(path: string, handle: FileHandle, validBytes: number) {
    this.path = path;
    this.#handle = handle;
    this.#validBytes = validBytes;
  }

  /** Creates an empty log, replacing any existing file. */
  static async create(path: string, tempPath: string, head: LogHead): Promise<LogFile> {
    const bytes = encodeLogHead(head);
    await replaceFile(path, tempPath, bytes);
    return new LogFile(path, await open(path, 'r+'), bytes.length);
  }

  /** Opens a log and truncates it after its last complete record. */
  static async open(path: string, validBytes: number): Promise<LogFile> {
    const handle = await open(path, 'r+');
    const log = new LogFile(path, handle, validBytes);
    try {
      if ((await handle.stat()).size !== validBytes) await log.#truncate();
      return log;
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  get bytes(): number {
    return this.#validBytes;
  }

  /** Appends and syncs. On failure, the partial write is rolled back. */
  async append(bytes: Buffer): Promise<void> {
    if (!this.#isClean) await this.#truncate();
    try {
      this.#isClean = false;
      await writeAll(this.#handle, bytes, this.#validBytes);
      await this.#handle.datasync();
      this.#isClean = true;
    } catch (error) {
      // Roll back now, so that a change reported as failed cannot reappear after a crash. If that fails too, the
      // next append retries it.
      await this.#truncate().catch(() => undefined);
      throw error;
    }
    this.#validBytes += bytes.length;
  }

  close(): Promise<void> {
    return this.#handle.close();
  }

  async #truncate(): Promise<void> {
    await this.#handle.truncate(this.#validBytes);
    await this.#handle.datasync();
    this.#isClean = true;
  }
}

async function writeAll(handle: FileHandle, bytes: Buffer, position: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const length = bytes.length - done;
    const { bytesWritten } = await handle.write(bytes, done, length, position + done);
    done += bytesWritten;
  }
}
