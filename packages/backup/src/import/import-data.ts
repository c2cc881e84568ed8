import { AdminError } from '@undermoon/admin';
import {
  checkNonNegative,
  countEvictedKeys,
  countKeys,
  hasMigrations,
  runOperation,
  throwIfAborted,
  toClusterName,
  unlessAborted,
  type Context,
} from '@undermoon/admin/internal';
import type { ClusterName, NodeMeta } from '@undermoon/cluster-meta';
import { KeyOwners, type LeftOut } from '@undermoon/migration';
import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import { findDuplicates } from './duplicates.ts';
import type { ImportClient } from './import-client.ts';
import {
  checkImportOptions,
  COMMON_IMPORT_OPTIONS,
  type CommonImportOptions,
} from './import-options.ts';
import {
  ImportSession,
  INCOMPLETE_TARGET,
  type ImportProgress,
  type ImportTarget,
} from './import-session.ts';
import { parseImportSource, parseImportSources, type ImportSource } from './import-source.ts';
import { scanPages } from './key-digest.ts';
import { estimateSources } from './key-memory.ts';
import { describeLeftBehind } from './left-behind.ts';
import { addOutcome, NOTHING_WRITTEN } from './outcome.ts';
import { checkDatabases, checkLibraries, checkSource, checkTargets } from './preflight.ts';
import { listDatabases, type SourceServer } from './source-server.ts';
import { TargetClients } from './target-clients.ts';
import { checkMemory, fetchMasters, MemoryGuard, type Master } from './target-memory.ts';
import { checkMaySkip, listUnfinished, updateUnfinished } from './unfinished-imports.ts';

/** The state of an import. */
export interface ImportReport {
  /** One entry per source server, database and destination server. */
  readonly transfers: readonly ImportProgress[];
  /** Keys that the cluster has evicted since the import began; `null` if a server did not report it. */
  readonly evictedKeys: number | null;
  /** Keys that were not imported because the cluster had them, with `onConflict: 'skip'`. */
  readonly skippedKeys: number;
  /** The source's keys that were not imported, such as those with a reserved name. Empty until the import has ended. */
  readonly leftOut: readonly LeftOut[];
}

/** Progress of `importData`. */
export type ImportEvent =
  /** Twice a second. */
  | { readonly type: 'progress'; readonly transfers: readonly ImportProgress[] }
  /** `in-sync`: every key was copied or deferred, and writes are being replicated. `stopping`: the last writes are awaited. */
  | ({ readonly type: 'in-sync' | 'stopping' } & ImportReport)
  /**
   * Before anything is written: the sources have duplicates, scripts or ACL users. Later: a source is being synced
   * again, an unfinished move between shards was resolved, the rollback of a failed cut-over is slow or has succeeded
   * after all, or the end of the import could not be recorded.
   */
  | { readonly type: 'warning'; readonly message: string };

/** Options of `importData`. */
export interface ImportOptions extends CommonImportOptions {
  /**
   * One URL or several. `redis://[user:password@]host:port` or `rediss://…` for a server or any node of a Redis Cluster;
   * `redis[s]+sentinel://[user:password@]sentinel:port/master-name` for the master that a Sentinel names;
   * `http[s]://[:password@]broker:port[/path]/cluster` for an undermoon cluster. With `https`, the options `tls` and
   * `backendTls` apply to that cluster too.
   */
  readonly source: string | readonly string[];
  /** The password of the source's Redis servers, if `source` contains none. */
  readonly sourcePassword?: string | undefined;
  /** The password of a Sentinel. Default: the login of its master. */
  readonly sentinelPassword?: string | undefined;
  /** A token of the source's broker. The role `read` is enough. */
  readonly sourceToken?: string | undefined;
  /**
   * Once in sync, makes the source reject writes, waits for the last ones, and resolves. A cut-over
   * that fails or is aborted is rolled back. Without this option, writes are replicated until
   * `signal` is aborted, and the call then resolves when the last of them has arrived.
   */
  readonly cutOver?: boolean | undefined;
  /** A fixed total rate. Default: as fast as possible without slowing the source's clients. */
  readonly bytesPerSecond?: number | undefined;
  /** Stops waiting for the last writes or for the rollback, after `signal` was aborted. */
  readonly forceSignal?: AbortSignal | undefined;
  /** Called as the import makes progress. */
  readonly onProgress?: ((event: ImportEvent) => void) | undefined;
}

const PROGRESS_INTERVAL_MS = 500;
const MEMORY_INTERVAL_MS = 20;
/** Large values that were modified continuously are only copied during the final catch-up. */
const CATCH_UP_TIMEOUT_MS = 600_000;
const INCOMPLETE = 'interrupted: not every key was copied';

