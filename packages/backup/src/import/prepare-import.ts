// The checks and the bookkeeping that precede the first write of an import from running sources.
import { AdminError } from '@undermoon/admin';
import { countEvictedKeys, throwIfAborted, type Context } from '@undermoon/admin/internal';
import { KeyOwners, type LeftOut } from '@undermoon/migration';

import { findDuplicates } from './duplicates.ts';
import { ExistingKeys } from './existing-keys.ts';
import type { CommonImportOptions, ExtraPolicy } from './import-options.ts';
import { ImportRecords } from './import-records.ts';
import type { ImportSource } from './import-source.ts';
import { estimateSources } from './key-memory.ts';
import { describeLeftBehind, findMissingIndexes } from './left-behind.ts';
import { addOutcome, NOTHING_WRITTEN } from './outcome.ts';
import { checkDatabases, checkLibraries, checkSource } from './preflight.ts';
import { checkClocks } from './source-clock.ts';
import { findReplicasToFence } from './source-replicas.ts';
import { listDatabases, type SourceServer } from './source-server.ts';
import { getTargetDatabase } from './target-clients.ts';
import { checkMemory, fetchMasters, type Master } from './target-memory.ts';
import { listUnfinished, updateUnfinished } from './unfinished-imports.ts';
import type { LeasedTarget } from './writable-target.ts';

interface PrepareOptions extends CommonImportOptions {
  readonly cutOver?: boolean | undefined;
  readonly onExtra?: ExtraPolicy | undefined;
  readonly allowClockSkew?: boolean | undefined;
  readonly allowWritableReplicas?: boolean | undefined;
  readonly source: ImportSource;
  readonly servers: readonly SourceServer[];
  readonly target: LeasedTarget;
  readonly onWarning: (message: string) => void;
}

/** An import whose transfers can start. */
export interface PreparedImport {
  readonly servers: readonly SourceServer[];
  readonly target: LeasedTarget & { readonly owners: KeyOwners };
  /** The masters whose memory is to be watched, before the first write. */
  readonly masters: readonly Master[];
  readonly evictedBefore: number | null;
  /** What is known in advance to be left out. */
  readonly leftOut: readonly LeftOut[];
  /** Records how the import has ended. Call it once the transfers have stopped. */
  recordEnd(isComplete: boolean): Promise<void>;
}

const NAMED_MAX = 10;

/**
 * Checks both sides, and records in the cluster that the import has begun.
 * @throws AdminError IMPORT or INTERRUPTED
 */
export async function prepareImport(
  context: Context,
  options: PrepareOptions,
): Promise<PreparedImport> {
  const { servers, target, onConflict = 'fail', onDuplicate, onExtra, onWarning } = options;
  const { signal } = context;
  const evictedBefore = await countEvictedKeys(target.nodes, target.access);
  // An empty cluster has nothing to lose, and may be a smaller cache.
  const masters = options.force === true ? [] : await fetchMasters(target);
  const verify = async (): Promise<void> => {
    if (options.allowClockSkew !== true) await checkClocks(servers, target);
  };
  await checkServers(context, options);
  await addOutcome(verify(), NOTHING_WRITTEN);
  if (masters.some(({ keyCount }) => keyCount > 0))
    checkMemory(await estimateSources(servers, target, onConflict, signal));
  const reportDuplicates = async (): Promise<void> =>
    (await findDuplicates(servers, target, signal)).report(onDuplicate, onWarning);
  await addOutcome(reportDuplicates(), NOTHING_WRITTEN);
  for (const warning of await describeLeftBehind(options.source, servers, target, context))
    onWarning(warning);
  const leftOut = await findMissingIndexes(servers, target);

  const owners = new KeyOwners();
  const records = new ImportRecords(target, target.lease.taskId);
  const isReplacing = onConflict === 'replace';
  if (onConflict !== 'fail') {
    const earlier = await records.findEarlier(servers, await listUnfinished(target), isReplacing);
    const existing = new ExistingKeys({ target, servers, earlier, isReplacing, onExtra, signal });
    await existing.register(owners);
    if (existing.deleted.count > 0)
      onWarning(
        `deleting the keys that the source no longer has: ${existing.deleted.format(NAMED_MAX)}`,
      );
    await target.lease.confirm();
    await existing.sweep();
  }
  throwIfAborted(signal);
  await target.lease.watch(listDatabases(servers).map((one) => getTargetDatabase(target, one)));
  const names = [...new Set(servers.map(({ source, address }) => source ?? address))];
  await updateUnfinished(target, 'SADD', names);
  await records.begin(servers, onConflict === 'fail');
  return {
    servers,
    target: { ...target, owners, onDuplicate, onWarning, verify },
    masters,
    evictedBefore,
    leftOut,
    async recordEnd(isComplete) {
      if (isComplete) await updateUnfinished(target, 'SREM', names);
      await records.end(
        servers,
        owners.listWritten(),
        await target.masters().catch(() => target.nodes),
      );
    },
  };
}

async function checkServers({ access }: Context, options: PrepareOptions): Promise<void> {
  const { servers, target, cutOver = false } = options;
  if (servers.some((server) => target.nodes.some(({ address }) => address === server.address)))
    throw new AdminError('IMPORT', `cannot import cluster ${target.name} into itself`);
  await Promise.all(servers.map((server) => checkSource(server, cutOver)));
  await checkDatabases(target, access.proxies, listDatabases(servers));
  await checkLibraries(servers, options.onConflict === 'replace' ? null : target);
  if (cutOver && options.allowWritableReplicas !== true)
    await addOutcome(findReplicasToFence(servers, null), NOTHING_WRITTEN);
}
