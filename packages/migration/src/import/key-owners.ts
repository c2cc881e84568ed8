import type { Buffer } from 'node:buffer';
import { classifyInternalKey, isInternalKey } from './cluster-keys.ts';
import { quoteKey } from '../protocol/error-replies.ts';
import { FingerprintWriter } from './fingerprints.ts';
import { KeyTable } from './key-table.ts';
import { INTERNAL_KEYS_MAX } from './move-resolver.ts';

/**
 * What a write does to a key: `value` replaces it with the source's value, `delete` deletes it, `change` modifies it,
 * and `mention` names it among other keys, which does not prove that the source has it.
 */
export type KeyWrite = 'value' | 'delete' | 'change' | 'mention';

/** The decision about a write. `recopy`: do not send it, and read the key from the source instead. */
export type KeyDecision = 'write' | 'skip' | 'recopy' | 'conflict';

/**
 * Who the key on the destination belongs to. `stale`: this owner, but it is not the value of its current stream.
 * `shared`: this owner, but another source has had it too. A replayed change could delete it unnoticed, as LPOP does.
 * `foreign`: another owner, which does not take precedence.
 */
type KeyState = keyof typeof DECISIONS;

/** A change is replayed only on a value that came from the same stream, and an owner deletes only its own keys. */
const DECISIONS = {
  absent: { value: 'write', delete: 'skip', change: 'write', mention: 'recopy' },
  own: { value: 'write', delete: 'write', change: 'write', mention: 'write' },
  shared: { value: 'write', delete: 'write', change: 'recopy', mention: 'recopy' },
  stale: { value: 'write', delete: 'write', change: 'recopy', mention: 'recopy' },
  foreign: { value: 'conflict', delete: 'skip', change: 'recopy', mention: 'recopy' },
  outranked: { value: 'skip', delete: 'skip', change: 'recopy', mention: 'recopy' },
  replaceable: { value: 'write', delete: 'skip', change: 'recopy', mention: 'recopy' },
  kept: { value: 'skip', delete: 'skip', change: 'skip', mention: 'skip' },
} as const satisfies Record<string, Record<KeyWrite, KeyDecision>>;

// Values in the table. Higher ones are claims; a negated claim marks an existing key that its owner has skipped.
const REPLACEABLE = 1;
const KEPT = 2;
/** Nobody may write the key until the writes of its previous owner have been executed. */
const CHANGING_OWNER = 3;
/** A flag for a key that several sources have had. */
const SHARED = 1 << 30;
/** About the number of key names that wait in memory for one owner. */
const HANDOVERS_MAX = 10_000;

/**
 * Records which source wrote each key, so that several sources can be written to servers that already have data. It
 * takes about 32 bytes of memory per key. Keys are latin1 strings.
 */
export class KeyOwners {
  /** Number of keys of the sources that were not written because the destination already had them. */
  skippedCount = 0;
  /** The owner of each claim. An owner gets a new claim at each restart. @internal */
  readonly claims: (KeyOwner | null)[] = Array.from({ length: CHANGING_OWNER + 1 }, () => null);

  /** The claim of the keys that each heir inherits. @internal */
  readonly inheritances: Map<string, number> = new Map();

  /** By destination database. */
  readonly #tables: KeyTable[] = [];

  /** Registers a key that the destination already has, and whether a source's value may replace it. Call it first. */
  addExisting(database: number, key: string, isReplaceable: boolean): void {
    this.getTable(database).update(key, () => (isReplaceable ? REPLACEABLE : KEPT));
  }

  /**
   * Like `addExisting`, for a key that an earlier import wrote. The owner that calls `inherit(heir)` replaces it, or
   * deletes it if its source does not have it.
   */
  addInherited(database: number, key: string, heir: string): void {
    const claim = this.inheritances.get(heir) ?? this.claims.push(null) - 1;
    this.inheritances.set(heir, claim);
    this.getTable(database).update(key, () => claim);
  }

