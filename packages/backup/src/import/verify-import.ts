import { Buffer } from 'node:buffer';

import { runOperation, throwIfAborted, toClusterName } from '@undermoon/admin/internal';
import { RESERVED_KEY_PREFIX } from '@undermoon/cluster-meta';
import type { ResolvedKey } from '@undermoon/migration';
import {
  classifyInternalKey,
  hasSameElements,
  INTERNAL_KEYS_MAX,
  isInternalKey,
} from '@undermoon/migration/internal';
import { getReplyText } from '@undermoon/resp';

import { ImportClient } from './import-client.ts';
import { resolveSource, SOURCE_OPTIONS, type ImportOptions } from './import-data.ts';
import { checkSourcePrefixes, checkTargetOwners } from './import-session.ts';
import type { ImportTarget } from './import-target.ts';
import { digestKey, fetchLibraries, scanPages, type DigestFeatures } from './key-digest.ts';
import { fetchDumps, isSameDump } from './key-dumps.ts';
import { outlastPrefixChange } from './prefix-change.ts';
import { fetchValue, resolveSourceMoves, toKeyBytes, type FoundKey } from './source-moves.ts';
import {
  listDatabases,
  listSourceDatabases,
  ownsKey,
  retryWhileStalled,
  type SourceDatabase,
  type SourceServer,
} from './source-server.ts';
import { formatKey, getTargetDatabase, TargetClients } from './target-clients.ts';
import { checkDatabases } from './preflight.ts';
import { resolveTarget } from './writable-target.ts';

/** Options of `verifyImport`. */
export type VerifyImportOptions = Omit<
  ImportOptions,
  | 'cutOver'
  | 'bytesPerSecond'
  | 'forceSignal'
  | 'onProgress'
  | 'onExtra'
  | 'allowClockSkew'
  | 'allowWritableReplicas'
>;

/** A key that is not the same on both sides. */
export interface KeyDifference {
  /** The database of the source. */
  readonly database: number;
  /** The first 100 bytes of the key. */
  readonly key: string;
  /** `missing`: only the source has the key. `extra`: only the cluster has it. `function`: `key` is the name of a function library that a master lacks or has in another version. Otherwise, what differs. */
  readonly reason: 'missing' | 'extra' | 'type' | 'value' | 'expiry' | 'function';
}

/** The result of `verifyImport`. SCAN can return a key twice, which is then counted twice. */
export interface VerifyImportReport {
  /** Number of source keys compared. */
  readonly keys: number;
  readonly differenceCount: number;
  /** The first 20 differences. */
  readonly differences: readonly KeyDifference[];
}

const DIFFERENCES_MAX = 20;
/** The allowed error of an expiry that was computed from PTTL and TIME. */
const EXPIRY_TOLERANCE_MS = 1000;
/** Bounds the memory for pages of large values. */
const CONCURRENT_KEYS_MAX = 64;
const SCAN_KEYS = 1000;

/**
 * Compares the type, value and expiry of every key in a source and a cluster, as well as the source's function
 * libraries, and changes neither. A key that is written meanwhile can be reported as different. With `onConflict:
 * 'skip'` or `'replace'`, keys that only the cluster has are ignored; keys that were skipped are still compared. With
 * `onDuplicate: 'first'`, a key is compared with the first source that has it. A key that an import leaves out is
 * `missing`. Of a key that gets the data of an unfinished move, only the existence and the elements of a list or set
 * are compared.
 * @throws AdminError IMPORT, SOURCE_SLOW, BROKER or INTERRUPTED if the comparison could not be completed
 */
export function verifyImport(options: VerifyImportOptions): Promise<VerifyImportReport> {
  return runOperation(options, SOURCE_OPTIONS, async (context) => {
    const { access, signal } = context;
    const { databases, onDuplicate, onConflict = 'fail' } = options;
    const source = resolveSource(options, context);
    const target = {
      ...(await resolveTarget(context, toClusterName(options.cluster))),
      databases,
      onDuplicate,
    };
    const servers = await outlastPrefixChange(signal, () =>
      retryWhileStalled(() => source.servers()),
    );
    await checkDatabases(target, access.proxies, listDatabases(servers));
    const report = await compareKeys(servers, target, signal, onConflict !== 'fail');
    await checkTargetOwners(target);
    if (servers.some(({ isShard }) => isShard))
      checkSourcePrefixes(source, servers, await retryWhileStalled(() => source.servers()));
    return report;
  });
}

/** Compares the keys of the source servers with those of the target's masters. */
export async function compareKeys(
  servers: readonly SourceServer[],
  target: ImportTarget,
  signal: AbortSignal,
  allowsExtraKeys = false,
): Promise<VerifyImportReport> {
  const sources = listSourceDatabases(servers).map((source): OpenSource => {
    const { server, serverDatabase } = source;
    return Object.assign(source, {
      client: new ImportClient(server.address, server, serverDatabase),
    });
  });
  const comparison = new Comparison(sources, target, signal);
  try {
    await comparison.findUnresolved(servers);
    for (const source of sources) {
      await comparison.findChangedLibraries(source.client);
      await comparison.findChanged(source);
    }
    if (!allowsExtraKeys) await comparison.findExtra();
    return comparison.report;
  } finally {
    comparison.target.close();
    for (const { client } of sources) client.close();
  }
}

