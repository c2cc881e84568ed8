import { Buffer } from 'node:buffer';
import { constants, write } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { getErrorCode, getErrorMessage, type Logger, ThrottledLog } from '@undermoon/runtime';
import type { AuditLogSettings } from '../options/stock-plugin-options.ts';
import type { CountEvent } from '../stats/plugin-counters.ts';
import { waitAtMost } from './wait-at-most.ts';

/** Indexes into the memory that the threads share. One writes at a time, because a write can be partial. */
const IS_LOCKED = 0;
const ENDS_MID_LINE = 1;

const { O_APPEND, O_CREAT, O_NONBLOCK, O_WRONLY } = constants;
const STDOUT = 1;
const BATCH_MS = 20;
const RETRY_MS = 500;
const CLOSE_WAIT_MS = 2000;

const writeToFd = promisify(write);

/** Appends ASCII lines from one thread. It opens the file for each batch, so rotation needs no signal. */
export class AuditFile {
  readonly #settings: AuditLogSettings;
  readonly #shared: Int32Array;
  readonly #count: CountEvent;
  readonly #log: ThrottledLog;
  readonly #lines: string[] = [];
  #bytes = 0;
  /** The dropped records that the file does not mention yet. */
  #dropped = 0;
  #writing: Promise<void> | null = null;
  #isClosed = false;

  constructor(settings: AuditLogSettings, logger: Logger, count: CountEvent) {
    this.#settings = settings;
    this.#shared = new Int32Array(settings.memory);
    this.#count = count;
    this.#log = new ThrottledLog(logger, 'cannot write the audit log');
  }

  /** Rejects unless the file can be opened. */
  async check(): Promise<void> {
    try {
      await (await this.#open())?.close();
    } catch (cause) {
      const fix = 'Set path to a file in a folder that exists and is writable.';
      throw new Error(`${getErrorMessage(cause)}. ${fix}`, { cause });
    }
  }

  append(line: string): void {
    if (this.#bytes + line.length > this.#settings.bytesMax) {
      this.#dropped++;
      this.#drop(1, 'the buffer is full');
    } else {
      this.#lines.push(line);
      this.#bytes += line.length;
    }
    this.#writing ??= this.#writeAll();
  }

  async close(): Promise<void> {
    await waitAtMost(CLOSE_WAIT_MS, this.#writing);
    this.#isClosed = true;
    const { length } = this.#lines.splice(0);
    if (length > 0) this.#drop(length, 'the proxy has shut down');
  }

  #drop(count: number, reason: string): void {
    this.#count('auditDroppedTotal', count);
    this.#log.warn(reason, { reason: `records were dropped because ${reason}` });
  }

  async #open(): Promise<FileHandle | null> {
    const { path } = this.#settings;
    return path === null ? null : open(path, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK, 0o600);
  }

  async #writeAll(): Promise<void> {
    let delayMs = BATCH_MS;
    while (!this.#isClosed && this.#lines.length + this.#dropped > 0) {
      await delay(delayMs, undefined, { ref: false });
      // A random delay keeps a thread from always finding the lock taken.
      delayMs = 1 + Math.random() * BATCH_MS;
      if (this.#isClosed || Atomics.compareExchange(this.#shared, IS_LOCKED, 0, 1) !== 0) continue;
      let file: FileHandle | null = null;
      try {
        file = await this.#open();
        await this.#writeBatch(file?.fd ?? STDOUT);
      } catch (error) {
        this.#log.warn('write', { reason: getErrorMessage(error) });
        delayMs = RETRY_MS;
      }
      await file?.close().catch((error: unknown) => {
        this.#log.warn('write', { reason: getErrorMessage(error) });
      });
      Atomics.store(this.#shared, IS_LOCKED, 0);
    }
    this.#writing = null;
  }

  /** A line that was written only in part stays in the buffer, and is repeated on a new line. */
  async #writeBatch(fd: number): Promise<void> {
    const head = Atomics.load(this.#shared, ENDS_MID_LINE) === 1 ? '\n' : '';
    const dropped = this.#dropped;
    const tail = dropped === 0 ? '' : `${JSON.stringify({ time: new Date(), dropped })}\n`;
    const lines = [...this.#lines];
    const bytes = Buffer.from(head + lines.join('') + tail, 'latin1');
    let offset = 0;
    try {
      while (offset < bytes.length && !this.#isClosed) offset += await writeSome(fd, bytes, offset);
      this.#dropped -= dropped;
    } finally {
      if (offset > 0)
        Atomics.store(this.#shared, ENDS_MID_LINE, Number(bytes[offset - 1] !== 0x0a));
      let end = head.length;
      const written = lines.filter(({ length }) => (end += length) <= offset);
      for (const { length } of written) this.#bytes -= length;
      this.#count('auditWrittenTotal', this.#lines.splice(0, written.length).length);
    }
  }
}

/** Returns the number of bytes written, which is 0 after waiting for a full pipe. */
async function writeSome(fd: number, bytes: Buffer, offset: number): Promise<number> {
  try {
    return (await writeToFd(fd, bytes, offset)).bytesWritten;
  } catch (error) {
    if (getErrorCode(error) !== 'EAGAIN') throw error;
    return delay(2, 0, { ref: false });
  }
}