  /** Returns 8-byte fingerprints of the keys that were written or inherited, in parts, by the name of their owner. */
  listWritten(): Map<string, Buffer[]> {
    const writers = new Map<string, FingerprintWriter>();
    for (const owner of this.claims) if (owner) writers.set(owner.name, new FingerprintWriter());
    const byClaim = this.claims.map((owner) => owner && writers.get(owner.name));
    for (const table of Object.values(this.#tables)) {
      table.visit((value, high, low) => {
        if (value > 0) byClaim[value & ~SHARED]?.add(high, low);
      });
    }
    return new Map(Array.from(writers, ([name, { parts }]) => [name, parts]));
  }

  /** @internal */
  getTable(database: number): KeyTable {
    return (this.#tables[database] ??= new KeyTable());
  }
}

/**
 * One writer to the keys of a `KeyOwners`. Use a separate one for each transfer.
 *
 * Among ranked owners, a key ends up with the value of the first one whose source has it. They write on separate
 * connections, so a key changes its owner only once the previous one has no write in flight. The others then read it
 * again, as they do when its owner has deleted it.
 */
export class KeyOwner {
  /** The error message for a key that another source has too, or for too many internal keys. Otherwise `null`. */
  conflict: string | null = null;
  /** True if it has found a key that another source has too, and neither takes precedence. */
  hasDuplicate = false;
  /** True if it has keys of an earlier import. @internal */
  hasInherited = false;
  /** The source, for messages. */
  readonly name: string;
  /** Keys that its transfer must copy again, as when another owner has given them up. @internal */
  readonly requested: Set<string> = new Set();
  /** Its keys that go to another owner once no write is in flight. @internal */
  readonly yielded: Map<string, KeyOwner> = new Map();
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
  readonly #rank: number | null;
  readonly #staleClaim: number;
  #claim: number;

  /**
   * @param databases The source server's database, and the destination's as in `KeyOwners.addExisting`.
   * @param rank Of two sources that have a key, the lower rank takes precedence. With `null`, that is a `conflict`.
   */
  constructor(
    owners: KeyOwners,
    name: string,
    databases: { readonly from: number; readonly to: number },
    rank: number | null = null,
  ) {
    this.#rank = rank;
    this.#staleClaim = owners.claims.push(this) - 1;
    this.#database = databases.from;
    this.#table = owners.getTable(databases.to);
    this.#owners = owners;
    this.name = name;
    this.#claim = owners.claims.push(this) - 1;
  }

  /** True while a key is on its way from or to another owner. Its transfer must then continue. */
  get hasHandovers(): boolean {
    return this.requested.size > 0 || this.yielded.size > 0;
  }

  /**
   * True if its transfer must stop reading, so that its writes drain or another owner catches up. The owner with the
   * most requests never waits for another. @internal
   */
  get isBlockingOthers(): boolean {
    if (this.#rank === null) return false;
    const limit = Math.max(HANDOVERS_MAX, this.requested.size);
    return (
      this.yielded.size > HANDOVERS_MAX ||
      this.#owners.claims.some((other) => (other?.requested.size ?? 0) > limit)
    );
  }

  /** Takes over the keys of `KeyOwners.addInherited`. Call it before the transfer starts. */
  inherit(heir: string): void {
    const claim = this.#owners.inheritances.get(heir);
    if (claim === undefined) return;
    this.#owners.claims[claim] = this;
    this.hasInherited = true;
  }

  /** Decides about a write to a key of the source, and claims the key if the caller is to send it. */
  admit(key: string, write: KeyWrite): KeyDecision {
    if (isInternalKey(key)) return this.#trackInternalKey(key, write);
    const previous = this.#table.update(key, (value) => this.#getNextValue(value, write));
    const state = this.#getState(previous);
    const decision = DECISIONS[state][write];
    // Its owner may no longer have it.
    if (state === 'outranked' && write === 'value' && (previous & SHARED) === 0)
      this.#findOwner(previous)?.requested.add(key);
    if (previous === KEPT && write === 'value') this.#owners.skippedCount += 1;
    if (decision === 'write' && write === 'delete') this.#deleted.add(key);
    else if (decision === 'write') this.#deleted.delete(key);
    const other = decision === 'conflict' ? this.#findOwner(previous) : null;
    if (other === null) return decision;
    if (this.#rank === null) {
      this.conflict ??= `Cannot copy ${quoteKey(key)}: both ${other.name} and ${this.name} have this key`;
      this.hasDuplicate = true;
      return decision;
    }
    other.#deleted.delete(key);
    other.yielded.set(key, this);
    return 'skip';
  }

  /** Like `admit` for a whole value, once all transfers have finished. */
  admitLast(key: string): KeyDecision {
    const decision = this.admit(key, 'value');
    const wasYielded = this.#owners.claims.some((other) => other?.yielded.delete(key));
    if (wasYielded) this.#table.update(key, () => this.#claim | SHARED);
    return wasYielded ? 'write' : decision;
  }

  /** Makes all keys of this owner stale. @internal */
  restart(): void {
    this.#claim = this.#owners.claims.push(this) - 1;
    // They may still exist on the destination, and are still claimed.
    for (const key of this.#deleted) this.requested.add(key);
    this.#deleted.clear();
    this.internalKeys.clear();
  }

  /** Checks whether the key was written before the last restart, and not since. @internal */
  isStale(key: string): boolean {
    return this.#getState(this.#table.update(key, (value) => value)) === 'stale';
  }

  /** Gives up the deleted and yielded keys. Call it when no write is in flight. `hasFailed` identifies failed deletions. @internal */
  release(hasFailed: (key: string) => boolean): void {
    for (const key of this.#deleted) {
      if (hasFailed(key)) continue;
      const previous = this.#table.update(key, (old) => (old & SHARED ? REPLACEABLE | SHARED : 0));
      if (previous & SHARED) this.#offer(key);
    }
    for (const [key, next] of this.yielded) {
      this.#table.update(key, () => next.#staleClaim | SHARED);
      this.#offer(key);
    }
    if (this.#deleted.size > 0) this.#deleted.clear();
    if (this.yielded.size > 0) this.yielded.clear();
  }

  #offer(key: string): void {
    for (const other of new Set(this.#owners.claims))
      if (other !== null && other !== this && other.#table === this.#table)
        other.requested.add(key);
  }

  #getNextValue(value: number, write: KeyWrite): number {
    const state = this.#getState(value);
    if (write === 'value') {
      if (value === KEPT) return -this.#claim;
      if (state === 'outranked') return value | SHARED;
      if (state === 'foreign' && this.#rank !== null) return CHANGING_OWNER;
    }
    const isWritten = DECISIONS[state][write] === 'write' && write !== 'delete';
    return isWritten ? this.#claim | (value & SHARED) : value;
  }

  #findOwner(value: number): KeyOwner | null {
    return this.#owners.claims[Math.abs(value) & ~SHARED] ?? null;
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
    if ((value & ~SHARED) === REPLACEABLE) return 'replaceable';
    const owner = this.#findOwner(value);
    if (owner === null || (value < 0 && (owner === this || this.#rank !== null))) return 'kept';
    if (value === this.#claim) return 'own';
    if (owner === this) return (value & ~SHARED) === this.#claim ? 'shared' : 'stale';
    return (owner.#rank ?? Infinity) < (this.#rank ?? -Infinity) ? 'outranked' : 'foreign';
  }
}
