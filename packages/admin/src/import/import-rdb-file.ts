import { readRdbFile, type RdbFileItem } from '@undermoon/migration';

import { throwIfAborted } from '../abort.ts';
import { runOperation, toClusterName, type ClusterOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { countEvictedKeys } from '../key-counts.ts';
import { resolveEmptyTarget } from './import-data.ts';
import { checkTargetOwners } from './import-session.ts';
import { checkTargets } from './preflight.ts';
import { formatKey, TargetClients } from './target-clients.ts';
import { fetchKeyPrefixes } from './target-databases.ts';

/** Options of `importRdbFile`. */
export interface RdbImportOptions extends ClusterOptions {
  /** The path of the file. It is read twice, so it cannot be a pipe. */
  readonly path: string;
}

/** The result of `importRdbFile`. */
export interface RdbImportReport {
  /** Number of keys written. */
  readonly keys: number;
  /** Number of keys that were skipped because they had expired. */
  readonly expiredKeys: number;
  /** Keys that the cluster has evicted since the import began; `null` if a server did not report it. */
  readonly evictedKeys: number | null;
}

type RdbKey = Extract<RdbFileItem, { type: 'key' }>;

/** Limits on the RESTORE commands in flight. */
const BATCH_KEYS_MAX = 1024;
const BATCH_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Loads the keys and function libraries of an RDB file into an empty cluster. Nothing is written unless the file is
 * intact and the cluster has its databases and RDB types.
 * @throws AdminError IMPORT, BROKER or INTERRUPTED
 */
export function importRdbFile(options: RdbImportOptions): Promise<RdbImportReport> {
  return runOperation(options, ['cluster', 'path'], async (context) => {
    const { signal } = context;
    const target = await resolveEmptyTarget(context, toClusterName(options.cluster));
    const versions = await checkTargets(target);
    const databases = await checkFile(options.path, new Set(versions.values()), signal);
    const prefixes = await fetchKeyPrefixes(target, context.access.proxies, databases);
    const before = await countEvictedKeys(target.nodes, target.access);
    const clients = new TargetClients(target, prefixes);
    const counts = await loadFile(options.path, clients, versions, signal).finally(() =>
      clients.close(),
    );
    await checkTargetOwners(target);
    const after = await countEvictedKeys(target.nodes, target.access);
    return { ...counts, evictedKeys: before === null || after === null ? null : after - before };
  });
}

/** Reads the entire file, and returns the databases that have keys. */
async function checkFile(
  path: string,
  rdbVersions: ReadonlySet<number>,
  signal: AbortSignal,
): Promise<readonly number[]> {
  const databases = new Set<number>();
  for await (const item of readItems(path, signal)) {
    if (item.type !== 'key' || hasExpired(item)) continue;
    databases.add(item.database);
    for (const version of rdbVersions) getPayload(item, version);
  }
  return [...databases];
}

async function loadFile(
  path: string,
  clients: TargetClients,
  rdbVersions: ReadonlyMap<string, number>,
  signal: AbortSignal,
): Promise<Omit<RdbImportReport, 'evictedKeys'>> {
  const counts = { keys: 0, expiredKeys: 0 };
  const batch: (() => Promise<unknown>)[] = [];
  let batchBytes = 0;
  const flush = (): Promise<unknown> => Promise.all(batch.splice(0).map((send) => send()));
  for await (const item of readItems(path, signal)) {
    if (item.type === 'function') {
      for (const client of clients.all)
        await client.call('FUNCTION', 'LOAD', 'REPLACE', item.library);
    } else if (hasExpired(item)) counts.expiredKeys += 1;
    else {
      const { address, client, key } = clients.locate(item.database, item.key);
      const payload = getPayload(item, rdbVersions.get(address) ?? 0);
      const expiry = `${Math.max(0, item.expiresAt)}`;
      batch.push(() =>
        client
          .call('RESTORE', key, expiry, payload, 'REPLACE', 'ABSTTL')
          .catch((cause: unknown) => {
            throw wrapError(`Cannot import ${JSON.stringify(formatKey(item.key))}`, cause);
          }),
      );
      counts.keys += 1;
      batchBytes += payload.length;
    }
    if (batch.length < BATCH_KEYS_MAX && batchBytes < BATCH_BYTES_MAX) continue;
    await flush();
    batchBytes = 0;
  }
  await flush();
  return counts;
}

async function* readItems(path: string, signal: AbortSignal): AsyncGenerator<RdbFileItem> {
  try {
    for await (const item of readRdbFile(path)) {
      throwIfAborted(signal);
      yield item;
    }
  } catch (error) {
    throw error instanceof AdminError ? error : wrapError(`Cannot read ${path}`, error);
  }
}

function hasExpired({ expiresAt }: RdbKey): boolean {
  return expiresAt >= 0 && expiresAt <= Date.now();
}

function getPayload({ toPayload }: RdbKey, rdbVersion: number): Uint8Array {
  const payload = toPayload(rdbVersion);
  if (typeof payload === 'string') throw new AdminError('IMPORT', payload);
  return payload;
}

function wrapError(what: string, cause: unknown): AdminError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new AdminError('IMPORT', `${what}: ${reason}`, { cause });
}
