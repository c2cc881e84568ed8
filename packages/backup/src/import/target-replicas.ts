// An import writes directly to the masters, so the cluster's durability setting does not cover it. Without this wait,
// a failover just after a successful import could promote a replica that lacks its data.
import { AdminError, type NodeAccess } from '@undermoon/admin';
import { throwIfAborted, withProbe } from '@undermoon/admin/internal';
import { BrokerClientError } from '@undermoon/broker-api/client';
import {
  hasReached,
  type NodeAddress,
  type NodeMeta,
  parsePosition,
  type ReplicationPosition,
} from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import { withClient } from './import-client.ts';

const TIMEOUT_MS = 30_000;
const POLL_INTERVAL_MS = 50;

interface Target {
  /** The masters that were written to. */
  readonly nodes: readonly NodeMeta[];
  readonly access: NodeAccess;
  masters(): Promise<readonly NodeMeta[]>;
}

/**
 * Waits until each replica that could be promoted has all that its master has now, or can no longer be promoted.
 * @throws AdminError IMPORT after `timeoutMs`, or if a master is replaced meanwhile; INTERRUPTED
 */
export async function waitUntilReplicated(
  target: Target,
  signal: AbortSignal,
  timeoutMs: number = TIMEOUT_MS,
): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  const positions = new Map<NodeAddress, ReplicationPosition>();
  let masters = target.nodes;
  for (;;) {
    masters = await target.masters().catch((error: unknown) => {
      if (error instanceof BrokerClientError) return masters;
      throw error;
    });
    const behind = await Promise.all(
      target.nodes.map(async ({ address }) => {
        const master = masters.find((node) => node.address === address);
        if (master === undefined) {
          const message = `the master ${address} was replaced before its replicas were known to have the imported data`;
          throw new AdminError('IMPORT', message);
        }
        if (!master.sync?.inSync.length) return [];
        const position = positions.get(address) ?? (await fetchPosition(address, target.access));
        positions.set(address, position);
        return listReplicasBehind(master, position, target.access);
      }),
    ).then((lists) => lists.flat());
    if (behind.length === 0) return;
    if (performance.now() > deadline) {
      throw new AdminError(
        'IMPORT',
        `the imported data has not reached ${behind.join(', ')}, so a failover could lose it. Wait until "undermoon status" shows all replicas in sync, and try again`,
      );
    }
    await sleep(systemClock, POLL_INTERVAL_MS, signal);
    throwIfAborted(signal);
  }
}

function fetchPosition(address: NodeAddress, access: NodeAccess): Promise<ReplicationPosition> {
  return withClient(address, access, async (client) =>
    parsePosition(parseInfo(await client.callText('INFO', 'replication'))),
  );
}

async function listReplicasBehind(
  { sync }: NodeMeta,
  master: ReplicationPosition,
  access: NodeAccess,
): Promise<NodeAddress[]> {
  const replicas = sync?.inSync.map(({ node }) => node) ?? [];
  const infos = await Promise.all(
    replicas.map((address) =>
      withProbe(address, access, (probe) => probe.queryFields('INFO', 'replication')),
    ),
  );
  return replicas.filter((_, index) => {
    const info = infos[index] ?? null;
    return info === null || !hasReached(parsePosition(info), master);
  });
}
