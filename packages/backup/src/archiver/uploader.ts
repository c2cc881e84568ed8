import type { Buffer } from 'node:buffer';

import { getErrorMessage, sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import type { Archive } from '../archive/archive.ts';
import { Sequence } from './sequence.ts';

const RETRY_MS = 1000;
const BUFFERED_BYTES_MAX = 256 * 1024 * 1024;

/** Writes the objects that must not be skipped, and accounts for the log that waits in memory. */
export class Uploader {
  readonly archive: Archive;
  readonly sequence: Sequence = new Sequence();
  /** Log that has been received but not stored. */
  bufferedBytes = 0;
  readonly #errors = new Map<string, string>();
  readonly #shouldRetry: boolean;

  constructor(archive: Archive, shouldRetry: boolean) {
    this.#shouldRetry = shouldRetry;
    this.archive = archive;
  }

  get isFull(): boolean {
    return this.bufferedBytes >= BUFFERED_BYTES_MAX;
  }

  /** Why an object is being retried, or `null`. */
  get error(): string | null {
    return this.#errors.values().next().value ?? null;
  }

  write(...[name, contents]: Parameters<Archive['write']>): Promise<void> {
    return this.retry(name, () => this.archive.write(name, contents));
  }

  /** For the parts of a snapshot, which is cheaper to start again than to hold. */
  writeOnce(name: string, bytes: Buffer): Promise<void> {
    return this.#shouldRetry ? this.archive.write(name, bytes) : this.write(name, bytes);
  }

  /** Repeats a request for an object until it succeeds. Rejects if the archive's signal aborts, or without `shouldRetry`. */
  async retry<T>(name: string, request: () => Promise<T>): Promise<T> {
    const { signal } = this.archive;
    for (;;) {
      signal?.throwIfAborted();
      try {
        const result = await request();
        this.#errors.delete(name);
        return result;
      } catch (error) {
        this.#errors.set(name, getErrorMessage(error));
        if (!this.#shouldRetry) throw error;
        await sleep(systemClock, RETRY_MS, signal);
      }
    }
  }
}
