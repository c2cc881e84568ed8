import { readFileSync } from 'node:fs';
import { fitOpenFiles, parseOpenFilesMax } from './open-files-limit.ts';
import type { ProxyOptions } from '../options/options.ts';

/** How many files this process may open; Infinity if no system file tells. */
export function openFilesMax(): number {
  try {
    return parseOpenFilesMax(readFileSync('/proc/self/limits', 'latin1'));
  } catch (error) {
    if (error instanceof Error && 'code' in error) return Number.POSITIVE_INFINITY;
    throw error;
  }
}

/**
 * Lowers the limit of clients to the number of files that the process may open, and logs a warning if that is too
 * few.
 */
export function withRoomForClients(options: ProxyOptions): ProxyOptions {
  const filesMax = openFilesMax();
  const fitting = fitOpenFiles(options, filesMax);
  const wanted = { clientsMax: options.clientsMax, dedicated: options.dedicatedConnectionsMax };
  if (
    fitting.clientsMax < wanted.clientsMax ||
    fitting.dedicatedConnectionsMax < wanted.dedicated
  ) {
    const { clientsMax, dedicatedConnectionsMax } = fitting;
    options.logger.warn(
      { openFilesMax: filesMax, clientsMax, dedicatedConnectionsMax, wanted },
      'fewer clients than wanted: the process may not open more files',
    );
  }
  return { ...options, ...fitting };
}
