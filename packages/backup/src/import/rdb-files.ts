import { AdminError } from '@undermoon/admin';
import { throwIfAborted } from '@undermoon/admin/internal';
import { getKeyPlacement } from '@undermoon/cluster-meta';
import type { DumpedValue, InternalKey, LeftOut, ResolvedKey } from '@undermoon/migration';
import {
  classifyInternalKey,
  INTERNAL_KEYS_MAX,
  JOURNAL_BYTES_MAX,
  quoteKey,
} from '@undermoon/migration/internal';
import { listSlots, SLOT_COUNT, type KeyPlacement, type SlotRanges } from '@undermoon/slots';
import { findHashTag } from '@undermoon/slots/internal';
import { getErrorMessage, isInstance } from '@undermoon/runtime';

import {
  parseTransactionRecord,
  readDumpFields,
  type TransactionRecord,
} from '../transactions/records.ts';
import type { FileKey } from './file-key.ts';
import type { DatabaseMap } from './import-options.ts';
import { estimateEntry, type Encodings } from './key-memory.ts';
import { LibraryVersions } from './preflight.ts';
import { readContents, type RdbVisitor } from './rdb-contents.ts';
import { isWholeAof, listRdbFiles } from './rdb-directory.ts';
import { SMALL_VALUE_BYTES } from './target-memory.ts';
import { isAlwaysAccepted } from './write-encoder.ts';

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
  /**
   * The memory of its keys by their slot in the target, if they are all small strings that are imported as they are. It then
   * needs no dry run, unless another source can have the same keys.
   */
  readonly stringMemory: Float64Array | null;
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
  includes(key: FileKey): boolean;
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

/** The memory of a string depends on no setting. */
const NO_ENCODINGS: Encodings = new Map();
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
  if (files.some(({ leftovers }) => leftovers.length > 0)) await checkLeftovers(files, options);
  return files;
}

/** Checks that the keys that a migration has left copies of are in another file. */
async function checkLeftovers(files: readonly CheckedFile[], options: CheckOptions): Promise<void> {
  const placement = getSourcePlacement(options);
  const now = Date.now() + options.clockOffsetMs;
  const used: { file: CheckedFile; slots: Set<number> }[] = [];
  for (const file of files) {
    const slots = new Set<number>();
    const onKey = (key: FileKey): void => {
      if (file.leftovers.length > 0 && options.sourcePrefixes === undefined)
        checkSlotIsKnown(file.path, key);
      if (!hasExpired(key, now)) slots.add(key.getSlot(placement));
    };
    await visitFile(file.path, options.signal, { onKey });
    used.push({ file, slots });
  }
  for (const { file, slots } of used) {
    for (const ranges of file.leftovers) {
      if (!listSlots(ranges).some((slot) => slots.has(slot))) continue;
      const what = `${file.path} has copies of keys from a slot migration`;
      const isOwned = (other: (typeof used)[number]): boolean => {
        const copied = new Set(other.file.leftovers.flatMap(listSlots));
        return listSlots(ranges).some((slot) => other.slots.has(slot) && !copied.has(slot));
      };
      if (files.length > 1 && !used.some(isOwned)) {
        const message = `${what}, but no other file has the keys of those slots. A file is missing, or the slots moved during the backup. Use another backup`;
        throw new AdminError('IMPORT', message);
      }
      options.onWarning?.(`${what}; they are skipped, because another server owned their slots`);
    }
  }
}

/**
 * A file names the slots of its leftovers, but not its cluster's prefixes. Those can put any key of database 0 that has no
 * hash tag into any slot, so a guess could skip the only copy of a key, or import an outdated one.
 */
function checkSlotIsKnown(path: string, key: FileKey): void {
  const { keyBytes, keyStart, keyEnd } = key.entry;
  if (key.database !== 0 || findHashTag(keyBytes, keyStart, keyEnd) >= 0) return;
  const message = `${path} was saved during a slot migration, and whether keys such as ${quoteKey(key.key)} are only copies depends on the key prefixes of its cluster. Pass those with --source-prefixes, or "" if it had none`;
  throw new AdminError('IMPORT', message);
}

function getSourcePlacement({ sourcePrefixes = [] }: CheckOptions): KeyPlacement {
  return getKeyPlacement({ keyPrefixes: sourcePrefixes });
}

