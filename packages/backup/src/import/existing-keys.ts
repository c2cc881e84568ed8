// Decides what an import of running sources does with each key that the cluster already has. An extra key is one that
// an earlier import of the same source has written, and that no source has anymore.
import type { Buffer } from 'node:buffer';

import { AdminError } from '@undermoon/admin';
import { throwIfAborted } from '@undermoon/admin/internal';
import type { KeyOwners } from '@undermoon/migration';
import { isInternalKey } from '@undermoon/migration/internal';
import { getReplyText } from '@undermoon/resp';

import { ImportClient } from './import-client.ts';
import type { ExtraPolicy } from './import-options.ts';
import type { EarlierImport } from './import-records.ts';
import { scanPages } from './key-digest.ts';
import { KeyList } from './key-list.ts';
import { NOTHING_WRITTEN } from './outcome.ts';
import {
  listSourceDatabases,
  ownsKey,
  type SourceDatabase,
  type SourceServer,
} from './source-server.ts';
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
  readonly fate: Fate;
  /** The source databases whose transfers cover it, in the order of precedence. Empty if its fate is `keep`. */
  readonly sources: readonly OpenSource[];
}

interface OpenSource extends SourceDatabase {
  readonly client: ImportClient;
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
  readonly #sources: readonly OpenSource[];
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
      await this.#scan((keys, master) => this.#registerPage(owners, keys, master));
    } finally {
      for (const { client } of this.#sources) client.close();
    }
    if (this.#unknown.count === 0) return;
    const alsoChosen =
      this.deleted.count === 0
        ? ''
        : ` Your choice also applies to those that the source has certainly deleted: ${this.deleted.format(NAMED_MAX)}.`;
    throw new AdminError(
      'IMPORT',
      `the cluster has keys that the source lacks, and that an earlier import may have copied: ${this.#unknown.format(NAMED_MAX)}. If the source has deleted them, add --on-extra delete. If they are the cluster's own, or the source has lost them, add --on-extra keep.${alsoChosen} ${NOTHING_WRITTEN}`,
    );
  }

  /** Deletes the extra keys that no transfer inherits. */
  async sweep(): Promise<void> {
    if (!this.#needsSweep) return;
    await this.#scan(async (keys, master) => {
      const extra = keys.filter(({ fate, sources }) => fate === 'delete' && sources.length === 0);
      if (extra.length > 0) await master.call('UNLINK', ...extra.map(({ bytes }) => bytes));
    });
  }

  async #registerPage(
    owners: KeyOwners,
    keys: readonly ExistingKey[],
    master: ImportClient,
  ): Promise<void> {
    const holders = await this.#findHolders(keys);
    const { isReplacing } = this.#options;
    for (const existing of keys) {
      const { database, key, fate, sources } = existing;
      const holder = holders.get(existing);
      if (fate === 'keep' || (holder !== undefined && !isReplacing)) {
        owners.addExisting(database, key, isReplacing);
        continue;
      }
      if (holder === undefined) (fate === 'delete' ? this.deleted : this.#unknown).add(existing);
      // The source can still delete a key before its transfer reads it, so those that it has now are inherited too.
      const heir = holder ?? sources[0];
      if (heir === undefined) this.#needsSweep = true;
      else owners.addInherited(database, key, getHeirName(heir, master.address));
    }
  }

  /** Returns the first source that has each key. */
  async #findHolders(keys: readonly ExistingKey[]): Promise<Map<ExistingKey, OpenSource>> {
    const holders = new Map<ExistingKey, OpenSource>();
    for (const source of this.#sources) {
      const open = keys.filter((key) => key.sources.includes(source) && !holders.has(key));
      if (open.length === 0) continue;
      const types = await source.client.callForKeys(
        ['TYPE'],
        open.map(({ bytes }) => bytes),
      );
      for (const [index, key] of open.entries()) {
        const type = types[index];
        if (type === undefined || getReplyText(type) !== 'none') holders.set(key, source);
      }
    }
    return holders;
  }

  #decide(database: number, key: string): Fate {
    const { earlier, isReplacing, onExtra } = this.#options;
    if (onExtra === 'keep' || isInternalKey(key)) return 'keep';
    const writers = earlier.filter(
      ({ to, keys }) => (to ?? database) === database && keys?.has(key) !== false,
    );
    if (writers.length === 0) return 'keep';
    const isCertain = writers.some(({ keys, isConclusive }) => keys !== null && isConclusive);
    return onExtra === 'delete' || (isCertain && isReplacing) ? 'delete' : 'unknown';
  }

  #describe(database: number, bytes: Buffer): ExistingKey {
    const key = bytes.toString('latin1');
    const fate = this.#decide(database, key);
    if (fate === 'keep') return { database, key, bytes, fate, sources: [] };
    const sources = this.#sources.filter(
      (source) =>
        getTargetDatabase(this.#options.target, source.database) === database &&
        ownsKey(source, bytes),
    );
    return { database, key, bytes, fate, sources };
  }

  async #scan(
    onPage: (keys: readonly ExistingKey[], master: ImportClient) => Promise<void>,
  ): Promise<void> {
    const clients = new TargetClients(this.#options.target);
    const scan = async (database: number, master: ImportClient): Promise<void> => {
      // The next page is read while the sources are queried about this one.
      let previous = Promise.resolve();
      for await (const page of scanPages(master, ['SCAN'])) {
        throwIfAborted(this.#options.signal);
        const keys = page
          // A master can have copies of another's keys, left by a slot migration.
          .filter((bytes) => clients.locate(database, bytes) === master)
          .map((bytes) => this.#describe(database, bytes));
        await previous;
        previous = onPage(keys, master);
        previous.catch(() => undefined);
      }
      await previous;
    };
    try {
      for (const database of await clients.listDatabases())
        for (const master of clients.list(database)) await scan(database, master);
    } finally {
      clients.close();
    }
  }
}
