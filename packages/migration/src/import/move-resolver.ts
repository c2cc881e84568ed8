// A proxy moves data between slots through a temporary key, and lists the move in a journal (see `move-journal.ts` of
// proxy-core). The target's proxies must never get such entries from a source: they would execute them on any key. So
// moves are rolled back here, on values that came from the source, and the results are imported like its other keys.
import type { Buffer } from 'node:buffer';
import { buildDump, readDumpElements } from '@undermoon/replication-stream';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import type { KeyPlacement } from '@undermoon/slots';
import { isDeepEqual } from '@undermoon/runtime/node';
import { classifyInternalKey, isInternalKey, type ClientKey } from './cluster-keys.ts';
import { quoteKey } from '../protocol/error-replies.ts';
import { createLeftOut, type LeftOut } from './left-out.ts';

/** The number of internal keys in one source, other than bookkeeping, above which its import fails. */
export const INTERNAL_KEYS_MAX = 100_000;

/** The total size of the journals that are read from one file, or from the running sources. Further ones are left out. */
export const JOURNAL_BYTES_MAX: number = 8 * 1024 * 1024;

/** A value in the form of a DUMP payload. */
export interface DumpedValue {
  readonly payload: Buffer;
  /** Unix milliseconds, or -1 if it does not expire. */
  readonly expiresAt: number;
}

/** A key of a source that is neither client data nor bookkeeping. */
export interface InternalKey {
  /** Identifies the file or server that has it. */
  readonly origin: string;
  /** Its database and latin1 name on the server. */
  readonly database: number;
  readonly key: string;
  /** Needed only for journals and temporary keys. `null` if it was not read. */
  readonly value: DumpedValue | null;
}

/** A key as it is once the moves are resolved. */
export interface ResolvedKey extends ClientKey, DumpedValue {
  /** The file or server that its data came from. */
  readonly origin: string;
}

/** The result of `MoveResolver.finish`. */
export interface Resolution {
  /** The keys that `hold` took, and those that only a move has data for. */
  readonly keys: readonly ResolvedKey[];
  /** One message for each move that was resolved. */
  readonly warnings: readonly string[];
  readonly leftOut: readonly LeftOut[];
}

interface JournalEntry {
  readonly kind: (typeof KINDS)[number];
  readonly source: ClientKey;
  readonly destination: ClientKey;
  readonly temporary: string;
  /** For an element, the end of the list that it came from. */
  readonly detail: string;
}

interface Move extends JournalEntry {
  readonly origin: string;
  readonly value: DumpedValue;
}

interface HeldKey extends ResolvedKey {
  /** Replaces `payload` once a move has added to the value. */
  merged?: { readonly kind: 'list' | 'set'; readonly elements: Buffer[] };
}

const KINDS = ['element', 'member', 'value', 'copy'] as const;
const ENTRY_FIELDS = 5;
const RESERVED = 'names that start with "undermoon:" are reserved';
const UNLISTED = 'it holds the data of an unfinished move between shards, which cannot be traced';

/**
 * Rolls back the unfinished moves of a source as a proxy would. Pass each of the source's keys to `hold`, or at least
 * its `neededKeys`, and then call `finish` once.
 */
export class MoveResolver {
  readonly #isSelected: (key: ClientKey) => boolean;
  readonly #moves: Move[] = [];
  readonly #leftOut: LeftOut[] = [];
  /** The origins of the moves from each needed key. There are none for a key that is only a destination. */
  readonly #needed = new Map<string, { key: ClientKey; origins: Set<string> }>();
  readonly #existing = new Set<string>();
  readonly #held = new Map<string, HeldKey>();

  /**
   * @param placement The rules of the source.
   * @param isSelected Returns `false` for keys that are not imported. Moves from those are ignored.
   */
  constructor(
    internalKeys: readonly InternalKey[],
    placement: KeyPlacement,
    isSelected: (key: ClientKey) => boolean,
  ) {
    this.#isSelected = isSelected;
    const entries = new Map<string, JournalEntry>();
    for (const internal of internalKeys) {
      if (classifyInternalKey(internal.database, internal.key) !== 'journal') continue;
      const parsed = parseJournal(internal.value, placement);
      for (const entry of parsed) if (entry !== null) entries.set(entry.temporary, entry);
      if (parsed.includes(null)) this.#addReserved(internal);
    }
    for (const internal of internalKeys) {
      const { origin, database, key, value } = internal;
      const kind = classifyInternalKey(database, key);
      if (kind === 'other') this.#addReserved(internal);
      if (kind !== 'moving') continue;
      const entry = entries.get(key);
      if (entry !== undefined && (entry.kind === 'copy' || !isSelected(entry.source))) continue;
      if (entry === undefined || value === null) {
        this.#leftOut.push(createLeftOut(internal, UNLISTED));
        continue;
      }
      this.#moves.push({ ...entry, origin, value });
      this.#need(entry.source).add(origin);
      this.#need(entry.destination);
    }
  }

