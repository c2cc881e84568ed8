import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';

import {
  buildFormatProbe,
  detectDumpFormat,
  isJournalKey,
  KeyOwner,
  KeyOwners,
  type DumpFormat,
} from '@undermoon/migration';

import { runOperation } from '../context.ts';
import { AdminError } from '../errors.ts';
import { countEvictedKeys } from '../key-counts.ts';
import { withClient, type ImportClient } from './import-client.ts';
import { resolveWritableTarget } from './import-data.ts';
import {
  checkImportOptions,
  COMMON_IMPORT_OPTIONS,
  type CommonImportOptions,
  type ConflictPolicy,
} from './import-options.ts';
import { checkTargetOwners, type ImportTarget } from './import-session.ts';
import { addDumpedEntries } from './move-journals.ts';
import {
  checkFiles,
  hasExpired,
  readItems,
  wrapError,
  type CheckedFile,
  type RdbKey,
} from './rdb-files.ts';
import { formatKey, TargetClients } from './target-clients.ts';
import { fetchKeyPrefixes } from './target-databases.ts';

/** Options of `importRdbFile`. */
export interface RdbImportOptions extends CommonImportOptions {
  /**
   * One path or several, each of a file or of a directory of `.rdb` files, such as `redis-cli --cluster backup`
   * writes. A file is read three times, so it cannot be a pipe.
   */
  readonly path: string | readonly string[];
  /** Called, before anything is written, if a file has or implies data that is not imported or that clients cannot see. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

/** The result of `importRdbFile`. */
export interface RdbImportReport {
  /** Number of keys written. */
  readonly keys: number;
  /** Number of keys that were skipped because they had expired. */
  readonly expiredKeys: number;
  /** Number of keys that were skipped because the cluster had them, with `onConflict: 'skip'`. */
  readonly skippedKeys: number;
}

/** Limits on the RESTORE commands in flight. */
const BATCH_KEYS_MAX = 1024;
const BATCH_BYTES_MAX = 4 * 1024 * 1024;

const NOTHING_WRITTEN = 'Nothing was written.';
const ONE_BY_ONE = 'To choose a value, import the sources one at a time with --on-conflict.';
const EXISTS_ERROR = /BUSYKEY |ERR Library '.*' already exists/;

/**
 * Loads the keys and function libraries of RDB files into a cluster, including the files of an undermoon cluster of
 * any size. Nothing is written unless all files are intact, no two have the same key, and the cluster accepts each
 * value. No key is ever deleted, so a failed call can be repeated with `onConflict`.
 * @throws AdminError IMPORT, also if the cluster evicts keys meanwhile; INVALID_ARGUMENT, BROKER or INTERRUPTED
 */
export function importRdbFile(options: RdbImportOptions): Promise<RdbImportReport> {
  return runOperation(options, [...COMMON_IMPORT_OPTIONS, 'path', 'onWarning'], async (context) => {
    const { signal, access } = context;
    const { onConflict = 'fail' } = options;
    const paths = checkImportOptions(options, 'path', options.path);
    const target = await resolveWritableTarget(context, options);
    const formats = new Map<string, DumpFormat>();
    for (const { address } of target.nodes)
      formats.set(address, await withClient(address, target.access, fetchDumpFormat));
    const files = await addOutcome(checkFiles(paths, { ...options, signal }), NOTHING_WRITTEN);
    const databases = [...new Set(files.flatMap((file) => [...file.databases]))];
    const prefixes = await fetchKeyPrefixes(target, access.proxies, databases, options.databases);
    const clients = new TargetClients(target, prefixes);
    const restore = async (owners: KeyOwners | null): Promise<RdbImportReport> => {
      const report = await restoreFiles(files, { clients, formats, onConflict, signal, owners });
      await checkTargetOwners(target);
      return report;
    };
    const load = async (): Promise<RdbImportReport> => {
      const evicted = await countEvictedKeys(target.nodes, target.access);
      const report = await restore(null);
      await checkEvictions(target, evicted);
      return report;
    };
    try {
      await addOutcome(restore(new KeyOwners()), NOTHING_WRITTEN);
      const policy = onConflict === 'replace' ? 'replace' : 'skip';
      const advice = `The cluster may be incomplete, so do not switch clients. Repeat the import of the same files with --on-conflict ${policy}.`;
      return await addOutcome(load(), advice);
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

/** The state of one pass over the files. */
interface Load {
  readonly clients: TargetClients;
  readonly formats: ReadonlyMap<string, DumpFormat>;
  readonly onConflict: ConflictPolicy;
  readonly signal: AbortSignal;
  /**
   * Set for the dry run, which finds keys that two sources have. It restores each value under a scratch name with an
   * expiry in the past, so that the server parses it but does not store it.
   */
  readonly owners: KeyOwners | null;
}

async function restoreFiles(files: readonly CheckedFile[], load: Load): Promise<RdbImportReport> {
  const { clients, formats, onConflict, owners } = load;
  const counts = { keys: 0, expiredKeys: 0, skippedKeys: 0 };
  const scratchKey = `undermoon:import:${randomUUID()}`;
  // Without REPLACE, a key that a client has written, or that is in a file twice, is an error.
  const flags = onConflict === 'replace' ? ['ABSTTL', 'REPLACE'] : ['ABSTTL'];
  const batch: (() => Promise<unknown>)[] = [];
  const journals: typeof batch = [];
  let batchBytes = 0;
  const flush = (): Promise<unknown> => Promise.all(batch.splice(0).map((send) => send()));
  /** Rethrows an error, unless it reports something that exists and is to be kept. */
  const skipExisting = (what: string, cause: unknown): void => {
    if (onConflict !== 'skip' || !EXISTS_ERROR.test(String(cause)))
      throw wrapError(`Cannot import ${what}`, cause);
  };
  for (const file of files) {
    const byDatabase: KeyOwner[] = [];
    for await (const item of readItems(file.path, load.signal)) {
      if (item.type === 'function' && owners === null) {
        const args = onConflict === 'skip' ? [item.library] : ['REPLACE', item.library];
        for (const client of clients.all)
          await client
            .call('FUNCTION', 'LOAD', ...args)
            .catch((cause: unknown) => skipExisting(`a function library of ${file.path}`, cause));
      }
      if (item.type !== 'key' || !file.includes(item)) continue;
      if (hasExpired(item)) {
        counts.expiredKeys += 1;
        continue;
      }
      const { address, client, key } = clients.locate(item.database, item.key);
      const name = key.toString('latin1');
      if (owners !== null) {
        const owner = (byDatabase[item.database] ??= new KeyOwner(
          owners,
          `${file.path} (database ${item.database})`,
        ));
        owner.admit(name, 'value');
        if (owner.conflict !== null)
          throw new AdminError('IMPORT', `${owner.conflict}. ${ONE_BY_ONE}`);
      }
      const payload = getPayload(item, formats.get(address));
      const args = owners === null ? [key, `${Math.max(0, item.expiresAt)}`] : [scratchKey, '1'];
      if (owners === null && isJournalKey(name)) {
        journals.push(() => addDumpedEntries(client, name, payload));
        continue;
      }
      batch.push(() =>
        client.call('RESTORE', ...args, payload, ...flags).then(
          () => (counts.keys += 1),
          (cause: unknown) => {
            skipExisting(`${JSON.stringify(formatKey(item.key))} of ${file.path}`, cause);
            counts.skippedKeys += 1;
          },
        ),
      );
      batchBytes += payload.length;
      if (batch.length < BATCH_KEYS_MAX && batchBytes < BATCH_BYTES_MAX) continue;
      await flush();
      batchBytes = 0;
    }
  }
  await flush();
  await Promise.all(journals.map((send) => send()));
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

function getPayload({ toPayload }: RdbKey, format: DumpFormat | undefined): Uint8Array {
  assert(format !== undefined);
  const payload = toPayload(format);
  if (typeof payload === 'string') throw new AdminError('IMPORT', payload);
  return payload;
}
