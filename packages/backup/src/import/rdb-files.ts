import { AdminError } from '@undermoon/admin';
import { throwIfAborted } from '@undermoon/admin/internal';
import { DEFAULT_KEY_PREFIXES, getKeyPlacement } from '@undermoon/cluster-meta';
import type { DumpedValue, InternalKey, LeftOut, ResolvedKey } from '@undermoon/migration';
import {
  classifyInternalKey,
  INTERNAL_KEYS_MAX,
  JOURNAL_BYTES_MAX,
  quoteKey,
  readRdbFile,
  type RdbFileItem,
} from '@undermoon/migration/internal';
import { listSlots, SLOT_COUNT, type KeyPlacement, type SlotRanges } from '@undermoon/slots';
import { getErrorMessage, isInstance } from '@undermoon/runtime';

import {
  parseTransactionRecord,
  readDumpFields,
  type TransactionRecord,
} from '../transactions/records.ts';
import type { DatabaseMap } from './import-options.ts';
import { LibraryVersions } from './preflight.ts';
import { isWholeAof, listRdbFiles } from './rdb-directory.ts';

export type RdbKey = Extract<RdbFileItem, { entry: unknown }>;

/** What an import must know about an RDB file before it writes. */
export interface RdbSummary {
  /** The databases that have keys, as clients see them. */
  readonly databases: ReadonlySet<number>;
  /** The encoded size of the values. */
  readonly valueBytes: number;
  /** True if `isPortableValue` of `@undermoon/migration` holds for all keys, so that no dry run is needed. */
  readonly isPortable: boolean;
}

/** An RDB file that is intact. Its `databases` are only the selected ones. */
export interface CheckedFile extends RdbSummary {
  readonly path: string;
  /** True if a restore has written it, so that its portable values need no dry run. */
  readonly isTrusted: boolean;
  /** The slots of each migration that left copies of keys in this file. */
  readonly leftovers: readonly SlotRanges[];
  /** The rules of the cluster that it is from. They matter only for its `leftovers`. */
  readonly placement: KeyPlacement;
  /** The slots that have keys. */
  readonly slots: ReadonlySet<number>;
  /** Its keys that are not client data. They are never imported. */
  readonly internalKeys: readonly InternalKey[];
  /** When it was written, in Unix milliseconds, or NaN. */
  readonly savedAt: number;
  /** Its records of transactions across shards, by key. `null` is a refusal. */
  readonly records: ReadonlyMap<string, TransactionRecord | null>;
  /** The keys of its completed transactions. `includes` is `false` for their earlier values. */
  readonly resolved: readonly ResolvedKey[];
  /** The data outside of keys that it has or implies, and that is not imported. */
  readonly leftOut: readonly LeftOut[];
  /** Checks whether a key is imported, unless it has expired. */
  includes(key: RdbKey): boolean;
}

interface CheckOptions {
  readonly databases?: DatabaseMap | undefined;
  readonly onWarning?: ((message: string) => void) | undefined;
  readonly signal: AbortSignal;
  /** How far the cluster's clock is ahead of this host's. */
  readonly clockOffsetMs: number;
  /** The prefix rules of the cluster that the files are from. Default: unknown. */
  readonly sourcePrefixes?: readonly string[] | undefined;
  readonly targetPlacement: KeyPlacement;
}

const OTHER_WAY = 'If a Redis server can load the file, import from that server instead.';

/**
 * Reads each file, and the RDB files of each directory, to the end.
 * @throws AdminError IMPORT if a file is missing or damaged, or the files do not fit together
 */
export async function checkFiles(
  paths: readonly string[],
  options: CheckOptions,
): Promise<readonly CheckedFile[]> {
  const files: CheckedFile[] = [];
  const libraries = new LibraryVersions();
  for (const given of paths) {
    const found = await listRdbFiles(given).catch((cause: unknown) => {
      throw wrapError(`Cannot read ${given}`, cause);
    });
    for (const path of found) {
      if (files.some((file) => file.path === path))
        throw new AdminError('IMPORT', `${path} is in the list of files twice`);
      files.push(await checkFile(path, libraries, options));
    }
  }
  const assumption =
    options.sourcePrefixes === undefined
      ? '. If its cluster had key prefixes of its own, pass --source-prefixes'
      : '';
  for (const file of files) {
    for (const ranges of file.leftovers) {
      const slots = listSlots(ranges).filter((slot) => file.slots.has(slot));
      if (slots.length === 0) continue;
      const what = `${file.path} has copies of keys from a slot migration`;
      const isOwned = (other: CheckedFile): boolean => {
        const copied = new Set(other.leftovers.flatMap(listSlots));
        return listSlots(ranges).some((slot) => other.slots.has(slot) && !copied.has(slot));
      };
      if (files.length > 1 && !files.some(isOwned)) {
        const message = `${what}, but no other file has the keys of those slots. A file is missing, or the slots moved during the backup. Use another backup`;
        throw new AdminError('IMPORT', message);
      }
      options.onWarning?.(
        `${what}; they are skipped, because another server owned their slots${assumption}`,
      );
    }
  }
  return files;
}

/** Accepts the caller's summary in place of `checkFiles`. */
export function trustFile(path: string, summary: RdbSummary): CheckedFile {
  return {
    ...summary,
    path,
    isTrusted: true,
    leftovers: [],
    placement: getKeyPlacement({}),
    slots: new Set(),
    internalKeys: [],
    savedAt: NaN,
    records: new Map(),
    resolved: [],
    leftOut: [],
    includes: () => true,
  };
}

