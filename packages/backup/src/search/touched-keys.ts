import type { Buffer } from 'node:buffer';
import type { ClientKey } from '@undermoon/migration';

import { quoteKey } from '@undermoon/migration/internal';
import { nameSome } from '@undermoon/runtime';
import { crc16, hasSlot, SLOT_COUNT, unionRanges, type SlotRanges } from '@undermoon/slots';

const NAMED_MAX = 10;

/** Keys of any database. It has many Sets, because one Set is limited to 16 million entries. */
export class KeySet {
  size = 0;
  readonly #buckets = new Map<number, Set<string>>();

  add(database: number, key: Buffer): void {
    const bucket = getBucket(key);
    const names = this.#buckets.get(bucket) ?? new Set<string>();
    this.size -= names.size;
    this.#buckets.set(bucket, names.add(formatName(database, key)));
    this.size += names.size;
  }

  has(database: number, key: Buffer): boolean {
    const names = this.#buckets.get(getBucket(key));
    return names?.has(formatName(database, key)) === true;
  }

  delete(database: number, key: Buffer): void {
    if (this.size === 0) return;
    const names = this.#buckets.get(getBucket(key));
    if (names?.delete(formatName(database, key)) === true) this.size -= 1;
  }

  *list(): Generator<ClientKey> {
    for (const names of this.#buckets.values()) {
      for (const name of names)
        yield { database: Number.parseInt(name, 10), key: name.slice(name.indexOf(' ') + 1) };
    }
  }
}

function getBucket(key: Buffer): number {
  return crc16(key) % SLOT_COUNT;
}

function formatName(database: number, key: Buffer): string {
  return `${database} ${key.toString('latin1')}`;
}

/** What some writes have changed. */
export class TouchedKeys {
  readonly named: KeySet = new KeySet();
  /** The named keys that a write may have created. A replay removes those that it finds. */
  readonly created: KeySet = new KeySet();
  /** The slots that were flushed, by database. `null` stands for all databases. */
  readonly #flushed = new Map<number | null, SlotRanges>();
  hasFunctions = false;

  addFlush(database: number | null, slots: SlotRanges): void {
    this.#flushed.set(database, unionRanges(this.#flushed.get(database) ?? [], slots));
  }

  isFlushed(database: number, slot: number): boolean {
    return [database, null].some((name) => hasSlot(this.#flushed.get(name) ?? [], slot));
  }

  has(database: number, key: Buffer, slot: number): boolean {
    return this.isFlushed(database, slot) || this.named.has(database, key);
  }
}

/** Names the first keys of a set, for a warning. */
export function describeKeySet(keys: KeySet): string {
  const names: string[] = [];
  for (const { database, key } of keys.list()) {
    if (names.push(`${quoteKey(key)} in database ${database}`) === NAMED_MAX) break;
  }
  return nameSome(names, NAMED_MAX, keys.size);
}