/** The options that do not apply to `verifyImport`. */
const LIVE_OPTIONS = ['cutOver', 'bytesPerSecond', 'forceSignal', 'onProgress'] as const;
type LiveOption = (typeof LIVE_OPTIONS)[number];

/** The options that `resolveSource` reads. */
export const SOURCE_OPTIONS: readonly (keyof Omit<ImportOptions, LiveOption>)[] = [
  ...COMMON_IMPORT_OPTIONS,
  'source',
  'sourcePassword',
  'sentinelPassword',
  'sourceToken',
];

/**
 * Copies running Redis servers or clusters into a cluster and replicates their writes. A source whose replication
 * stream is lost is synced again. Only keys that the same source has written are ever deleted, and keys that several
 * sources have follow `onDuplicate`. Internal keys are never copied: see `ImportReport.leftOut`.
 * @throws AdminError IMPORT, SOURCE_SLOW, BROKER or INTERRUPTED
 */
export function importData(options: ImportOptions): Promise<ImportReport> {
  return runOperation(options, [...SOURCE_OPTIONS, ...LIVE_OPTIONS], async (context) => {
    const { signal } = context;
    const source = resolveSource(options, context);
    const { onConflict = 'fail', onDuplicate, onProgress: emit = () => undefined } = options;
    const onWarning = (message: string): void => emit({ type: 'warning', message });
    const owners = new KeyOwners();
    const names = [options.source].flat().map((url) => parseImportSource(url).name);
    checkNonNegative('bytesPerSecond', options.bytesPerSecond);
    const target = await resolveWritableTarget(context, options);
    const evictedBefore = await countEvictedKeys(target.nodes, target.access);
    // An empty cluster has nothing to lose, and may be a smaller cache.
    const masters = options.force === true ? [] : await fetchMasters(target);
    const prepare = async (servers: readonly SourceServer[]): Promise<ImportTarget> => {
      if (servers.some((server) => target.nodes.some(({ address }) => address === server.address)))
        throw new AdminError('IMPORT', `cannot import cluster ${target.name} into itself`);
      await Promise.all(servers.map((server) => checkSource(server, options.cutOver === true)));
      await checkDatabases(target, context.access.proxies, listDatabases(servers));
      await checkLibraries(servers, onConflict === 'replace' ? null : target);
      if (masters.some(({ keyCount }) => keyCount > 0))
        checkMemory(await estimateSources(servers, target, onConflict, signal));
      const reportDuplicates = async (): Promise<void> =>
        (await findDuplicates(servers, target, signal)).report(onDuplicate, onWarning);
      await addOutcome(reportDuplicates(), NOTHING_WRITTEN);
      for (const warning of await describeLeftBehind(source, servers, target, context))
        onWarning(warning);
      if (onConflict !== 'fail')
        await addExistingKeys(target, owners, onConflict === 'replace', signal);
      await updateUnfinished(target, 'SADD', names);
      return { ...target, owners, onDuplicate, onWarning };
    };
    const session = await startSession(source, target, prepare, signal);
    const createReport = async (): Promise<ImportReport> => {
      const evicted = await countEvictedKeys(target.nodes, target.access);
      const evictedKeys =
        evicted === null || evictedBefore === null ? null : evicted - evictedBefore;
      const { progress: transfers, leftOut } = session;
      return { transfers, evictedKeys, skippedKeys: owners.skippedCount, leftOut };
    };
    const reportProgress = (): void => {
      if (!signal.aborted) emit({ type: 'progress', transfers: session.progress });
    };
    const timer = setInterval(reportProgress, PROGRESS_INTERVAL_MS);
    try {
      session.setSpeed(options.bytesPerSecond ?? 0);
      reportProgress();
      const copying = unlessAborted(signal, INCOMPLETE, () => session.ready());
      await unlessFull(target, masters, copying);
      emit({ type: 'in-sync', ...(await createReport()) });
      const { forceSignal = new AbortController().signal } = options;
      if (options.cutOver === true) await session.cutOver({ signal, forceSignal, onWarning });
      else {
        await unlessFull(target, masters, session.follow(signal));
        emit({ type: 'stopping', ...(await createReport()) });
        const end = (): Promise<void> =>
          unlessFull(target, masters, session.catchUp(CATCH_UP_TIMEOUT_MS));
        await unlessAborted(forceSignal, 'interrupted: the last writes may be missing', end);
      }
      // The import is complete, and a cut-over is in effect, even if this fails.
      await updateUnfinished(target, 'SREM', names).catch((error: unknown) =>
        onWarning(`cannot record that the import has finished: ${String(error)}`),
      );
      return await createReport();
    } finally {
      clearInterval(timer);
      await session.stop();
    }
  });
}

