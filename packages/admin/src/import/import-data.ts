import type { ClusterName, NodeMeta } from '@undermoon/cluster-meta';

import { unlessAborted } from '../abort.ts';
import {
  checkNonNegative,
  runOperation,
  toClusterName,
  type ClusterOptions,
  type Context,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { countEvictedKeys, countKeys } from '../key-counts.ts';
import { hasMigrations } from '../migrations/slot-ownership.ts';
import { ImportSession, type ImportProgress, type ImportTarget } from './import-session.ts';
import { parseImportSource, type ImportSource } from './import-source.ts';
import { checkSource, checkTargets } from './preflight.ts';
import { listDatabases, type SourceServer } from './source-server.ts';
import { fetchKeyPrefixes } from './target-databases.ts';

/** The state of an import. */
export interface ImportReport {
  /** One entry per source server, database and destination server. */
  readonly transfers: readonly ImportProgress[];
  /** Keys that the cluster has evicted since the import began; `null` if a server did not report it. */
  readonly evictedKeys: number | null;
}

/** Progress of `importData`. */
export type ImportEvent =
  /** Twice a second. */
  | { readonly type: 'progress'; readonly transfers: readonly ImportProgress[] }
  /** `in-sync`: every key was copied or deferred, and writes are being replicated. `stopping`: the last writes are awaited. */
  | ({ readonly type: 'in-sync' | 'stopping' } & ImportReport)
  /** Rolling back a failed cut-over is taking longer, or has succeeded after all. */
  | { readonly type: 'warning'; readonly message: string };

/** Options of `importData`. */
export interface ImportOptions extends ClusterOptions {
  /**
   * `redis://[user:password@]host:port` or `rediss://…` for a server or any node of a Redis Cluster;
   * `http[s]://[:password@]broker:port[/path]/cluster` for an undermoon cluster. With `https`, the options `tls` and
   * `backendTls` apply to that cluster too.
   */
  readonly source: string;
  /** The password of the source's Redis servers, if `source` contains none. */
  readonly sourcePassword?: string | undefined;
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
/** Large values that were modified continuously are only copied during the final catch-up. */
const CATCH_UP_TIMEOUT_MS = 600_000;
const INCOMPLETE = 'interrupted: not every key was copied';

/**
 * Copies a running Redis server or cluster into an empty cluster and replicates its writes.
 * @throws AdminError IMPORT, SOURCE_SLOW, BROKER or INTERRUPTED
 */
export function importData(options: ImportOptions): Promise<ImportReport> {
  const own = [
    'cluster',
    'source',
    'sourcePassword',
    'sourceToken',
    'cutOver',
    'bytesPerSecond',
    'forceSignal',
    'onProgress',
  ] as const;
  return runOperation(options, own, async (context) => {
    const { signal } = context;
    const source = parseImportSource(options.source, {
      password: options.sourcePassword,
      token: options.sourceToken,
      access: context.access,
    });
    checkNonNegative('bytesPerSecond', options.bytesPerSecond);
    const target = await resolveEmptyTarget(context, toClusterName(options.cluster));
    const countEvicted = (): Promise<number | null> =>
      countEvictedKeys(target.nodes, target.access);
    const evictedBefore = await countEvicted();
    const prepare = async (servers: readonly SourceServer[]): Promise<ImportTarget> => {
      if (servers.some((server) => target.nodes.some(({ address }) => address === server.address)))
        throw new AdminError('IMPORT', `cannot import cluster ${target.name} into itself`);
      await Promise.all(servers.map((server) => checkSource(server, options.cutOver === true)));
      const keyPrefixes = await fetchKeyPrefixes(
        target,
        context.access.proxies,
        listDatabases(servers),
      );
      return { ...target, keyPrefixes };
    };
    const session = await startSession(source, target, prepare, signal);
    const createReport = async (): Promise<ImportReport> => {
      const evicted = await countEvicted();
      const evictedKeys =
        evicted === null || evictedBefore === null ? null : evicted - evictedBefore;
      return { transfers: session.progress, evictedKeys };
    };
    const emit = options.onProgress ?? (() => undefined);
    const reportProgress = (): void => {
      if (!signal.aborted) emit({ type: 'progress', transfers: session.progress });
    };
    const timer = setInterval(reportProgress, PROGRESS_INTERVAL_MS);
    try {
      session.setSpeed(options.bytesPerSecond ?? 0);
      reportProgress();
      await unlessAborted(signal, INCOMPLETE, () => session.ready());
      emit({ type: 'in-sync', ...(await createReport()) });
      const { forceSignal = new AbortController().signal } = options;
      if (options.cutOver === true) {
        const onWarning = (message: string): void => emit({ type: 'warning', message });
        await session.cutOver({ signal, forceSignal, onWarning });
      } else {
        await session.follow(signal);
        emit({ type: 'stopping', ...(await createReport()) });
        await unlessAborted(forceSignal, 'interrupted: the last writes may be missing', () =>
          session.catchUp(CATCH_UP_TIMEOUT_MS),
        );
      }
      return await createReport();
    } finally {
      clearInterval(timer);
      await session.stop();
    }
  });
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

/** Like `resolveTarget`, but also checks the cluster's servers and requires them to be empty. */
export async function resolveEmptyTarget(
  context: Context,
  name: ClusterName,
): Promise<ImportTarget> {
  const target = await resolveTarget(context, name);
  await unlessAborted(context.signal, INCOMPLETE, () => checkTargets(target));
  const keys = await countKeys(target.nodes, target.access);
  if (keys === 0) return target;
  const reason =
    keys === null
      ? 'cannot verify this because a Redis server is unreachable'
      : `it has ${keys} ${keys === 1 ? 'key' : 'keys'}. To delete them, run FLUSHALL on each of its proxies`;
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
