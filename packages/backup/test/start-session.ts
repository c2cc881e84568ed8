import { ImportSession } from '../src/import/import-session.ts';
import type { ImportTarget } from '../src/import/import-target.ts';
import type { ImportSource } from '../src/import/import-source.ts';
import { retryWhileStalled } from '../src/import/source-server.ts';

/** Starts the transfers of an import, without its checks and its lease. */
export async function startSession(
  source: ImportSource,
  target: ImportTarget,
): Promise<ImportSession> {
  return new ImportSession(source, await retryWhileStalled(() => source.servers()), target);
}
