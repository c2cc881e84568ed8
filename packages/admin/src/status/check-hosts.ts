import type { ResourceCheck } from '@undermoon/broker-api/client';

import { runAbortable, type AdminOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { describeMetadataConflicts } from './control-plane.ts';
import { addLastCopyRisks } from './host-risks.ts';
import { takeSnapshot } from './inspector.ts';
import { fetchRunningBrokers } from './metadata.ts';
import type { Problem } from './problem.ts';
import { findRedundancyWarnings } from './redundancy.ts';
import type { Snapshot } from './snapshot.ts';

/** The result of `checkHosts`. */
export interface HostCheck extends ResourceCheck {
  /** Single points of failure among the brokers and zones. */
  readonly warnings: readonly Problem[];
}

/**
 * Finds the hosts that must not fail now, because no spare proxy could replace them or because
 * they hold the only complete copy of some keys.
 * @throws AdminError REFUSED if that cannot be determined
 */
export function checkHosts(options: AdminOptions): Promise<HostCheck> {
  return runAbortable(options, [], async ({ broker, access }) => {
    const [snapshot, brokers] = await Promise.all([
      takeSnapshot(broker, access),
      fetchRunningBrokers(broker),
    ]);
    checkConclusive(snapshot);
    const resources = await broker.checkResources();
    const hosts = new Map(snapshot.proxies.map(({ address, host }) => [address, host]));
    const warnings = findRedundancyWarnings(snapshot, brokers);
    return { ...addLastCopyRisks(resources, snapshot, hosts), warnings };
  });
}

function checkConclusive({ differences, proxies }: Snapshot): void {
  if (differences.length > 0) {
    const { message, fix } = describeMetadataConflicts(differences);
    throw new AdminError('REFUSED', `${message}. ${fix}`);
  }
  const locked = proxies
    .flatMap(({ cluster, nodes }) => (cluster === null ? [] : nodes))
    .find(({ requiresAuth }) => requiresAuth);
  if (locked === undefined) return;
  const message = `Redis server ${locked.address} requires a password. Set UNDERMOON_BACKEND_PASSWORD`;
  throw new AdminError('REFUSED', message);
}