interface OpenSource extends SourceDatabase {
  readonly client: ImportClient;
}

class Comparison {
  readonly report = { keys: 0, differenceCount: 0, differences: [] as KeyDifference[] };
  readonly target: TargetClients;
  readonly #sources: readonly OpenSource[];
  readonly #cluster: ImportTarget;
  readonly #signal: AbortSignal;
  readonly #features = new Map<string, Promise<DigestFeatures>>();
  readonly #comparedLibraries = new Set<string>();
  /** The keys of database 0 that differ from the source because the import resolved a move. */
  readonly #resolved = new Set<string>();

  constructor(sources: readonly OpenSource[], cluster: ImportTarget, signal: AbortSignal) {
    this.#sources = sources;
    this.#cluster = cluster;
    this.target = new TargetClients(cluster);
    this.#signal = signal;
  }

  async findChangedLibraries(source: ImportClient): Promise<void> {
    const copies = await Promise.all(this.target.list(0).map(fetchLibraries));
    for (const [name, code] of await fetchLibraries(source)) {
      if (this.#comparedLibraries.has(code)) continue;
      this.#comparedLibraries.add(code);
      if (copies.some((copy) => copy.get(name) !== code))
        this.#add(0, Buffer.from(name), 'function');
    }
  }

  /** Compares the results of the sources' unfinished moves, and reports the internal keys that an import leaves out. */
  async findUnresolved(servers: readonly SourceServer[]): Promise<void> {
    const found: FoundKey[] = [];
    for (const source of this.#sources) {
      const { client, database } = source;
      const names = new Set<string>();
      for await (const page of this.#scan(client, ['MATCH', `${RESERVED_KEY_PREFIX}*`])) {
        for (const bytes of page) {
          const key = bytes.toString('latin1');
          if (!isInternalKey(key) || !ownsKey(source, bytes)) continue;
          const isKept = classifyInternalKey(database, key) !== 'bookkeeping';
          if (isKept && names.size < INTERNAL_KEYS_MAX) names.add(key);
        }
      }
      for (const key of names) found.push({ origin: client.address, database, key });
    }
    const { keys, leftOut } = await resolveSourceMoves(servers, found);
    for (const { database, key } of leftOut)
      this.#add(database ?? 0, Buffer.from(key ?? ''), 'missing');
    for (const key of keys) await this.#compareResolved(key);
  }

  async #compareResolved({ origin, key: name, payload }: ResolvedKey): Promise<void> {
    const key = toKeyBytes(name);
    const from = this.#sources.find((one) => one.server.address === origin && one.database === 0);
    if (from && (await listAbsent(this.#listOutranking(from), [key])).length === 0) return;
    this.#resolved.add(name);
    this.report.keys += 1;
    const actual = await fetchValue(this.#locate(0, key), key);
    if (actual === null || !hasSameElements(payload, actual.payload))
      this.#add(0, key, actual === null ? 'missing' : 'value');
  }

  /** Checks whether the target should have a key exactly as the source has it. */
  #isCopied(source: SourceDatabase, key: Buffer): boolean {
    const name = key.toString('latin1');
    if (source.database === 0 && this.#resolved.has(name)) return false;
    return !isInternalKey(name) && ownsKey(source, key);
  }

  /** Lists the sources whose keys take precedence over those of this one. */
  #listOutranking({ database, rank }: SourceDatabase): OpenSource[] {
    if (this.#cluster.onDuplicate !== 'first') return [];
    const to = getTargetDatabase(this.#cluster, database);
    return this.#sources
      .slice(0, rank)
      .filter((other) => getTargetDatabase(this.#cluster, other.database) === to);
  }

  /** Compares each key of a source database with the target. */
  async findChanged(from: OpenSource): Promise<void> {
    const { client: source, database } = from;
    for await (const page of this.#scan(source)) {
      const copied = page.filter((key) => this.#isCopied(from, key));
      const keys = await listAbsent(this.#listOutranking(from), copied);
      this.report.keys += keys.length;
      const doubtful = await this.#listDoubtful(from, keys);
      const compareTwice = async (key: Buffer): Promise<void> => {
        const compare = (): Promise<KeyDifference['reason'] | null> =>
          this.#compare(source, database, key);
        // The key or one of its fields may have expired between the two reads.
        const reason = (await compare()) && (await compare());
        if (reason !== null) this.#add(database, key, reason);
      };
      while (doubtful.length > 0) {
        throwIfAborted(this.#signal);
        await Promise.all(doubtful.splice(0, CONCURRENT_KEYS_MAX).map(compareTwice));
      }
    }
  }

  /** Lists the keys whose dumps do not show that they are the same on both sides. */
  async #listDoubtful(
    { client: source, database }: OpenSource,
    keys: readonly Buffer[],
  ): Promise<Buffer[]> {
    const from = await this.#getFeatures(source);
    const byTarget = Map.groupBy(keys, (key) => this.#locate(database, key));
    const lists = [...byTarget].map(async ([target, own]) => {
      const to = await this.#getFeatures(target);
      const [originals, copies] = await Promise.all([
        fetchDumps(source, own, from),
        fetchDumps(target, own, to),
      ]);
      return own.filter((key) => {
        const [expected, actual] = [originals.get(key), copies.get(key)];
        if (expected === undefined || actual === undefined) return true;
        if (!isSameDump(expected.payload, actual.payload)) return true;
        return !isSameExpiry(expected.expiresAt, actual.expiresAt, from, to);
      });
    });
    return (await Promise.all(lists)).flat();
  }

  /** Finds the keys of the target that a source should have, but none does. */
  async findExtra(): Promise<void> {
    for (const database of await this.target.listDatabases()) {
      const mapped = this.#sources.filter(
        (source) => getTargetDatabase(this.#cluster, source.database) === database,
      );
      // Without a selection, a database that is not among the sources is empty in them.
      if (mapped.length === 0 && this.#cluster.databases !== undefined) continue;
      for (const master of this.target.list(database)) {
        for await (const page of this.#scan(master)) {
          const findSource = (key: Buffer): OpenSource | undefined =>
            mapped.find((source) => this.#isCopied(source, key));
          const compared = page.filter((key) =>
            mapped.length === 0
              ? !isInternalKey(key.toString('latin1'))
              : findSource(key) !== undefined,
          );
          for (const key of await listExisting(master, await listAbsent(mapped, compared)))
            this.#add(findSource(key)?.database ?? database, key, 'extra');
        }
      }
    }
  }

  async #compare(
    source: ImportClient,
    database: number,
    key: Buffer,
  ): Promise<KeyDifference['reason'] | null> {
    const target = this.#locate(database, key);
    const [from, to] = await Promise.all([this.#getFeatures(source), this.#getFeatures(target)]);
    const [expected, actual] = await Promise.all([
      digestKey(source, key, from),
      digestKey(target, key, to),
    ]);
    // `findExtra` reports keys that the source no longer has.
    if (expected.type === 'none') return null;
    if (actual.type === 'none') return 'missing';
    if (expected.type !== actual.type) return 'type';
    if (expected.value !== actual.value) return 'value';
    return isSameExpiry(expected.expiresAt, actual.expiresAt, from, to) ? null : 'expiry';
  }

  #locate(sourceDatabase: number, key: Buffer): ImportClient {
    return this.target.locate(getTargetDatabase(this.#cluster, sourceDatabase), key);
  }

  #getFeatures(client: ImportClient): Promise<DigestFeatures> {
    const features = this.#features.get(client.address) ?? fetchFeatures(client);
    this.#features.set(client.address, features);
    return features;
  }

  async *#scan(client: ImportClient, filter: readonly string[] = []): AsyncGenerator<Buffer[]> {
    for await (const keys of scanPages(client, ['SCAN'], { filter, count: SCAN_KEYS })) {
      throwIfAborted(this.#signal);
      yield keys;
    }
  }

  #add(database: number, key: Buffer, reason: KeyDifference['reason']): void {
    const { report } = this;
    report.differenceCount += 1;
    if (report.differences.length < DIFFERENCES_MAX)
      report.differences.push({ database, key: formatKey(key), reason });
  }
}

function isSameExpiry(a: number, b: number, from: DigestFeatures, to: DigestFeatures): boolean {
  return Math.abs(a - b) <= (from.hasExpireTime && to.hasExpireTime ? 0 : EXPIRY_TOLERANCE_MS);
}

async function listExisting(client: ImportClient, keys: readonly Buffer[]): Promise<Buffer[]> {
  const types = await client.callForKeys(['TYPE'], keys);
  return keys.filter((_, i) => getReplyText(types[i]) !== 'none');
}

/** Lists the keys that none of the sources has in its own slots. */
async function listAbsent(
  sources: readonly OpenSource[],
  keys: readonly Buffer[],
): Promise<Buffer[]> {
  const lists = sources.map((source) =>
    listExisting(
      source.client,
      keys.filter((key) => ownsKey(source, key)),
    ),
  );
  const existing = new Set((await Promise.all(lists)).flat());
  return keys.filter((key) => !existing.has(key));
}

async function fetchFeatures(client: ImportClient): Promise<DigestFeatures> {
  const isSupported = async (name: string): Promise<boolean> => {
    // Without arguments, a command that exists fails with another error, whatever the user's permissions.
    const reply = await client.tryCall(name);
    return reply.ok || !reply.message.startsWith('ERR unknown command');
  };
  return {
    hasExpireTime: await isSupported('PEXPIRETIME'),
    hasFieldExpiry: await isSupported('HPEXPIRETIME'),
  };
}
