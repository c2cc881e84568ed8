import { AdminError } from '@undermoon/admin';
import { throwIfAborted } from '@undermoon/admin/internal';
import { isInternalKey, KeyTable, quoteKey } from '@undermoon/migration/internal';
import { nameSome } from '@undermoon/runtime';
import { intersectRanges } from '@undermoon/slots';

import { ImportClient } from './import-client.ts';
import type { DuplicatePolicy } from './import-options.ts';
import { scanPages } from './key-digest.ts';
import { listSourceDatabases, ownsKey, type SourceServer } from './source-server.ts';
import { getTargetDatabase, type TargetServers } from './target-clients.ts';

/** A database of a server or file. */
export interface RankedSource {
  /** For messages. */
  readonly name: string;
  /** Its position in the order of precedence, from 0. */
  readonly rank: number;
}

export const DUPLICATE_ADVICE =
  'Delete the unwanted copies, or add --on-duplicate first to import the value of the first source that has the key';
const NAMED_MAX = 10;

/** Finds the keys that several sources have. It takes about 32 bytes per key outside the heap, and keeps few names. */
export class Duplicates {
  /** By database of the cluster. A value is the first source's rank plus one, negated if the key is a duplicate. */
  readonly #tables: KeyTable[] = [];
  readonly #names: string[] = [];
  readonly #named: string[] = [];
  #count = 0;

  /**
   * Notes that a source has a latin1 key for a database of the cluster. Repeating a call changes nothing.
   * @returns `false` if a source that takes precedence is known to have it too.
   */
  add(database: number, key: string, { name, rank }: RankedSource): boolean {
    const own = rank + 1;
    this.#names[own] = name;
    const previous = (this.#tables[database] ??= new KeyTable()).update(key, (value) =>
      value === 0 || value === own ? own : -Math.min(own, Math.abs(value)),
    );
    if (previous > 0 && previous !== own && ++this.#count <= NAMED_MAX) {
      const [first, second] = [Math.min(previous, own), Math.max(previous, own)];
      this.#named.push(`${quoteKey(key)} (${this.#names[first]} and ${this.#names[second]})`);
    }
    return previous === 0 || own <= Math.abs(previous);
  }

  /** @throws AdminError IMPORT if there are duplicates, unless the policy allows them */
  report(policy: DuplicatePolicy | undefined, onWarning?: (message: string) => void): void {
    const count = this.#count;
    if (count === 0) return;
    const found = `${count === 1 ? '1 key is' : `${count} keys are`} in more than one source: ${nameSome(this.#named, NAMED_MAX, count)}`;
    if (policy !== 'first') throw new AdminError('IMPORT', `${found}. ${DUPLICATE_ADVICE}`);
    onWarning?.(`${found}. Only the value of the first source that has a key is imported`);
  }
}

/** Scans the databases of running servers that can have a key in common. The shards of one cluster cannot. */
export async function findDuplicates(
  servers: readonly SourceServer[],
  target: TargetServers,
  signal: AbortSignal,
): Promise<Duplicates> {
  const duplicates = new Duplicates();
  const sources = listSourceDatabases(servers);
  for (const source of sources) {
    const { server, database, serverDatabase, slots } = source;
    const to = getTargetDatabase(target, database);
    const mayOverlap = sources.some(
      (other) =>
        other !== source &&
        getTargetDatabase(target, other.database) === to &&
        intersectRanges(slots, other.slots).length > 0,
    );
    if (!mayOverlap) continue;
    const client = new ImportClient(server.address, server, serverDatabase);
    try {
      for await (const page of scanPages(client, ['SCAN'])) {
        throwIfAborted(signal);
        const keys = page
          .filter((bytes) => ownsKey(source, bytes))
          .map((bytes) => bytes.toString('latin1'))
          .filter((key) => !isInternalKey(key));
        for (const key of keys) duplicates.add(to, key, source);
      }
    } finally {
      client.close();
    }
  }
  return duplicates;
}
