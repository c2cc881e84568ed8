// A cut-over also makes the replicas of the source reject writes, which takes effect when one of them is promoted.
import { AdminError } from '@undermoon/admin';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';

import { checkMayFence } from './preflight.ts';
import {
  createProbe,
  querySource,
  resolvePeerAddress,
  retryWhileStalled,
  type SourceServer,
} from './source-server.ts';

/** The replicas of some source servers. */
export interface SourceReplicas {
  /** Those whose settings can be changed. */
  readonly replicas: readonly SourceServer[];
  /** Why that is not possible for each of the others. */
  readonly problems: readonly string[];
}

/** A replica, as its master or its broker lists it. */
interface Listed {
  readonly address: NodeAddress;
  /** The replication ID of its master, or `null` if the broker vouches for it. */
  readonly replicationId: string | null;
  /** True if it is waiting for a full sync, or receiving one. */
  readonly isSyncing?: boolean;
}

/** Finds the replicas of the servers, and their replicas in turn. It logs in to them as to their masters. */
export async function findReplicas(masters: readonly SourceServer[]): Promise<SourceReplicas> {
  const replicas: SourceServer[] = [];
  const problems: string[] = [];
  const seen = new Set(masters.map(({ address }) => address));
  const visit = async (master: SourceServer, listed: Listed): Promise<void> => {
    if (seen.has(listed.address)) return;
    seen.add(listed.address);
    const replica = { ...master, address: listed.address };
    try {
      const info = await fetchReplication(replica);
      checkIdentity(listed, info);
      await checkMayFence(replica);
      replicas.push(replica);
      await visitReplicas(replica, info);
    } catch (error) {
      if (!(error instanceof AdminError)) throw error;
      problems.push(`the replica ${listed.address} of ${master.address} (${error.message})`);
    }
  };
  const visitReplicas = (
    master: SourceServer,
    info: ReadonlyMap<string, string>,
  ): Promise<unknown> =>
    Promise.all(listReplicas(master, info).map((listed) => visit(master, listed)));
  await Promise.all(
    masters.map(async (master) =>
      visitReplicas(master, await retryWhileStalled(() => fetchReplication(master))),
    ),
  );
  return { replicas, problems };
}

/**
 * Like `findReplicas`, for a cut-over.
 * @param onWarning Accepts replicas that would stay writable. With `null`, they are an error.
 * @throws AdminError IMPORT
 */
export async function findReplicasToFence(
  masters: readonly SourceServer[],
  onWarning: ((message: string) => void) | null,
): Promise<readonly SourceServer[]> {
  const { replicas, problems } = await findReplicas(masters);
  if (problems.length === 0) return replicas;
  const message = `after a failover, the source would accept writes again, because the cut-over cannot reconfigure ${problems.join(' or ')}`;
  const advice =
    'Make each replica accessible like its master, or stop it, or add --allow-writable-replicas';
  if (onWarning === null) throw new AdminError('IMPORT', `${message}. ${advice}`);
  onWarning(message);
  return replicas;
}

async function fetchReplication(server: SourceServer): Promise<ReadonlyMap<string, string>> {
  const probe = createProbe(server);
  const querying = querySource(server.address, probe, 'INFO', 'replication');
  return parseInfo(getReplyText(await querying.finally(() => probe.close())) ?? '');
}

function listReplicas(master: SourceServer, info: ReadonlyMap<string, string>): Listed[] {
  if (master.replicas !== undefined)
    return master.replicas.map((address) => ({ address, replicationId: null }));
  return [...info].flatMap(([name, value]) => {
    // Tools that read the replication stream, such as this one, announce no port.
    const [, ip, port, state] = /^ip=([^,]+),port=([1-9]\d*),state=(\w+)/.exec(value) ?? [];
    if (!/^slave\d+$/.test(name) || ip === undefined) return [];
    const address = resolvePeerAddress(master, ip, port);
    const replicationId = info.get('master_replid') ?? '';
    return address === null ? [] : [{ address, replicationId, isSyncing: state !== 'online' }];
  });
}

/** Behind NAT or a tunnel, the address that a master reports can lead to an unrelated server. */
function checkIdentity(
  { replicationId, isSyncing }: Listed,
  info: ReadonlyMap<string, string>,
): void {
  if (replicationId === null) return;
  // It gets the ID only once it has loaded the snapshot, which can be after its master lists it as online.
  const lacksId =
    info.get('master_link_status') === 'down' &&
    (isSyncing === true || info.get('master_sync_in_progress') === '1');
  if (info.get('role') !== 'slave' || !(lacksId || info.get('master_replid') === replicationId))
    throw new AdminError('IMPORT', 'from this host, its address leads to another server');
}
