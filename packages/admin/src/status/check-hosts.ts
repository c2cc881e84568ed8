import type { ResourceCheck } from '@undermoon/broker-api/client';

import { runAbortable, type AdminOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { addLastCopyRisks } from './host-risks.ts';
import { takeSnapshot } from './inspector.ts';
import {
  fetchRunningBrokers,
  findRedundancyWarnings,
  type RedundancyWarning,
} from './redundancy.ts';
import { describeMetadataConflicts, type Snapshot } from './snapshot.ts';

/** The result of `checkHosts`. */
export interface HostCheck extends ResourceCheck {
  /** Single points of failure among the brokers and zones. */
  readonly warnings: readonly RedundancyWarning[];
}

/**
 * Finds the hosts that must not fail now, because no spare proxy could replace them or because
 * they hold the only complete copy of some keys.
 * @throws AdminError REFUSED if that cannot be determined
 */
export function checkHosts(options: AdminOptions): Promise<HostCheck> {
  return runAbortable(options, [], async ({ broker, access }) => {
    const snapshot = await takeSnapshot(broker, access);
    checkConclusive(snapshot);
    const [resources, store, brokers] = await Promise.all([
      broker.checkResources(),
      broker.topology(),
      fetchRunningBrokers(broker),
    ]);
    const hosts = new Map([...store.proxies].map(([address, { host }]) => [address, host]));
    const warnings = findRedundancyWarnings(store, brokers);
    return { ...addLastCopyRisks(resources, snapshot, hosts), warnings };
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
