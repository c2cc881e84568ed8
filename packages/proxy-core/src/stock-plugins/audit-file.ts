// The output of the audit log. Each thread queues its own lines and appends them in batches to the same file. The queue
// is limited: if the disk does not keep up, records are dropped, and the file later says how many.
import { Buffer } from 'node:buffer';
import { closeSync, constants, fstatSync, openSync, write, writeSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import {
  getErrorCode,
  getErrorMessage,
  ThrottledLog,
  withDeadline,
  type Logger,
} from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import type { AuditLogSettings } from '../options/stock-plugin-options.ts';
import type { CountEvent } from '../stats/plugin-counters.ts';

/**
 * This and the next two are indexes of flags that the threads share. The lock lets one thread write at a time, because
 * a write can be partial.
 */
const IS_LOCKED = 0;
/** Set after a write that stopped within a line. The next batch then starts with a line break. */
const ENDS_MID_LINE = 1;
/** Set from a write that fails or is slow until one succeeds promptly. */
const IS_STALLED = 2;

const { O_APPEND, O_CREAT, O_NONBLOCK, O_WRONLY } = constants;
/** `O_NONBLOCK` keeps a named pipe without a reader from blocking the thread. */
const FLAGS = O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK;
const MODE = 0o600;
const STDOUT = 1;
/** The headers of the strings that make up a line, and its place in the queue. */
const LINE_OVERHEAD_BYTES = 96;
const BATCH_MS = 20;
const RETRY_MS = 500;
const CLOSE_WAIT_MS = 2000;
/** A write is slow after this many ticks. Unlike elapsed time, their number does not grow while the thread is busy. */
const SLOW_TICKS = 10;
const TICK_MS = 100;

const writeToFd = promisify(write);

/** Lines that have left the queue to be written. */
interface Batch {
  readonly bytes: Buffer;
  /** Takes the number of bytes written. A line that was written only in part is queued again. */
  finish(offset: number): void;
}

/** Appends ASCII lines from one thread. It opens the file for each batch, so rotation needs no signal. */
export class AuditFile {
  readonly #settings: AuditLogSettings;
  readonly #shared: Int32Array;
  readonly #count: CountEvent;
  readonly #log: ThrottledLog;
  #lines: string[] = [];
  /** The memory and the number of the unwritten lines: those in `#lines`, and those that are being written. */
  #bytes = 0;
  #lineCount = 0;
  /** The dropped records that the file does not mention yet. */
  #dropped = 0;
  /** The running `#writeAll`, or `null` while there is nothing to write. */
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

  /** Queues a line. If the queue is full and cannot be written at once, this line is dropped. */
  append(line: string): void {
    this.#lines.push(line);
    this.#bytes += line.length + LINE_OVERHEAD_BYTES;
    this.#lineCount++;
    const { bytesMax } = this.#settings;
    if (this.#bytes > bytesMax) this.#writeNow();
    if (this.#bytes > bytesMax && this.#lines.pop() !== undefined) {
      this.#bytes -= line.length + LINE_OVERHEAD_BYTES;
      this.#lineCount--;
      this.#dropped++;
      this.#drop(1, 'the buffer is full');
    }
    this.#writing ??= this.#writeAll();
  }

  async close(): Promise<void> {
    await withDeadline(systemClock, CLOSE_WAIT_MS, this.#writing, () => null);
    this.#isClosed = true;
    if (this.#lineCount > 0) this.#drop(this.#lineCount, 'the proxy has shut down');
  }

  #drop(count: number, reason: string): void {
    this.#count('auditDroppedTotal', count);
    this.#log.warn(reason, { reason: `records were dropped because ${reason}` });
  }

  /** Returns `null` if the log goes to stdout. */
  async #open(): Promise<FileHandle | null> {
    const { path } = this.#settings;
    return path === null ? null : open(path, FLAGS, MODE);
  }

  async #writeAll(): Promise<void> {
    let delayMs = BATCH_MS;
    while (!this.#isClosed && this.#lines.length + this.#dropped > 0) {
      await delay(delayMs, undefined, { ref: false });
      // A random delay keeps a thread from always finding the lock taken.
      delayMs = 1 + Math.random() * BATCH_MS;
      if (this.#isClosed || Atomics.compareExchange(this.#shared, IS_LOCKED, 0, 1) !== 0) continue;
      let file: FileHandle | null = null;
      let ticks = 0;
      const timer = setInterval(() => {
        if (++ticks === SLOW_TICKS) Atomics.store(this.#shared, IS_STALLED, 1);
      }, TICK_MS).unref();
      try {
        file = await this.#open();
        await this.#writeBatch(file?.fd ?? STDOUT);
        if (ticks < SLOW_TICKS) Atomics.store(this.#shared, IS_STALLED, 0);
      } catch (error) {
        this.#onFailure(error);
        delayMs = RETRY_MS;
      }
      clearInterval(timer);
      await file?.close().catch((error: unknown) => {
        this.#log.warn('write', { reason: getErrorMessage(error) });
      });
      Atomics.store(this.#shared, IS_LOCKED, 0);
    }
    this.#writing = null;
  }

  async #writeBatch(fd: number): Promise<void> {
    const batch = this.#takeBatch();
    const { bytes } = batch;
    let offset = 0;
    try {
      while (offset < bytes.length && !this.#isClosed) offset += await writeSome(fd, bytes, offset);
    } finally {
      batch.finish(offset);
    }
  }

  /**
   * Empties the queue synchronously if the disk is keeping up. Otherwise a client could hide a command behind a burst,
   * such as a large transaction, whose records all arrive in one turn of the event loop. It needs no lock, because
   * appends to a regular file are atomic unless they fail.
   */
  #writeNow(): void {
    if (this.#isClosed || Atomics.load(this.#shared, IS_STALLED) === 1) return;
    const { path } = this.#settings;
    try {
      const fd = path === null ? STDOUT : openSync(path, FLAGS, MODE);
      let batch: Batch | null = null;
      let offset = 0;
      try {
        if (fstatSync(fd).isFile()) batch = this.#takeBatch();
        if (batch !== null) offset = writeSync(fd, batch.bytes);
      } finally {
        batch?.finish(offset);
        if (path !== null) closeSync(fd);
      }
      // The write was partial, or the output is not a regular file.
      if (offset !== batch?.bytes.length) Atomics.store(this.#shared, IS_STALLED, 1);
    } catch (error) {
      this.#onFailure(error);
    }
  }

  /** Takes all queued lines, followed by a record with the number of dropped ones, if any. */
  #takeBatch(): Batch {
    const head = Atomics.load(this.#shared, ENDS_MID_LINE) === 1 ? '\n' : '';
    const dropped = this.#dropped;
    const tail = dropped === 0 ? '' : `${JSON.stringify({ time: new Date(), dropped })}\n`;
    const lines = this.#lines.splice(0);
    const bytes = Buffer.from(head + lines.join('') + tail, 'latin1');
    this.#dropped = 0;
    const finish = (offset: number): void => {
      if (offset > 0)
        Atomics.store(this.#shared, ENDS_MID_LINE, Number(bytes[offset - 1] !== 0x0a));
      if (offset < bytes.length) this.#dropped += dropped;
      let end = head.length;
      const written = lines.filter(({ length }) => (end += length) <= offset);
      for (const { length } of written) this.#bytes -= length + LINE_OVERHEAD_BYTES;
      this.#lines = [...lines.slice(written.length), ...this.#lines];
      this.#lineCount -= written.length;
      if (!this.#isClosed) this.#count('auditWrittenTotal', written.length);
    };
    return { bytes, finish };
  }

  #onFailure(error: unknown): void {
    Atomics.store(this.#shared, IS_STALLED, 1);
    this.#log.warn('write', { reason: getErrorMessage(error) });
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