  /** The keys whose value or existence decides about a move. */
  get neededKeys(): readonly ClientKey[] {
    return Array.from(this.#needed.values(), ({ key }) => key);
  }

  /**
   * Notes that the source has a key.
   * @returns `true` if a move may change it. `finish` then returns it, so the caller must not write it now.
   */
  hold(origin: string, key: ClientKey, read: () => DumpedValue): boolean {
    if (this.#needed.size === 0) return false;
    const id = formatId(key);
    const needed = this.#needed.get(id);
    if (needed === undefined) return false;
    this.#existing.add(id);
    if (!needed.origins.has(origin) || this.#held.has(id)) return false;
    this.#held.set(id, { ...needed.key, ...read(), origin });
    return true;
  }

  /** Returns the data of each move to its source key. If that has a newer value, the move is completed instead. */
  finish(): Resolution {
    const warnings: string[] = [];
    for (const move of this.#moves) {
      const { source, destination, temporary } = move;
      const what = `an unfinished move from ${quoteKey(source.key)} to ${quoteKey(destination.key)}`;
      if (this.#create(source, move) || this.#merge(move))
        warnings.push(`rolled back ${what}; its data may be in both keys`);
      else if (this.#isSelected(destination) && this.#create(destination, move))
        warnings.push(`completed ${what}`);
      else {
        const reason = `it holds the data of ${what}, and neither key can take it`;
        this.#leftOut.push(createLeftOut({ database: 0, key: temporary }, reason));
      }
    }
    const keys = Array.from(this.#held.values(), ({ merged, ...key }) =>
      merged === undefined ? key : { ...key, payload: buildMerged(merged) },
    );
    return { keys, warnings, leftOut: this.#leftOut };
  }

  #addReserved(internal: InternalKey): void {
    if (this.#isSelected(internal)) this.#leftOut.push(createLeftOut(internal, RESERVED));
  }

  #need(key: ClientKey): Set<string> {
    const needed = this.#needed.get(formatId(key)) ?? { key, origins: new Set<string>() };
    this.#needed.set(formatId(key), needed);
    return needed.origins;
  }

  #create(key: ClientKey, { origin, value }: Move): boolean {
    const id = formatId(key);
    if (this.#existing.has(id)) return false;
    this.#existing.add(id);
    this.#held.set(id, { ...key, ...value, origin });
    return true;
  }

  #merge({ kind, source, origin, value, detail }: Move): boolean {
    const held = this.#held.get(formatId(source));
    if (kind === 'value' || held?.origin !== origin) return false;
    const type = kind === 'element' ? 'list' : 'set';
    const [own, moved] = [
      held.merged ?? readDumpElements(held.payload),
      readDumpElements(value.payload),
    ];
    if (own?.kind !== type || moved?.kind !== type) return false;
    const isAppended = type === 'set' || detail.toUpperCase() === 'RIGHT';
    for (const element of moved.elements) {
      if (isAppended) own.elements.push(element);
      else own.elements.unshift(element);
    }
    held.merged = { kind: type, elements: own.elements };
    return true;
  }
}

/** Checks two DUMP payloads for different elements. It is `true` unless the first is that of a list or a set. */
export function hasSameElements(expected: Buffer, actual: Buffer): boolean {
  const [first, second] = [readDumpElements(expected), readDumpElements(actual)];
  if (first === null || first.kind === 'hash') return true;
  if (first.kind !== second?.kind) return false;
  if (first.kind === 'set')
    for (const { elements } of [first, second]) elements.sort((a, b) => a.compare(b));
  return isDeepEqual(first.elements, second.elements);
}

function formatId({ database, key }: ClientKey): string {
  return `${database}:${key}`;
}

function buildMerged({ kind, elements }: NonNullable<HeldKey['merged']>): Buffer {
  if (kind === 'list') return buildDump(kind, elements);
  const members = new Map(elements.map((member) => [member.toString('latin1'), member]));
  return buildDump(kind, [...members.values()]);
}

/** Has a `null` for everything that no proxy would have written. */
function parseJournal(value: DumpedValue | null, placement: KeyPlacement): (JournalEntry | null)[] {
  const hash = value && readDumpElements(value.payload);
  if (hash?.kind !== 'hash') return [null];
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  return hash.elements
    .filter((_, i) => i % 2 === 0)
    .map((field) => parseEntry(field, scanner, placement));
}

function parseEntry(
  field: Buffer,
  scanner: RequestScanner,
  placement: KeyPlacement,
): JournalEntry | null {
  if (scanner.scan(field, 0, field.length) !== field.length || scanner.argc !== ENTRY_FIELDS)
    return null;
  const [name, from = '', to = '', temporary = '', detail = ''] = Array.from(
    { length: ENTRY_FIELDS },
    (_, i) => field.toString('latin1', scanner.argStart[i], scanner.argEnd[i]),
  );
  const kind = KINDS.find((one) => one === name);
  if (kind === undefined || isInternalKey(from) || isInternalKey(to)) return null;
  if (classifyInternalKey(0, temporary) !== 'moving') return null;
  if (placement.getLatin1Slot(temporary) !== placement.getLatin1Slot(from)) return null;
  return {
    kind,
    // Only database 0 has more than one slot.
    source: { database: 0, key: from },
    destination: { database: 0, key: to },
    temporary,
    detail,
  };
}
