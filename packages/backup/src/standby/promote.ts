import type { ClusterOptions } from '@undermoon/admin';
import { findServiceObstacle, runOperation } from '@undermoon/admin/internal';
import type { BrokerClient, RoleStatus } from '@undermoon/broker-api/client';

import { getCluster } from '../archiver/cluster-archive.ts';
import { BackupError } from '../errors.ts';
import { KEEPS_DATA } from './break-guard.ts';
import { waitUntil, type WaitOptions } from './wait-until.ts';

const NOT_RUNNING =
  'the standby\'s process is not running. Start "undermoon standby run" again, with the same arguments';

/** Options of `promoteStandby`. It needs an `admin` token. */
export interface PromoteOptions extends ClusterOptions, WaitOptions {
  /** Does not wait for the primary's demotion, and loses the writes that the archive lacks. Default: false. */
  readonly force?: boolean | undefined;
  /** With `force`, does not use the archive at all. A primary that returns then keeps taking writes. Default: false. */
  readonly unfenced?: boolean | undefined;
}

/**
 * Returns the progress of a standby.
 * @throws BackupError REFUSED if the cluster is not one
 */
export function getStandby(options: ClusterOptions): Promise<RoleStatus> {
  return runOperation(options, ['cluster'], ({ broker }) =>
    requireStandby(broker, options.cluster),
  );
}

/**
 * Makes a standby a primary, and resolves once all its shards serve clients. The process of `runStandby` does the work,
 * and marks the archive, which fences the old primary. It waits for the final point of a demoted primary, unless it is
 * forced or the standby has stopped at a given time. An abort or a timeout withdraws the request, but a promotion that has
 * marked the archive finishes anyway.
 * @throws BackupError REFUSED if the cluster is no standby or the promotion has failed, TIMEOUT or INTERRUPTED
 */
export function promoteStandby(options: PromoteOptions): Promise<void> {
  const names = ['cluster', 'force', 'unfenced', 'timeoutMs', 'onWait'] as const;
  return runOperation(options, names, async (context) => {
    const { broker } = context;
    const { cluster, force = false, unfenced = false } = options;
    if (unfenced && !force)
      throw new BackupError('INVALID_ARGUMENT', 'options.unfenced needs options.force');
    await waitUntil(options, async () =>
      findObstacle(await requireStandby(broker, cluster), force),
    );
    const request = (mode: RoleStatus['promotion']): Promise<void> =>
      broker.call('requestPromotion', { params: { name: cluster }, body: { mode } });
    await request(unfenced ? 'unfenced' : force ? 'forced' : 'planned');
    try {
      await waitUntil(options, async () => checkProgress(await findRole(broker, cluster)));
    } catch (error) {
      // The broker's refusal means that the promotion has just succeeded, and otherwise the request expires.
      await request(null).catch(() => undefined);
      if ((await findRole(broker, cluster)) !== undefined) throw error;
    }
    await getCluster(broker, cluster);
    await waitUntil(options, async () => {
      const obstacle = await findServiceObstacle(context, cluster);
      return (
        obstacle && `cluster ${cluster} is promoted, but does not serve all slots yet: ${obstacle}`
      );
    });
  });
}

export async function findRole(
  broker: BrokerClient,
  name: string,
): Promise<RoleStatus | undefined> {
  return (await broker.call('clusterRoles')).roles.find(({ cluster }) => cluster === name);
}

async function requireStandby(broker: BrokerClient, name: string): Promise<RoleStatus> {
  const status = await findRole(broker, name);
  if (status?.role === 'standby') return status;
  const { role = 'a primary' } = (await getCluster(broker, name)).config;
  throw new BackupError('REFUSED', `cluster ${name} is ${role}, not a standby`);
}

function findObstacle({ isRunning, report }: RoleStatus, isForced: boolean): string | null {
  if (!isRunning) return NOT_RUNNING;
  const cause = report?.error ? `: ${report.error}` : '';
  if (report === null || report.phase === 'loading') return `the standby is still loading${cause}`;
  if (isForced || report.isFinal || report.phase === 'holding') return null;
  // A demotion would not help, and this error has its own advice.
  if (report.error?.startsWith(KEEPS_DATA) === true) return report.error;
  return `the standby does not have the primary's final point${cause}. Run "undermoon standby demote" at the primary, or if that is lost, use options.force`;
}

function checkProgress(status: RoleStatus | undefined): string | null {
  if (status === undefined) return null;
  if (status.promotion !== null)
    return status.isRunning ? 'the promotion is in progress' : NOT_RUNNING;
  const cause = status.promotionError ?? 'the request was withdrawn, or has expired';
  throw new BackupError('REFUSED', `cluster ${status.cluster} was not promoted: ${cause}`);
}