async function checkFile(
  path: string,
  libraries: LibraryVersions,
  options: CheckOptions,
): Promise<CheckedFile> {
  const { databases: selected, onWarning, signal, clockOffsetMs, sourcePrefixes } = options;
  const placement = getKeyPlacement({ keyPrefixes: sourcePrefixes ?? [] });
  const [databases, slots] = [new Set<number>(), new Set<number>()];
  const leftovers: SlotRanges[] = [];
  const isLeftover = new Uint8Array(SLOT_COUNT);
  const includes = ({ database, slot }: RdbKey): boolean =>
    isLeftover[slot] === 0 && (selected === undefined || database in selected);
  const internal: { slot: number; key: InternalKey }[] = [];
  const incomplete = new Map<string, string>();
  const records = new Map<string, TransactionRecord | null>();
  let [valueBytes, journalBytes, savedAt] = [0, 0, NaN];
  await visitItems({ path, placement }, signal, (item) => {
    if (item.type === 'warning') onWarning?.(`${path}: ${item.message}`);
    if (item.type === 'incomplete') incomplete.set(item.cause, `${path}: ${item.message}`);
    if (item.type === 'leftovers') leftovers.push(item.slots);
    if (item.type === 'saved') savedAt = item.time;
    if (item.type === 'transaction')
      records.set(item.key, parseTransactionRecord(readDumpFields(item.payload)));
    if (item.type === 'function') libraries.addCode(path, item.library);
    if (item.type === 'internal' && !hasExpired(item, clockOffsetMs)) {
      const { database, key, slot } = item;
      const kind = classifyInternalKey(database, key);
      const bytes = kind === 'journal' ? item.entry.dumpBytes : 0;
      const isRead = kind !== 'other' && journalBytes + bytes <= JOURNAL_BYTES_MAX;
      if (isRead) journalBytes += bytes;
      const value = isRead ? copyValue(item) : null;
      if (
        internal.push({ slot, key: { origin: path, database, key, value } }) > INTERNAL_KEYS_MAX
      ) {
        const message = `${path} has over ${INTERNAL_KEYS_MAX} keys with the reserved prefix "undermoon:". Rename or delete them`;
        throw new AdminError('IMPORT', message);
      }
    }
    if (item.type !== 'key') return;
    valueBytes += item.entry.valueEnd - item.entry.valueStart;
    if (hasExpired(item, clockOffsetMs)) return;
    slots.add(item.slot);
    if (includes(item)) databases.add(item.database);
  });
  for (const slot of leftovers.flatMap(listSlots)) isLeftover[slot] = 1;
  if (leftovers.length > 0 && sourcePrefixes === undefined)
    await checkLeftoversAreKnown(path, isLeftover, options);
  const internalKeys = internal.filter(({ slot }) => isLeftover[slot] === 0).map(({ key }) => key);
  if (incomplete.has('aof-base') && (await isWholeAof(path).catch(() => false)))
    incomplete.delete('aof-base');
  const leftOut = Array.from(incomplete.values(), (message) => ({
    database: null,
    key: null,
    command: null,
    message,
  }));
  const contents = {
    databases,
    leftOut,
    leftovers,
    placement,
    slots,
    internalKeys,
    valueBytes,
    savedAt,
    records,
  };
  return { ...contents, path, includes, resolved: [], isPortable: false, isTrusted: false };
}

/**
 * A file names the slots of its leftovers, but not its cluster's prefixes. It is read as if there were none, unless the
 * defaults or those of the target would make other keys leftovers.
 */
async function checkLeftoversAreKnown(
  path: string,
  isLeftover: Uint8Array,
  { signal, targetPlacement }: CheckOptions,
): Promise<void> {
  const likely = [getKeyPlacement({ keyPrefixes: DEFAULT_KEY_PREFIXES }), targetPlacement];
  await visitItems({ path, placement: getKeyPlacement({}) }, signal, (item) => {
    if (item.type !== 'key' || item.database !== 0) return;
    const { key, slot } = item;
    if (likely.every((one) => isLeftover[one.getLatin1Slot(key)] === isLeftover[slot])) return;
    const message = `${path} has copies of keys from a slot migration, and whether ${quoteKey(key)} is one depends on the key prefixes of its cluster. Pass those with --source-prefixes, or "" if it had none`;
    throw new AdminError('IMPORT', message);
  });
}

/** Calls `onItem` for each item of a file, and waits for `afterBatch` after every few hundred kilobytes. */
export async function visitItems(
  { path, placement }: Pick<CheckedFile, 'path' | 'placement'>,
  signal: AbortSignal,
  onItem: (item: RdbFileItem) => void,
  afterBatch?: () => Promise<void>,
): Promise<void> {
  try {
    for await (const items of readRdbFile(path, placement)) {
      throwIfAborted(signal);
      for (const item of items) onItem(item);
      await afterBatch?.();
    }
  } catch (error) {
    if (error instanceof AdminError) throw error;
    const isFileError = isInstance(error, Error) && 'syscall' in error;
    throw wrapError(`Cannot read ${path}`, error, isFileError ? '' : `. ${OTHER_WAY}`);
  }
}

/** Returns a value that outlives its item. */
export function copyValue({ entry }: RdbKey): DumpedValue {
  return { payload: entry.dump(), expiresAt: entry.expiresAt };
}

export function hasExpired({ entry: { expiresAt } }: RdbKey, clockOffsetMs: number): boolean {
  return expiresAt !== -1 && expiresAt <= Date.now() + clockOffsetMs;
}

export function wrapError(what: string, cause: unknown, advice = ''): AdminError {
  const reason = getErrorMessage(cause);
  return new AdminError('IMPORT', `${what}: ${reason}${advice}`, { cause });
}
