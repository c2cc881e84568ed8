import type { Buffer } from 'node:buffer';

import { RESERVED_KEY_PREFIX } from '@undermoon/cluster-meta';
import type { ClientKey } from '@undermoon/migration';
import type { RdbEntry } from '@undermoon/replication-stream';
import type { KeyPlacement } from '@undermoon/slots';
import { getDatabaseSlot } from '@undermoon/slots/internal';

/**
 * The current key of a snapshot. Like its entry, it is reused for the next one, so copy what you keep. Its name becomes a
 * string only on demand, because that takes longer than parsing the key.
 */
export class FileKey implements ClientKey {
  readonly entry: RdbEntry;
  /** The database that clients see the key in. */
  database = 0;

  constructor(entry: RdbEntry) {
    this.entry = entry;
  }

  /** As latin1. */
  get key(): string {
    const { keyBytes, keyStart, keyEnd } = this.entry;
    return keyBytes.toString('latin1', keyStart, keyEnd);
  }

  get keyLength(): number {
    return this.entry.keyEnd - this.entry.keyStart;
  }

  /** True if its name has the reserved prefix. */
  get isInternal(): boolean {
    const { keyBytes, keyStart } = this.entry;
    return this.keyLength >= RESERVED_KEY_PREFIX.length && hasPrefix(keyBytes, keyStart);
  }

  getSlot(placement: KeyPlacement, database: number = this.database): number {
    const { keyBytes, keyStart, keyEnd } = this.entry;
    return database === 0
      ? placement.getSlot(keyBytes, keyStart, keyEnd)
      : getDatabaseSlot(database);
  }
}

function hasPrefix(bytes: Buffer, at: number): boolean {
  for (let i = 0; i < RESERVED_KEY_PREFIX.length; i++)
    if (bytes[at + i] !== RESERVED_KEY_PREFIX.charCodeAt(i)) return false;
  return true;
}
