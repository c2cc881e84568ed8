// Maps the keys of one cluster to their slots. Job queues compute key names in their scripts, so all keys of a queue have
// to be in one slot. A prefix rule does that without renaming them.
import { Buffer } from 'node:buffer';
import { checkInteger, checkOffsets, checkString, invalidArgument, toBytes } from './arguments.ts';
import { getDatabaseSlot } from './databases.ts';
import { findHashTag, stringKeySlot, uncheckedKeySlot } from './key-slot.ts';
import type { SlotId } from './slot-id.ts';

/** Printable ASCII without the characters of hash tags and patterns. */
const PREFIX = /^[^\0- {}*?[\]\\\x7f-\uffff]{1,128}$/;

/** Checks whether a text can be the prefix of a rule: 1 to 128 printable ASCII characters other than `{}*?[]\`. */
export function isKeyPrefix(text: string): boolean {
  return typeof text === 'string' && PREFIX.test(text);
}

interface Rule {
  readonly prefix: string;
  readonly bytes: Uint8Array;
  readonly slot: SlotId;
}

/**
 * The slots of the keys in a cluster with these prefix rules. A key that starts with a prefix is in the slot of that
 * prefix, unless it has a hash tag. Any other key is in its `keySlot`.
 */
export class KeyPlacement {
  readonly prefixes: readonly string[];
  /** 1 for each byte with which a rule starts. */
  readonly #firstBytes = new Uint8Array(256);
  readonly #rules: readonly Rule[];

  /**
   * @param prefixes The cluster's rules. None may start with another.
   * @throws TypeError INVALID_ARGUMENT if `isKeyPrefix` rejects one.
   */
  constructor(prefixes: readonly string[]) {
    if (!prefixes?.every?.(isKeyPrefix))
      throw invalidArgument('prefixes', 'an array of key prefixes', prefixes);
    this.prefixes = prefixes;
    this.#rules = prefixes.map((prefix) => ({
      prefix,
      bytes: Buffer.from(prefix, 'latin1'),
      slot: stringKeySlot(prefix),
    }));
    for (const { prefix } of this.#rules) this.#firstBytes[prefix.charCodeAt(0)] = 1;
  }

  /** Returns the slot of the key `bytes[start, end)` in database 0. It allocates nothing, and checks no argument. */
  getSlot(bytes: Uint8Array, start: number, end: number): SlotId {
    const rule =
      this.#firstBytes[bytes[start] ?? 0] === 1 ? this.#findRule(bytes, start, end) : null;
    return rule === null ? uncheckedKeySlot(bytes, start, end) : rule.slot;
  }

  /**
   * Returns the slot of a key, which is given as for `keySlot`.
   * @param database The client's database. Each one but 0 is in a single slot.
   * @throws TypeError INVALID_ARGUMENT if an argument has another type, or an offset is out of range.
   */
  getKeySlot(key: string | Uint8Array, database = 0, start = 0, end?: number): SlotId {
    checkInteger('database', database);
    if (database !== 0) return getDatabaseSlot(database);
    const bytes = toBytes('key', key);
    checkOffsets(bytes, start, end ?? bytes.length);
    return this.getSlot(bytes, start, end ?? bytes.length);
  }

  /** Returns the slot of a key in database 0 whose bytes are stored as a Latin-1 string. */
  getLatin1Slot(name: string): SlotId {
    checkString('name', name);
    return this.getSlot(Buffer.from(name, 'latin1'), 0, name.length);
  }

  /** Returns the prefix that decides the slot of the key `bytes[start, end)`, or `null` if none does. */
  findPrefix(bytes: Uint8Array, start: number, end: number): string | null {
    return this.#findRule(bytes, start, end)?.prefix ?? null;
  }

  #findRule(bytes: Uint8Array, start: number, end: number): Rule | null {
    for (const rule of this.#rules) {
      const prefix = rule.bytes;
      let length = 0;
      if (prefix.length > end - start) continue;
      while (length < prefix.length && prefix[length] === bytes[start + length]) length++;
      if (length === prefix.length)
        return findHashTag(bytes, start + length, end) < 0 ? rule : null;
    }
    return null;
  }
}
