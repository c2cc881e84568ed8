import { classifyInternalKey, isInternalKey } from './cluster-keys.ts';
import { quoteKey } from './error-replies.ts';
import { KeyTable } from './key-table.ts';
import { INTERNAL_KEYS_MAX } from './move-resolver.ts';

/**
 * What a write does to a key: `value` replaces it with the source's value, `delete` deletes it, `change` modifies it,
 * and `mention` names it among other keys, which does not prove that the source has it.
 */
export type KeyWrite = 'value' | 'delete' | 'change' | 'mention';

/** The decision about a write. `recopy`: do not send it, and read the key from the source instead. */
export type KeyDecision = 'write' | 'skip' | 'recopy' | 'conflict';

/** Who the key on the destination belongs to. `stale`: this owner wrote it before its last restart. */
type KeyState = 'absent' | 'own' | 'stale' | 'foreign' | 'replaceable' | 'kept';

/** A change is replayed only on a value that came from the same stream, and an owner deletes only its own keys. */
const DECISIONS: Record<KeyState, Record<KeyWrite, KeyDecision>> = {
  absent: { value: 'write', delete: 'skip', change: 'write', mention: 'recopy' },
  own: { value: 'write', delete: 'write', change: 'write', mention: 'write' },
  stale: { value: 'write', delete: 'write', change: 'recopy', mention: 'recopy' },
  foreign: { value: 'conflict', delete: 'skip', change: 'recopy', mention: 'recopy' },
  replaceable: { value: 'write', delete: 'skip', change: 'recopy', mention: 'recopy' },
  kept: { value: 'skip', delete: 'skip', change: 'skip', mention: 'skip' },
};

// Values in the table. Higher ones are claims; a negated claim marks an existing key that its owner has skipped.
const REPLACEABLE = 1;
const KEPT = 2;

/**
 * Records which source wrote each key, so that several sources can be written to servers that already have data. It
 * takes about 32 bytes of memory per key. Keys are latin1 strings.
 */
export class KeyOwners {
  /** Number of keys of the sources that were not written because the destination already had them. */
  skippedCount = 0;
  /** The owner of each claim. An owner gets a new claim at each restart. @internal */
  readonly claims: (KeyOwner | null)[] = Array.from({ length: KEPT + 1 }, () => null);

  /** By destination database. */
  readonly #tables: KeyTable[] = [];

  /** Registers a key that the destination already has, and whether a source's value may replace it. Call it first. */
  addExisting(database: number, key: string, isReplaceable: boolean): void {
    this.getTable(database).update(key, () => (isReplaceable ? REPLACEABLE : KEPT));
  }

  /** @internal */
  getTable(database: number): KeyTable {
    return (this.#tables[database] ??= new KeyTable());
  }
}

/** One writer to the keys of a `KeyOwners`. Use a separate one for each transfer. */
export class KeyOwner {
  /** The error message for a key that another source has too, or for too many internal keys. Otherwise `null`. */
  conflict: string | null = null;
  /** The source, for messages. */
  readonly name: string;
  /**
   * The source's internal keys, which are never admitted: those that it has, other than bookkeeping, and the journals
   * that it has used. The caller resolves them with a `MoveResolver`.
   */
  readonly internalKeys: Set<string> = new Set();
  readonly #database: number;
  readonly #table: KeyTable;
  readonly #owners: KeyOwners;
  /** Keys whose last write was a deletion. They stay claimed until the destination has executed it. */
  readonly #deleted = new Set<string>();
  #claim: number;

  /** @param databases The source server's database, and the destination's as in `KeyOwners.addExisting`. */
  constructor(
    owners: KeyOwners,
    name: string,
    databases: { readonly from: number; readonly to: number },
  ) {
    this.#database = databases.from;
    this.#table = owners.getTable(databases.to);
    this.#owners = owners;
    this.name = name;
    this.#claim = owners.claims.push(this) - 1;
  }

  /** Decides about a write to a key of the source, and claims the key if the caller is to send it. */
  admit(key: string, write: KeyWrite): KeyDecision {
    if (isInternalKey(key)) return this.#trackInternalKey(key, write);
    const owners = this.#owners;
    const previous = this.#table.update(key, (value) => {
      if (value === KEPT && write === 'value') return -this.#claim;
      const isWritten = DECISIONS[this.#getState(value)][write] === 'write';
      return isWritten && write !== 'delete' ? this.#claim : value;
    });
    const decision = DECISIONS[this.#getState(previous)][write];
    if (previous === KEPT && write === 'value') owners.skippedCount += 1;
    if (decision === 'write' && write === 'delete') this.#deleted.add(key);
    else if (decision === 'write') this.#deleted.delete(key);
    if (decision === 'conflict') {
      const other = owners.claims[Math.abs(previous)]?.name;
      this.conflict ??= `Cannot copy ${quoteKey(key)}: both ${other} and ${this.name} have this key`;
    }
    return decision;
  }

  /** Makes all keys of this owner stale. @internal */
  restart(): void {
    this.#claim = this.#owners.claims.push(this) - 1;
    this.#deleted.clear();
    this.internalKeys.clear();
  }

  /** Checks whether the key was written before the last restart, and not since. @internal */
  isStale(key: string): boolean {
    return this.#getState(this.#table.update(key, (value) => value)) === 'stale';
  }

  /** Gives up the deleted keys. Call it when no write is in flight. `hasFailed` identifies failed deletions. @internal */
  releaseDeleted(hasFailed: (key: string) => boolean): void {
    for (const key of this.#deleted) if (!hasFailed(key)) this.#table.update(key, () => 0);
    if (this.#deleted.size > 0) this.#deleted.clear();
  }

  #trackInternalKey(name: string, write: KeyWrite): KeyDecision {
    const kind = classifyInternalKey(this.#database, name);
    if (kind === 'bookkeeping') return 'skip';
    if (write === 'delete') this.internalKeys.delete(name);
    // Only a read shows whether the key still exists.
    else if (write !== 'value' && kind !== 'journal') return 'recopy';
    else if (this.internalKeys.size < INTERNAL_KEYS_MAX) this.internalKeys.add(name);
    else
      this.conflict ??= `${this.name} has over ${INTERNAL_KEYS_MAX} keys with the reserved prefix "undermoon:". Rename or delete them`;
    return 'skip';
  }

  #getState(value: number): KeyState {
    if (value === 0) return 'absent';
    if (value === REPLACEABLE) return 'replaceable';
    if (value === KEPT) return 'kept';
    if (this.#owners.claims[Math.abs(value)] !== this) return 'foreign';
    if (value < 0) return 'kept';
    return value === this.#claim ? 'own' : 'stale';
  }
}
