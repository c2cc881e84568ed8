import { findBackendInfo } from '@undermoon/cluster-meta';

import { AdminError } from '../errors.ts';
import { withProbe } from '../node-probe.ts';
import { withBrokerRelay } from '../status/broker-relay.ts';
import type { ScalingContext } from './follow-migrations.ts';

/**
 * Rejects an operation whose slot migrations could never start. A proxy that does not reply is no reason to reject it:
 * the migration waits for that proxy and then reports any problem itself.
 * @param nodes The desired number of nodes, or `null` if the operation may migrate slots at any size.
 * @throws AdminError REFUSED
 */
export async function checkMigrationSupport(
  { broker, cluster, access }: ScalingContext,
  nodes: number | null,
): Promise<void> {
  const proxies = withBrokerRelay(access.proxies, broker);
  const members = (await broker.cluster(cluster))?.nodes ?? [];
  const addresses = new Set(members.map(({ proxyAddress }) => proxyAddress));
  const replies = await Promise.all(
    Array.from(addresses, (address) =>
      withProbe(address, proxies, (probe) => probe.queryRaw('UMCTL', 'INFOREPL')),
    ),
  );
  const unsupported = members.find(({ address }) =>
    replies.some((reply) => findBackendInfo(reply, address)?.status?.lacksRunId),
  );
  if (unsupported === undefined) return;
  // Removing nodes without slots needs no migration.
  if (nodes === (await broker.clusterInfo(cluster)).nodeNumberWithSlots) return;
  throw new AdminError(
    'REFUSED',
    `cannot migrate the slots of cluster ${cluster}: server ${unsupported.address} reports no run_id in INFO, as is the case with Kvrocks. Slot migration needs Redis or Valkey. Create a cluster of the desired size and copy the data to it`,
  );
}
