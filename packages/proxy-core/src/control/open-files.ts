import { Buffer } from 'node:buffer';
import { closeSync, openSync, readSync } from 'node:fs';
import { devNull } from 'node:os';
import process from 'node:process';
import { isInstance } from '@undermoon/runtime';
import { fitOpenFiles, parseOpenFilesMax } from './open-files-limit.ts';
import type { ProxyOptions } from '../options/options.ts';

const LIMITS_BYTES_MAX = 4096;
const RECOVERY_FILES = 16;

/** `/proc/self/limits`. It stays open, because the limit is needed most when no file can be opened. */
let limitsFile: number | undefined;
let wasOutOfFiles = false;

/** Returns the open file limit of this process, or `Infinity` if it cannot be read. */
export function readOpenFileLimit(): number {
  try {
    limitsFile ??= openSync('/proc/self/limits', 'r');
    const bytes = Buffer.allocUnsafe(LIMITS_BYTES_MAX);
    const length = readSync(limitsFile, bytes, 0, bytes.length, 0);
    return parseOpenFilesMax(bytes.toString('latin1', 0, length));
  } catch (error) {
    if (isInstance(error, Error) && 'code' in error) return Number.POSITIVE_INFINITY;
    throw error;
  }
}

/**
 * Checks whether the file descriptors have run out, and only a few have been freed since. libuv closes new connections
 * without reporting an error if there is none.
 */
export function isOutOfFiles(): boolean {
  const opened: number[] = [];
  try {
    const count = wasOutOfFiles ? RECOVERY_FILES : 1;
    while (opened.length < count) opened.push(openSync(devNull, 'r'));
    wasOutOfFiles = false;
  } catch (error) {
    wasOutOfFiles = isFileLimitError(error);
  }
  for (const file of opened) closeSync(file);
  return wasOutOfFiles;
}

/** Returns the resident memory of this process, or 0 if that needs a file descriptor and none is left. */
export function readResidentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch (error) {
    if (isFileLimitError(error)) return 0;
    throw error;
  }
}

function isFileLimitError(error: unknown): boolean {
  const code = isInstance(error, Error) && 'code' in error ? error.code : null;
  return code === 'EMFILE' || code === 'ENFILE';
}

/** Lowers the connection limits to fit the open file limit, and logs a warning if fewer clients fit. */
export function applyOpenFileLimit(options: ProxyOptions): ProxyOptions {
  const filesMax = readOpenFileLimit();
  const fitting = fitOpenFiles(options, filesMax);
  if (fitting.clientsMax < options.clientsMax) {
    options.logger.warn(
      { openFilesMax: filesMax, clientsMax: fitting.clientsMax, requested: options.clientsMax },
      'connection limits lowered to fit the open file limit; raise ulimit -n',
    );
  }
  return { ...options, ...fitting };
}
