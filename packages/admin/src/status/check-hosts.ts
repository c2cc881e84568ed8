import type { ResourceCheck } from '@undermoon/broker-api/client';

import { runAbortable, type AdminOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { addLastCopyRisks } from './host-risks.ts';
import { takeSnapshot } from './inspector.ts';
import { describeMetadataConflicts, type Snapshot } from './snapshot.ts';

/**
 * Finds the hosts that must not fail now, because no spare proxy could replace them or because
 * they hold the only complete copy of some keys.
 * @throws AdminError REFUSED if that cannot be determined
 */
export function checkHosts(options: AdminOptions): Promise<ResourceCheck> {
  return runAbortable(options, [], async ({ broker, credentials }) => {
    const snapshot = await takeSnapshot(broker, credentials);
    checkConclusive(snapshot);
    const [resources, store] = await Promise.all([broker.checkResources(), broker.store()]);
    const hosts = new Map([...store.proxies].map(([address, { host }]) => [address, host]));
    return addLastCopyRisks(resources, snapshot, hosts);
  });
}

function checkConclusive({ differences, proxies }: Snapshot): void {
  if (differences.length > 0)
    throw new AdminError('REFUSED', describeMetadataConflicts(differences));
  const locked = proxies
    .flatMap(({ cluster, nodes }) => (cluster === null ? [] : nodes))
    .find(({ requiresAuth }) => requiresAuth);
  if (locked === undefined) return;
  const message = `Redis server ${locked.address} requires a password. Set UNDERMOON_BACKEND_PASSWORD`;
  throw new AdminError('REFUSED', message);
}
