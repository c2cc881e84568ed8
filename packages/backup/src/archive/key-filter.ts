import { Buffer } from 'node:buffer';
import { matchesGlob } from '@undermoon/acl/internal';

import { intersectRanges, unionRanges, type SlotRanges } from '@undermoon/slots';
import { getDatabaseSlot } from '@undermoon/slots/internal';

import type { Mark } from './layout.ts';
import { ALL_SLOTS } from './rounds.ts';
import { BackupError } from '../errors.ts';

/** Selects keys. A key must pass every filter that is set, and any filter leaves out the function libraries. */
export interface KeyFilterOptions {
  /**
   * A glob pattern, as in KEYS. The names of a tenant's keys include its prefix, so `acme:*` selects a tenant.
   * An export includes internal keys only if it starts with `undermoon:`.
   */
  readonly match?: string | undefined;
  /** The numbers of databases, as clients use them. Default: all. */
  readonly databases?: readonly number[] | undefined;
  /** The IDs of shards. Each stands for the slots that it had at the time. Default: all. */
  readonly shards?: readonly number[] | undefined;
}

export const KEY_FILTER_OPTIONS = ['match', 'databases', 'shards'] as const;

/** The validated form of `KeyFilterOptions`. */
export class KeyFilter {
  readonly #pattern: Buffer | null;
  readonly #databases: readonly number[] | undefined;
  readonly #shards: readonly number[] | undefined;

  /** @throws BackupError INVALID_ARGUMENT */
  constructor({ match, databases, shards }: KeyFilterOptions) {
    check('match', match, 'a pattern', typeof match === 'string' && match !== '');
    check('databases', databases, 'database numbers', isNumberList(databases));
    check('shards', shards, 'shard IDs', isNumberList(shards));
    this.#pattern = match === undefined ? null : Buffer.from(match);
    this.#databases = databases;
    this.#shards = shards;
  }

  /** True if no name or database is left out. */
  get hasAllKeys(): boolean {
    return this.#pattern === null && this.#databases === undefined;
  }

  /** The slots that store the selected databases. */
  get slots(): SlotRanges {
    if (this.hasDatabase(0)) return ALL_SLOTS;
    return toRanges(this.#databases?.map((database) => getDatabaseSlot(database)) ?? []);
  }

  hasShard(id: number): boolean {
    return this.#shards?.includes(id) !== false;
  }

  /** Checks whether a mark can have selected keys. */
  hasMark({ shard, slots }: Mark): boolean {
    return this.hasShard(shard) && intersectRanges(slots, this.slots).length > 0;
  }

  hasDatabase(database: number): boolean {
    return this.#databases?.includes(database) !== false;
  }

  hasKey(database: number, key: Buffer): boolean {
    if (!this.hasDatabase(database)) return false;
    return this.#pattern === null || matchesGlob(this.#pattern, key, 0, key.length);
  }
}

export function toRanges(slots: Iterable<number>): SlotRanges {
  return unionRanges(
    Array.from(slots, (slot) => [slot, slot]),
    [],
  );
}

function isNumberList(value: readonly number[] | undefined): boolean {
  return (
    Array.isArray(value) &&
    value.length > 0 &&
    value.every((item) => Number.isSafeInteger(item) && item >= 0)
  );
}

function check(name: string, value: unknown, expected: string, isValid: boolean): void {
  if (value === undefined || isValid) return;
  const message = `options.${name}: expected ${expected}, got ${JSON.stringify(value)}`;
  throw new BackupError('INVALID_ARGUMENT', message);
}
