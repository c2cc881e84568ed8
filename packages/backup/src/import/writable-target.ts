// What every import and restore checks about its cluster before it writes.
import { AdminError } from '@undermoon/admin';
import {
  countKeys,
  hasMigrations,
  toClusterName,
  unlessAborted,
  type Context,
} from '@undermoon/admin/internal';
import {
  getKeyPlacement,
  type ClusterMeta,
  type ClusterName,
  type NodeMeta,
} from '@undermoon/cluster-meta';

import type { PrefixRules } from '../prefix-rules.ts';
import type { CommonImportOptions } from './import-options.ts';
import type { ImportTarget } from './import-target.ts';
import { INTERRUPTED_COPY } from './outcome.ts';
import { checkPrefixes, outlastPrefixChange, watchPrefixes } from './prefix-change.ts';
import { checkTargets } from './preflight.ts';
import { checkNoLease, TargetLease, type LeaseKind } from './target-lease.ts';
import { checkMaySkip, listUnfinished, updateUnfinished } from './unfinished-imports.ts';

/** A cluster that no other import or restore writes to. */
export interface LeasedTarget extends ImportTarget {
  readonly lease: TargetLease;
}

/**
 * Waits for a change of the cluster's key prefixes to end.
 * @throws AdminError IMPORT unless the cluster exists and has no migrations
 */
export async function resolveTarget(context: Context, name: ClusterName): Promise<ImportTarget> {
  const access = context.access.servers;
  const fetchCluster = async (expected?: PrefixRules): Promise<ClusterMeta> => {
    const cluster = await requireCluster(context, name);
    checkPrefixes(cluster, expected);
    return cluster;
  };
  const cluster = await outlastPrefixChange(context.signal, () => fetchCluster());
  const nodes = listMasters(cluster);
  if (hasMigrations(nodes))
    throw new AdminError('IMPORT', `cannot import into cluster ${name} during a slot migration`);
  const masters = async (): Promise<readonly NodeMeta[]> =>
    listMasters(await fetchCluster(cluster.config));
  return { name, nodes, placement: getKeyPlacement(cluster.config), access, masters };
}

async function requireCluster({ broker }: Context, name: ClusterName): Promise<ClusterMeta> {
  const cluster = await broker.cluster(name);
  if (cluster === null) throw new AdminError('IMPORT', `cluster ${name} not found`);
  return cluster;
}

function listMasters({ nodes }: ClusterMeta): readonly NodeMeta[] {
  return nodes.filter(({ role, slots }) => role === 'master' && slots.length > 0);
}

/**
 * Makes the checks of `withLeasedTarget`, for a plan.
 * @throws AdminError IMPORT
 */
export async function resolveWritableTarget(
  context: Context,
  options: CommonImportOptions,
): Promise<ImportTarget> {
  const target = await resolveCheckedTarget(context, options);
  await checkNoLease(target);
  await checkConflicts(target, options);
  return target;
}

/**
 * Runs `work` with the lease on a cluster whose servers allow an import. With `onConflict: 'fail'`, they must be empty.
 * @throws AdminError IMPORT
 */
export async function withLeasedTarget<T>(
  context: Context,
  options: CommonImportOptions,
  kind: LeaseKind,
  work: (target: LeasedTarget) => Promise<T>,
): Promise<T> {
  // This comes first, so that nobody is advised to flush a cluster that is being written to.
  const [target, lease] = await outlastPrefixChange(context.signal, () =>
    acquireTarget(context, options, kind),
  );
  try {
    const masters = (): Promise<readonly NodeMeta[]> => fetchLeasedMasters(context, target);
    lease.endOnFailure((ended) => watchPrefixes(masters, ended));
    await checkConflicts(target, options);
    return await work({ ...target, masters, lease });
  } finally {
    await lease.release();
  }
}

/** A master refuses a change of the prefixes while it sees the lease, so only one that has got past that ends the import. */
async function fetchLeasedMasters(
  context: Context,
  { name, placement }: ImportTarget,
): Promise<readonly NodeMeta[]> {
  const cluster = await requireCluster(context, name);
  const { prefixChange, ...config } = cluster.config;
  const checked = prefixChange?.phase === 'deleting' ? cluster : { ...cluster, config };
  checkPrefixes(checked, { keyPrefixes: placement.prefixes });
  return listMasters(cluster);
}

/** The prefixes are read again with the lease, so any later change can see that on the masters. */
async function acquireTarget(
  context: Context,
  options: CommonImportOptions,
  kind: LeaseKind,
): Promise<[ImportTarget, TargetLease]> {
  const target = await resolveCheckedTarget(context, options);
  const lease = await TargetLease.acquire(target, kind);
  try {
    await target.masters();
    return [target, lease];
  } catch (error) {
    await lease.release();
    throw error;
  }
}

async function resolveCheckedTarget(
  context: Context,
  { cluster, databases }: CommonImportOptions,
): Promise<ImportTarget> {
  const target = { ...(await resolveTarget(context, toClusterName(cluster))), databases };
  await unlessAborted(context.signal, INTERRUPTED_COPY, () => checkTargets(target));
  return target;
}

async function checkConflicts(
  target: ImportTarget,
  { onConflict = 'fail' }: CommonImportOptions,
): Promise<void> {
  if (onConflict === 'skip') await checkMaySkip(target);
  if (onConflict !== 'fail') return;
  const keys = await countKeys(target.nodes, target.access);
  if (keys === 0) return;
  const isUnfinished = keys !== null && (await listUnfinished(target)).length > 0;
  // If that list is the only key, the earlier import left nothing behind.
  if (keys === 1 && isUnfinished) return updateUnfinished(target, 'UNLINK');
  const policies = isUnfinished
    ? 'An earlier import did not finish. To repeat it and overwrite existing keys, pass --on-conflict replace'
    : 'To add only the missing keys, pass --on-conflict skip; it never updates a key, even one from an earlier import. To also overwrite existing keys, pass --on-conflict replace';
  const reason =
    keys === null
      ? 'cannot verify this because a Redis server is unreachable'
      : `it has ${keys} ${keys === 1 ? 'key' : 'keys'}. ${policies}. If none of its data is needed, run FLUSHALL on each of its proxies`;
  throw new AdminError('IMPORT', `cluster ${target.name} must be empty: ${reason}`);
}
