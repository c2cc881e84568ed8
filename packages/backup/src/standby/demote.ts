import type { ClusterOptions } from '@undermoon/admin';
import { runOperation, waitForProxies, type Context } from '@undermoon/admin/internal';
import type { BackupReport, BrokerClient } from '@undermoon/broker-api/client';
import { nameSome } from '@undermoon/runtime';

import { getCluster } from '../archiver/cluster-archive.ts';
import { BackupError } from '../errors.ts';
import { findBackup } from '../find-backup.ts';
import { findRole } from './promote.ts';
import { waitUntil, type WaitOptions } from './wait-until.ts';

const OPTION_NAMES = ['cluster', 'timeoutMs', 'onWait'] as const;

/** Options of `demoteCluster`. It needs an `admin` token. */
export interface DemoteOptions extends ClusterOptions, WaitOptions {}

/**
 * Makes a cluster refuse writes, and resolves once its archive has every write that it has acknowledged. Its clients are
 * disconnected once, and can then read until a standby is promoted. It can be repeated. After a failure, the cluster may refuse writes already.
 * @returns The time of a final point, in milliseconds since the Unix epoch, and whether a standby has been promoted already.
 * @throws BackupError REFUSED if the cluster is a standby or has no running backup, TIMEOUT or INTERRUPTED
 */
export function demoteCluster(
  options: DemoteOptions,
): Promise<{ readonly time: number; readonly isSuperseded: boolean }> {
  return runOperation(options, OPTION_NAMES, async (context) => {
    const { broker } = context;
    const { cluster } = options;
    const role = await readRole(broker, cluster);
    if (role === 'primary') {
      const backup = await findBackup(broker, cluster);
      if (backup?.report?.mode !== 'continuous' || backup.isStale) {
        const message = `cluster ${cluster} has no running backup, so no standby could get its last writes. Start "undermoon backup run"`;
        throw new BackupError('REFUSED', message);
      }
      await changeRole(broker, cluster, 'primary', 'fenced');
    }
    if (role !== 'demoted') await waitUntil(options, () => findLateProxies(context, cluster));
    const epoch = await changeRole(broker, cluster, 'fenced', 'demoted');
    const { newestTime, isSuperseded = false } = await waitForArchiver(
      broker,
      options,
      'demoted',
      epoch,
    );
    return { time: newestTime ?? 0, isSuperseded };
  });
}

/** Options of `undoDemotion`. It needs an `admin` token. */
export interface UndoDemotionOptions extends DemoteOptions {
  /**
   * Does not wait for the archiver, and ends the cluster's backup to that archive. Use it only if the archive or the
   * promoted standby is gone for good, because nothing then keeps a standby from taking writes too. Default: false.
   */
  readonly force?: boolean | undefined;
}

/**
 * Lets a demoted cluster take writes again, once its archiver has confirmed that no standby has been promoted.
 * @throws BackupError REFUSED if one has or the cluster has no archive, TIMEOUT or INTERRUPTED
 */
export function undoDemotion(options: UndoDemotionOptions): Promise<void> {
  return runOperation(options, [...OPTION_NAMES, 'force'], async (context) => {
    const { broker } = context;
    const { cluster } = options;
    const role = await readRole(broker, cluster);
    if (role !== 'primary' && options.force === true) {
      await changeRole(broker, cluster, 'demoted', 'fenced');
      const body = { from: 'fenced', to: 'primary', leavesArchive: true } as const;
      await broker.call('changeRole', { params: { name: cluster }, body });
    } else if (role !== 'primary') {
      if ((await findRole(broker, cluster))?.isSuperseded === true)
        throw createSupersededError(cluster);
      if ((await getCluster(broker, cluster)).config.backupArchiveId === undefined) {
        const message = `cluster ${cluster} has no archive, so it cannot tell whether a standby is promoted. Run "undermoon backup init" with the archive of its demotion, and start that backup. ${describeForce(cluster)}`;
        throw new BackupError('REFUSED', message);
      }
      const epoch = await changeRole(broker, cluster, 'demoted', 'fenced');
      const report = await waitForArchiver(broker, options, 'fenced', epoch);
      if (report.isSuperseded === true) {
        // A promotion that has yet to finish needs the final point.
        if (role === 'demoted') await changeRole(broker, cluster, 'fenced', 'demoted');
        throw createSupersededError(cluster);
      }
      await changeRole(broker, cluster, 'fenced', 'primary');
    }
    await waitUntil(options, () => findLateProxies(context, cluster));
  });
}

