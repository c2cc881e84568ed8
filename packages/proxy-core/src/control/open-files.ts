import { readFileSync } from 'node:fs';
import { fitOpenFiles, parseOpenFilesMax } from './open-files-limit.ts';
import type { ProxyOptions } from '../options/options.ts';

/** Returns the open file limit of this process, or `Infinity` if it cannot be read. */
export function readOpenFileLimit(): number {
  try {
    return parseOpenFilesMax(readFileSync('/proc/self/limits', 'latin1'));
  } catch (error) {
    if (error instanceof Error && 'code' in error) return Number.POSITIVE_INFINITY;
    throw error;
  }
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