/** Accepts the caller's summary in place of `checkFiles`. */
export function trustFile(path: string, summary: RdbSummary): CheckedFile {
  return {
    ...summary,
    path,
    isTrusted: true,
    leftovers: [],
    stringMemory: null,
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
  const { databases: selected, onWarning, signal, clockOffsetMs, targetPlacement } = options;
  const placement = getSourcePlacement(options);
  const databases = new Set<number>();
  const leftovers: SlotRanges[] = [];
  const isLeftover = new Uint8Array(SLOT_COUNT);
  const isSelected = (database: number): boolean => selected === undefined || database in selected;
  const includes = (key: FileKey): boolean =>
    isSelected(key.database) &&
    (leftovers.length === 0 || isLeftover[key.getSlot(placement)] === 0);
  const internal = new InternalKeys(path, placement);
  const incomplete = new Map<string, string>();
  const records = new Map<string, TransactionRecord | null>();
  const memory = new Float64Array(SLOT_COUNT);
  let [valueBytes, savedAt, lastDatabase] = [0, NaN, -1];
  const now = Date.now() + clockOffsetMs;
  let hasOnlyStrings = true;
  await visitFile(path, signal, {
    onWarning: (message) => onWarning?.(`${path}: ${message}`),
    onIncomplete: (cause, message) => incomplete.set(cause, `${path}: ${message}`),
    onLeftovers: (slots) => leftovers.push(slots),
    onSaved: (time) => (savedAt = time),
    onTransaction: (key, payload) =>
      records.set(key, parseTransactionRecord(readDumpFields(payload))),
    onLibrary: (code) => libraries.addCode(path, code),
    onInternalKey: (item) => {
      if (!hasExpired(item, now)) internal.add(item);
    },
    onKey: (item) => {
      const { entry, database } = item;
      const bytes = entry.valueEnd - entry.valueStart;
      valueBytes += bytes;
      if (hasExpired(item, now) || !isSelected(database)) return;
      if (database !== lastDatabase) databases.add((lastDatabase = database));
      hasOnlyStrings &&= item.keyLength + bytes <= SMALL_VALUE_BYTES && isAlwaysAccepted(entry);
      if (!hasOnlyStrings) return;
      const slot = item.getSlot(targetPlacement);
      memory[slot] = (memory[slot] ?? 0) + estimateEntry(entry, NO_ENCODINGS);
    },
  });
  for (const slot of leftovers.flatMap(listSlots)) isLeftover[slot] = 1;
  const isAsItIs = leftovers.length + internal.found.length + records.size === 0;
  const internalKeys = internal.found
    .filter(({ slot }) => isLeftover[slot] === 0)
    .map(({ key }) => key);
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
    stringMemory: hasOnlyStrings && isAsItIs ? memory : null,
    internalKeys,
    valueBytes,
    savedAt,
    records,
  };
  return { ...contents, path, includes, resolved: [], isPortable: false, isTrusted: false };
}

/** Collects the keys of a file that are not client data, with the values that resolving its moves needs. */
class InternalKeys {
  readonly found: { slot: number; key: InternalKey }[] = [];
  readonly #path: string;
  readonly #placement: KeyPlacement;
  #journalBytes = 0;

  constructor(path: string, placement: KeyPlacement) {
    this.#path = path;
    this.#placement = placement;
  }

  add(item: FileKey): void {
    const { database, key } = item;
    const kind = classifyInternalKey(database, key);
    const bytes = kind === 'journal' ? item.entry.dumpBytes : 0;
    const isRead = kind !== 'other' && this.#journalBytes + bytes <= JOURNAL_BYTES_MAX;
    if (isRead) this.#journalBytes += bytes;
    const value = isRead ? copyValue(item) : null;
    const slot = item.getSlot(this.#placement);
    this.found.push({ slot, key: { origin: this.#path, database, key, value } });
    if (this.found.length <= INTERNAL_KEYS_MAX) return;
    const message = `${this.#path} has over ${INTERNAL_KEYS_MAX} keys with the reserved prefix "undermoon:". Rename or delete them`;
    throw new AdminError('IMPORT', message);
  }
}

/** Reads a file with `readContents`, unless it is interrupted. */
export async function visitFile(
  path: string,
  signal: AbortSignal,
  visitor: RdbVisitor,
): Promise<void> {
  const afterBatch = async (): Promise<void> => {
    throwIfAborted(signal);
    await visitor.afterBatch?.();
  };
  try {
    await readContents(path, { ...visitor, afterBatch });
  } catch (error) {
    if (error instanceof AdminError) throw error;
    const isFileError = isInstance(error, Error) && 'syscall' in error;
    throw wrapError(`Cannot read ${path}`, error, isFileError ? '' : `. ${OTHER_WAY}`);
  }
}

/** Returns a value that outlives its item. */
export function copyValue({ entry }: FileKey): DumpedValue {
  return { payload: entry.dump(), expiresAt: entry.expiresAt };
}

/** @param now The cluster's time. Reading the clock for each key would take longer than parsing it. */
export function hasExpired({ entry: { expiresAt } }: FileKey, now: number): boolean {
  return expiresAt !== -1 && expiresAt <= now;
}

export function wrapError(what: string, cause: unknown, advice = ''): AdminError {
  const reason = getErrorMessage(cause);
  return new AdminError('IMPORT', `${what}: ${reason}${advice}`, { cause });
}