/** Waits for `work`, but fails as soon as one of `masters` is full. The caller must then stop the transfers. */
async function unlessFull(
  target: ImportTarget,
  masters: readonly Master[],
  work: Promise<void>,
): Promise<void> {
  const guard = new MemoryGuard(target, masters);
  const ended = new AbortController();
  const watch = async (): Promise<void> => {
    while (!ended.signal.aborted) {
      await guard.check();
      await sleep(systemClock, MEMORY_INTERVAL_MS, ended.signal);
    }
  };
  try {
    await Promise.race([work, addOutcome(watch(), INCOMPLETE_TARGET)]);
    await addOutcome(guard.check(), INCOMPLETE_TARGET);
  } finally {
    ended.abort();
    guard.close();
  }
}

/** @throws AdminError INVALID_ARGUMENT */
export function resolveSource(options: ImportOptions, { access }: Context): ImportSource {
  const { sourcePassword: password, sourceToken: token, sentinelPassword, databases } = options;
  const urls = checkImportOptions(options, 'source', options.source);
  return parseImportSources(urls, { password, token, sentinelPassword, databases, access });
}

async function addExistingKeys(
  target: ImportTarget,
  owners: KeyOwners,
  isReplaceable: boolean,
  signal: AbortSignal,
): Promise<void> {
  const clients = new TargetClients(target);
  const add = async (database: number, client: ImportClient): Promise<void> => {
    for await (const keys of scanPages(client, 'SCAN')) {
      throwIfAborted(signal);
      for (const key of keys) owners.addExisting(database, key.toString('latin1'), isReplaceable);
    }
  };
  try {
    for (const database of await clients.listDatabases())
      for (const client of clients.list(database)) await add(database, client);
  } finally {
    clients.close();
  }
}

/** @throws AdminError IMPORT unless the cluster exists and has no migrations */
export async function resolveTarget(context: Context, name: ClusterName): Promise<ImportTarget> {
  const access = context.access.servers;
  const masters = async (): Promise<readonly NodeMeta[]> => {
    const cluster = await context.broker.cluster(name);
    if (cluster === null) throw new AdminError('IMPORT', `cluster ${name} not found`);
    return cluster.nodes.filter(({ role, slots }) => role === 'master' && slots.length > 0);
  };
  const nodes = await masters();
  if (hasMigrations(nodes))
    throw new AdminError('IMPORT', `cannot import into cluster ${name} during a slot migration`);
  return { name, nodes, access, masters };
}

/** Like `resolveTarget`, but also checks the cluster's servers. With `onConflict: 'fail'`, they must be empty. */
export async function resolveWritableTarget(
  context: Context,
  { cluster, databases, onConflict = 'fail' }: CommonImportOptions,
): Promise<ImportTarget> {
  const name = toClusterName(cluster);
  const target = { ...(await resolveTarget(context, name)), databases };
  await unlessAborted(context.signal, INCOMPLETE, () => checkTargets(target));
  if (onConflict === 'skip') await checkMaySkip(target);
  if (onConflict !== 'fail') return target;
  const keys = await countKeys(target.nodes, target.access);
  if (keys === 0) return target;
  const isUnfinished = keys !== null && (await listUnfinished(target)).length > 0;
  if (keys === 1 && isUnfinished) {
    // That list is the only key, so the earlier import left nothing behind.
    await updateUnfinished(target, 'UNLINK');
    return target;
  }
  const policies = isUnfinished
    ? 'An earlier import did not finish. To repeat it and overwrite existing keys, pass --on-conflict replace'
    : 'To add only the missing keys, pass --on-conflict skip; it never updates a key, even one from an earlier import. To also overwrite existing keys, pass --on-conflict replace';
  const reason =
    keys === null
      ? 'cannot verify this because a Redis server is unreachable'
      : `it has ${keys} ${keys === 1 ? 'key' : 'keys'}. ${policies}. If none of its data is needed, run FLUSHALL on each of its proxies`;
  throw new AdminError('IMPORT', `cluster ${name} must be empty: ${reason}`);
}

/** The signal aborts only the initial discovery of the source. Later checks must still run after it. */
async function startSession(
  source: ImportSource,
  target: ImportTarget,
  prepare: (servers: readonly SourceServer[]) => Promise<ImportTarget>,
  signal: AbortSignal,
): Promise<ImportSession> {
  let isStarted = false;
  const servers: ImportSource['servers'] = () =>
    isStarted ? source.servers() : unlessAborted(signal, INCOMPLETE, () => source.servers());
  const session = await ImportSession.start({ name: source.name, servers }, target, (found) =>
    unlessAborted(signal, INCOMPLETE, () => prepare(found)),
  );
  isStarted = true;
  return session;
}
