import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';

import {
  buildFormatProbe,
  detectDumpFormat,
  readRdbFile,
  type DumpFormat,
  type RdbFileItem,
} from '@undermoon/migration';

import { throwIfAborted } from '../abort.ts';
import { runOperation, toClusterName, type ClusterOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { countEvictedKeys } from '../key-counts.ts';
import { withClient, type ImportClient } from './import-client.ts';
import { resolveEmptyTarget } from './import-data.ts';
import { checkTargetOwners, INCOMPLETE_TARGET, type ImportTarget } from './import-session.ts';
import { formatKey, TargetClients } from './target-clients.ts';
import { fetchKeyPrefixes } from './target-databases.ts';

/** Options of `importRdbFile`. */
export interface RdbImportOptions extends ClusterOptions {
  /** The path of the file. It is read three times, so it cannot be a pipe. */
  readonly path: string;
  /** Called, before anything is written, if the file has or implies data that is not imported. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

/** The result of `importRdbFile`. */
export interface RdbImportReport {
  /** Number of keys written. */
  readonly keys: number;
  /** Number of keys that were skipped because they had expired. */
  readonly expiredKeys: number;
}

type RdbKey = Extract<RdbFileItem, { type: 'key' }>;

/** Limits on the RESTORE commands in flight. */
const BATCH_KEYS_MAX = 1024;
const BATCH_BYTES_MAX = 4 * 1024 * 1024;

const NOTHING_WRITTEN = 'Nothing was written.';
const OTHER_WAY = 'If a Redis server can load the file, import from that server instead.';

/**
 * Loads the keys and function libraries of an RDB file into an empty cluster. Nothing is written unless the file is
 * intact and the cluster accepts each of its values.
 * @throws AdminError IMPORT, also if the cluster evicts keys meanwhile; BROKER or INTERRUPTED
 */
export function importRdbFile(options: RdbImportOptions): Promise<RdbImportReport> {
  return runOperation(options, ['cluster', 'path', 'onWarning'], async (context) => {
    const read = (): AsyncIterable<RdbFileItem> => readItems(options.path, context.signal);
    const target = await resolveEmptyTarget(context, toClusterName(options.cluster));
    const formats = new Map<string, DumpFormat>();
    for (const { address } of target.nodes)
      formats.set(address, await withClient(address, target.access, fetchDumpFormat));
    const databases = await addOutcome(checkFile(read(), options), NOTHING_WRITTEN);
    const prefixes = await fetchKeyPrefixes(target, context.access.proxies, databases);
    const clients = new TargetClients(target, prefixes);
    const load = async (): Promise<RdbImportReport> => {
      const evicted = await countEvictedKeys(target.nodes, target.access);
      const report = await restoreItems(read(), clients, formats, false);
      await checkTargetOwners(target);
      await checkEvictions(target, evicted);
      return report;
    };
    try {
      await addOutcome(restoreItems(read(), clients, formats, true), NOTHING_WRITTEN);
      return await addOutcome(load(), INCOMPLETE_TARGET);
    } finally {
      clients.close();
    }
  });
}

async function fetchDumpFormat(client: ImportClient): Promise<DumpFormat> {
  let sample;
  for (const command of buildFormatProbe(randomUUID())) {
    const reply = await client.call(...command);
    if (reply.type === 'array') sample = reply.items[1];
  }
  if (sample?.type === 'bulk') return detectDumpFormat(sample.value);
  throw new AdminError('IMPORT', `${client.address} sent an unexpected reply to DUMP`);
}

/** Reads the entire file, and returns the databases that have keys. */
async function checkFile(
  items: AsyncIterable<RdbFileItem>,
  { onWarning }: RdbImportOptions,
): Promise<readonly number[]> {
  const databases = new Set<number>();
  for await (const item of items) {
    if (item.type === 'warning') onWarning?.(item.message);
    if (item.type === 'key' && !hasExpired(item)) databases.add(item.database);
  }
  return [...databases];
}

/**
 * @param isDryRun Restores each value with an expiry in the past, so that the server parses it but does not store it.
 */
async function restoreItems(
  items: AsyncIterable<RdbFileItem>,
  clients: TargetClients,
  formats: ReadonlyMap<string, DumpFormat>,
  isDryRun: boolean,
): Promise<RdbImportReport> {
  const counts = { keys: 0, expiredKeys: 0 };
  const batch: (() => Promise<unknown>)[] = [];
  let batchBytes = 0;
  const flush = (): Promise<unknown> => Promise.all(batch.splice(0).map((send) => send()));
  for await (const item of items) {
    if (item.type === 'function' && !isDryRun) {
      for (const client of clients.all)
        await client.call('FUNCTION', 'LOAD', 'REPLACE', item.library);
    }
    if (item.type !== 'key') continue;
    if (hasExpired(item)) {
      counts.expiredKeys += 1;
      continue;
    }
    const { address, client, key } = clients.locate(item.database, item.key);
    const payload = getPayload(item, formats.get(address));
    const expiry = isDryRun ? '1' : `${Math.max(0, item.expiresAt)}`;
    // Without REPLACE, a key that a client has written, or that is in the file twice, is an error.
    batch.push(() =>
      client.call('RESTORE', key, expiry, payload, 'ABSTTL').catch((cause: unknown) => {
        throw wrapError(`Cannot import ${JSON.stringify(formatKey(item.key))}`, cause);
      }),
    );
    counts.keys += 1;
    batchBytes += payload.length;
    if (batch.length < BATCH_KEYS_MAX && batchBytes < BATCH_BYTES_MAX) continue;
    await flush();
    batchBytes = 0;
  }
  await flush();
  return counts;
}

/** A file does not say whether its server was a cache, so any eviction counts as data loss. */
async function checkEvictions(target: ImportTarget, before: number | null): Promise<void> {
  const after = await countEvictedKeys(target.nodes, target.access);
  if (before !== null && after === before) return;
  const problem =
    before === null || after === null
      ? 'did not report whether it evicted keys'
      : `evicted ${after - before} keys because it ran out of memory. Increase maxmemory`;
  throw new AdminError('IMPORT', `cluster ${target.name} ${problem}`);
}

/** Appends to an error what it means for the cluster. */
async function addOutcome<T>(work: Promise<T>, outcome: string): Promise<T> {
  try {
    return await work;
  } catch (cause) {
    if (!(cause instanceof AdminError)) throw cause;
    throw new AdminError(cause.code, `${cause.message.replace(/\.$/, '')}. ${outcome}`, { cause });
  }
}

async function* readItems(path: string, signal: AbortSignal): AsyncGenerator<RdbFileItem> {
  try {
    for await (const item of readRdbFile(path)) {
      throwIfAborted(signal);
      yield item;
    }
  } catch (error) {
    if (error instanceof AdminError) throw error;
    const isFileError = error instanceof Error && 'syscall' in error;
    throw wrapError(`Cannot read ${path}`, error, isFileError ? '' : `. ${OTHER_WAY}`);
  }
}

function hasExpired({ expiresAt }: RdbKey): boolean {
  return expiresAt !== -1 && expiresAt <= Date.now();
}

function getPayload({ toPayload }: RdbKey, format: DumpFormat | undefined): Uint8Array {
  assert(format !== undefined);
  const payload = toPayload(format);
  if (typeof payload === 'string') throw new AdminError('IMPORT', payload);
  return payload;
}

function wrapError(what: string, cause: unknown, advice = ''): AdminError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new AdminError('IMPORT', `${what}: ${reason}${advice}`, { cause });
}