/** Options of `enableStandby`. It needs an `admin` token. */
export interface EnableStandbyOptions extends ClusterOptions {
  /** False takes the permission back. Default: true. */
  readonly isEnabled?: boolean | undefined;
}

/**
 * Lets the archivers of a primary's current archive fence it when a standby is promoted. Otherwise, their `backup` tokens
 * cannot stop its writes.
 * @throws BrokerClientError ARCHIVE_MISMATCH if the cluster has no archive
 */
export function enableStandby(options: EnableStandbyOptions): Promise<void> {
  return runOperation(options, ['cluster', 'isEnabled'], async ({ broker }) => {
    const { cluster: name, isEnabled = true } = options;
    await readRole(broker, name);
    await broker.call('enableStandby', { params: { name }, body: { isEnabled } });
  });
}

function createSupersededError(cluster: string): BackupError {
  const message = `a standby of cluster ${cluster} has been promoted, or has begun to be, so this one stays fenced. If no site takes writes, run "undermoon standby promote ${cluster}" at the other site. Then make this cluster a standby of the new primary. If that site is gone for good, run "undermoon standby demote ${cluster} --undo --force"`;
  return new BackupError('REFUSED', message);
}

function describeForce(cluster: string): string {
  return `If the archive is gone for good, delete the standby, and run "undermoon standby demote ${cluster} --undo --force"`;
}

async function readRole(
  broker: BrokerClient,
  cluster: string,
): Promise<'primary' | 'fenced' | 'demoted'> {
  const { role = 'primary' } = (await getCluster(broker, cluster)).config;
  if (role !== 'standby') return role;
  throw new BackupError(
    'REFUSED',
    `cluster ${cluster} is a standby. Run this at the primary's site`,
  );
}

/** Returns an epoch at which the cluster has the new role. */
async function changeRole(
  broker: BrokerClient,
  name: string,
  from: 'primary' | 'fenced' | 'demoted',
  to: typeof from,
): Promise<number> {
  await broker.call('changeRole', { params: { name }, body: { from, to } });
  return (await getCluster(broker, name)).epoch;
}

/** A proxy that was failed over has no master, and the others refuse what it forwards. */
async function findLateProxies(context: Context, cluster: string): Promise<string | null> {
  const { pending } = await waitForProxies(
    context,
    (proxy) => proxy.cluster === cluster && !proxy.isFailed && { ...proxy, settingProblems: [] },
  );
  if (pending.length === 0) return null;
  return `the new role of cluster ${cluster} is not in effect yet at ${nameSome(pending.map(({ address }) => address))}`;
}

async function waitForArchiver(
  broker: BrokerClient,
  options: DemoteOptions,
  role: BackupReport['role'],
  epoch: number,
): Promise<Partial<BackupReport>> {
  let report: Partial<BackupReport> = {};
  const findObstacle = async (): Promise<string | null> => {
    report = (await findBackup(broker, options.cluster))?.report ?? {};
    if (report.role === role && (report.roleEpoch ?? 0) >= epoch) return null;
    const cause = report.error ? `: ${report.error.replace(/\.$/, '')}` : '';
    return `cluster ${options.cluster} refuses writes, but its archiver has not stored a point since${cause}`;
  };
  const advice = 'Check that "undermoon backup run" of this release is running';
  const wayOut = role === 'fenced' ? `. ${describeForce(options.cluster)}` : '';
  await waitUntil(options, findObstacle, advice + wayOut);
  return report;
}
