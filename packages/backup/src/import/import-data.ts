import {
  checkNonNegative,
  countEvictedKeys,
  invalidArgument,
  runOperation,
  unlessAborted,
  type Context,
} from '@undermoon/admin/internal';
import type { LeftOut } from '@undermoon/migration';
import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import {
  checkImportOptions,
  COMMON_IMPORT_OPTIONS,
  type CommonImportOptions,
  type ExtraPolicy,
} from './import-options.ts';
import { ImportSession, INCOMPLETE_TARGET, type ImportProgress } from './import-session.ts';
import type { ImportTarget } from './import-target.ts';
import { parseImportSources, type ImportSource } from './import-source.ts';
import { addOutcome, INTERRUPTED_COPY } from './outcome.ts';
import { outlastPrefixChange } from './prefix-change.ts';
import { prepareImport, type PreparedImport } from './prepare-import.ts';
import { retryWhileStalled } from './source-server.ts';
import type { FencedServer } from './source-writes.ts';
import { MemoryGuard, type Master } from './target-memory.ts';
import { withLeasedTarget } from './writable-target.ts';

/** The state of an import. */
export interface ImportReport {
  /** One entry per source server, database and destination server. */
  readonly transfers: readonly ImportProgress[];
  /** Keys that the cluster has evicted since the import began; `null` if a server did not report it. */
  readonly evictedKeys: number | null;
  /** Keys that were not imported because the cluster had them, with `onConflict: 'skip'`. */
  readonly skippedKeys: number;
  /** What was not imported, such as search indexes and keys with a reserved name. Empty until the import has ended. */
  readonly leftOut: readonly LeftOut[];
  /** The masters and replicas of the source that reject writes. Empty until a cut-over has ended. */
  readonly fenced: readonly FencedServer[];
}

/** Progress of `importData`. */
export type ImportEvent =
  /** Twice a second. */
  | { readonly type: 'progress'; readonly transfers: readonly ImportProgress[] }
  /** `in-sync`: every key was copied or deferred, and writes are being replicated. `stopping`: the last writes are awaited. */
  | ({ readonly type: 'in-sync' | 'stopping' } & ImportReport)
  /**
   * Before anything is written: the sources have duplicates, scripts or ACL users, or extra keys will be
   * deleted. Later: a source is being synced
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
   * Once in sync, makes the source and its replicas reject writes, waits for the last ones, and resolves. A cut-over
   * that fails or is aborted is rolled back. Without this option, writes are replicated until
   * `signal` is aborted, and the call then resolves when the last of them has arrived.
   */
  readonly cutOver?: boolean | undefined;
  /**
   * For keys that an earlier import of the same source may have copied, and that the source lacks now. Default: with
   * `onConflict: 'replace'`, those that the source is known to have deleted are deleted. Any others are an error.
   */
  readonly onExtra?: ExtraPolicy | undefined;
  /** Imports keys that expire even if the clocks of both sides differ by over two seconds. Default: false. */
  readonly allowClockSkew?: boolean | undefined;
  /** Cuts over even if a replica of the source cannot be made to reject writes. Default: false. */
  readonly allowWritableReplicas?: boolean | undefined;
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

/** The options that do not apply to `verifyImport`. */
const LIVE_OPTIONS = [
  'cutOver',
  'bytesPerSecond',
  'forceSignal',
  'onProgress',
  'onExtra',
  'allowClockSkew',
  'allowWritableReplicas',
] as const;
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
 * @throws AdminError IMPORT, also if another import or restore is running or the cluster is flushed meanwhile; SOURCE_SLOW, BROKER or INTERRUPTED
 */
export function importData(options: ImportOptions): Promise<ImportReport> {
  return runOperation(options, [...SOURCE_OPTIONS, ...LIVE_OPTIONS], async (context) => {
    const source = resolveSource(options, context);
    checkNonNegative('bytesPerSecond', options.bytesPerSecond);
    if (![undefined, 'delete', 'keep'].includes(options.onExtra))
      throw invalidArgument('onExtra', 'delete or keep', options.onExtra);
    const onWarning = (message: string): void => options.onProgress?.({ type: 'warning', message });
    return withLeasedTarget(context, options, 'import', async (target) => {
      const prepared = await unlessAborted(context.signal, INTERRUPTED_COPY, async () => {
        const servers = await outlastPrefixChange(context.signal, () =>
          retryWhileStalled(() => source.servers()),
        );
        return prepareImport(context, { ...options, source, servers, target, onWarning });
      });
      return runSession(source, prepared, { ...options, signal: context.signal }, onWarning);
    });
  });
}

async function runSession(
  source: ImportSource,
  prepared: PreparedImport,
  options: ImportOptions & { readonly signal: AbortSignal },
  onWarning: (message: string) => void,
): Promise<ImportReport> {
  const { target, masters, evictedBefore } = prepared;
  const { signal, allowWritableReplicas, onProgress: emit = () => undefined } = options;
  const { forceSignal = new AbortController().signal } = options;
  const session = new ImportSession(source, prepared.servers, target);
  const createReport = async (leftOut: readonly LeftOut[] = []): Promise<ImportReport> => {
    const evicted = await countEvictedKeys(target.nodes, target.access);
    const evictedKeys = evicted === null || evictedBefore === null ? null : evicted - evictedBefore;
    const { progress: transfers, fenced } = session;
    return { transfers, evictedKeys, skippedKeys: target.owners.skippedCount, leftOut, fenced };
  };
  const reportProgress = (): void => {
    if (!signal.aborted) emit({ type: 'progress', transfers: session.progress });
  };
  const timer = setInterval(reportProgress, PROGRESS_INTERVAL_MS);
  let isComplete = false;
  try {
    session.setSpeed(options.bytesPerSecond ?? 0);
    reportProgress();
    const copying = unlessAborted(signal, INTERRUPTED_COPY, () => session.ready());
    await unlessFull(target, masters, copying);
    emit({ type: 'in-sync', ...(await createReport()) });
    if (options.cutOver === true)
      await session.cutOver({ signal, forceSignal, onWarning, allowWritableReplicas });
    else {
      await unlessFull(target, masters, session.follow(signal));
      emit({ type: 'stopping', ...(await createReport()) });
      const end = (): Promise<void> =>
        unlessFull(target, masters, session.catchUp(CATCH_UP_TIMEOUT_MS));
      await unlessAborted(forceSignal, 'interrupted: the last writes may be missing', end);
    }
    isComplete = true;
    return await createReport([...prepared.leftOut, ...session.leftOut]);
  } finally {
    clearInterval(timer);
    await session.stop();
    // This changes no outcome: a complete import is complete, and a cut-over is in effect, even if it fails.
    await unlessAborted(forceSignal, 'interrupted', () => prepared.recordEnd(isComplete)).catch(
      (error: unknown) => {
        if (isComplete) onWarning(`cannot record that the import has finished: ${String(error)}`);
      },
    );
  }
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
export function resolveSource(
  options: Omit<ImportOptions, 'broker' | 'cluster'>,
  { access }: Pick<Context, 'access'>,
): ImportSource {
  const { sourcePassword: password, sourceToken: token, sentinelPassword, databases } = options;
  const urls = checkImportOptions(options, 'source', options.source);
  return parseImportSources(urls, { password, token, sentinelPassword, databases, access });
}
