// Decides what an import of running sources does with each key that the cluster already has. An extra key is one that
// an earlier import of the same source has written, and that no source has anymore.
import type { Buffer } from 'node:buffer';

import { AdminError } from '@undermoon/admin';
import { throwIfAborted } from '@undermoon/admin/internal';
import type { KeyOwners } from '@undermoon/migration';
import { isInternalKey } from '@undermoon/migration/internal';
import { hasSlot } from '@undermoon/slots';
import { latin1KeySlot } from '@undermoon/slots/internal';

import { ImportClient } from './import-client.ts';
import type { ExtraPolicy } from './import-options.ts';
import type { EarlierImport } from './import-records.ts';
import { scanPages } from './key-digest.ts';
import { KeyList } from './key-list.ts';
import { NOTHING_WRITTEN } from './outcome.ts';
import { listSourceDatabases, type SourceDatabase, type SourceServer } from './source-server.ts';
import { getTargetDatabase, TargetClients, type TargetServers } from './target-clients.ts';

interface ExistingKeysOptions {
  readonly target: TargetServers;
  readonly servers: readonly SourceServer[];
  readonly earlier: readonly EarlierImport[];
  readonly isReplacing: boolean;
  readonly onExtra: ExtraPolicy | undefined;
  readonly signal: AbortSignal;
}

/** What to do with a key if no source has it. */
type Fate = 'keep' | 'delete' | 'unknown';

/** A key of the cluster. */
interface ExistingKey {
  readonly database: number;
  /** As latin1. */
  readonly key: string;
  readonly bytes: Buffer;
  readonly master: ImportClient;
}

const NAMED_MAX = 10;

/** Names the transfer from a source database to a master, for `KeyOwner.inherit`. */
export function getHeirName({ rank }: SourceDatabase, master: string): string {
  return `${rank} ${master}`;
}

/** The keys that a cluster has before an import. */
export class ExistingKeys {
  /** The extra keys that the import deletes. */
  readonly deleted: KeyList = new KeyList();
  readonly #options: ExistingKeysOptions;
  readonly #sources: readonly (SourceDatabase & { readonly client: ImportClient })[];
  readonly #unknown = new KeyList();
  /** True if no transfer covers some of the deleted keys, as when a database of the source is now empty. */
  #needsSweep = false;

  constructor(options: ExistingKeysOptions) {
    this.#options = options;
    this.#sources = listSourceDatabases(options.servers).map((source) => {
      const { server, serverDatabase } = source;
      return Object.assign(source, {
        client: new ImportClient(server.address, server, serverDatabase),
      });
    });
  }

  /**
   * Registers all keys, and changes nothing. The transfers delete the extra keys that they inherit.
   * @throws AdminError IMPORT if `onExtra` has to decide about some
   */
  async register(owners: KeyOwners): Promise<void> {
    try {
      await this.#scan((key) => this.#register(owners, key));
    } finally {
      for (const { client } of this.#sources) client.close();
    }
    if (this.#unknown.count === 0) return;
    throw new AdminError(
      'IMPORT',
      `the cluster has keys that the source lacks, and that an earlier import may have copied: ${this.#unknown.format(NAMED_MAX)}. If the source has deleted them, add --on-extra delete. If they are the cluster's own, or the source has lost them, add --on-extra keep. ${NOTHING_WRITTEN}`,
    );
  }

  /** Deletes the extra keys that no transfer inherits. */
  async sweep(): Promise<void> {
    if (!this.#needsSweep) return;
    await this.#scan((key) =>
      this.#decide(key) === 'delete' && this.#listSources(key).length === 0
        ? key.master.call('UNLINK', key.bytes)
        : undefined,
    );
  }

  /** Returns a promise only if it has to query the sources. */
  #register(owners: KeyOwners, key: ExistingKey): Promise<void> | undefined {
    const fate = this.#decide(key);
    if (fate !== 'keep') return this.#registerImported(owners, key, fate);
    owners.addExisting(key.database, key.key, this.#options.isReplacing);
    return undefined;
  }

  async #registerImported(owners: KeyOwners, existing: ExistingKey, fate: Fate): Promise<void> {
    const { database, key, bytes, master } = existing;
    const sources = this.#listSources(existing);
    const types = await Promise.all(sources.map(({ client }) => client.callText('TYPE', bytes)));
    const holder = sources.find((_, index) => types[index] !== 'none');
    if (holder !== undefined && !this.#options.isReplacing)
      return owners.addExisting(database, key, false);
    if (holder === undefined) (fate === 'delete' ? this.deleted : this.#unknown).add(existing);
    // The source can still delete a key before its transfer reads it, so those that it has now are inherited too.
    const heir = holder ?? sources[0];
    if (heir === undefined) this.#needsSweep = true;
    else owners.addInherited(database, key, getHeirName(heir, master.address));
  }

  #decide({ database, key }: ExistingKey): Fate {
    const { earlier, isReplacing, onExtra } = this.#options;
    if (onExtra === 'keep' || isInternalKey(key)) return 'keep';
    const writers = earlier.filter(
      ({ to, keys }) => (to ?? database) === database && keys?.has(key) !== false,
    );
    if (writers.length === 0) return 'keep';
    const isCertain = writers.some(({ keys, isSameProcess }) => keys !== null && isSameProcess);
    return onExtra === 'delete' || (isCertain && isReplacing) ? 'delete' : 'unknown';
  }

  /** Lists the source databases whose transfers cover a key, in the order of precedence. */
  #listSources({ database, key }: ExistingKey): (SourceDatabase & { client: ImportClient })[] {
    const slot = latin1KeySlot(key);
    return this.#sources.filter(
      (source) =>
        getTargetDatabase(this.#options.target, source.database) === database &&
        hasSlot(source.slots, slot),
    );
  }

  async #scan(visit: (key: ExistingKey) => Promise<unknown> | undefined): Promise<void> {
    const clients = new TargetClients(this.#options.target);
    const scan = async (database: number, master: ImportClient): Promise<void> => {
      for await (const page of scanPages(master, 'SCAN')) {
        throwIfAborted(this.#options.signal);
        const visits = page
          // A master can have copies of another's keys, left by a slot migration.
          .filter((bytes) => clients.locate(database, bytes) === master)
          .flatMap(
            (bytes) => visit({ database, key: bytes.toString('latin1'), bytes, master }) ?? [],
          );
        await Promise.all(visits);
      }
    };
    try {
      for (const database of await clients.listDatabases())
        for (const master of clients.list(database)) await scan(database, master);
    } finally {
      clients.close();
    }
  }
}
