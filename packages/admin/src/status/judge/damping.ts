import { formatTime } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';
import type { Snapshot } from '../snapshot.ts';
import { getShape, listShards } from './shards.ts';

/** Two outages may be bad luck. */
const FLAPPING_OUTAGES = 3;

/** Reports the proxies that keep failing, and those that are back but must still wait for their masters. */
export function findDampedProxies(snapshot: Snapshot): Finding[] {
  return snapshot.proxies.flatMap(({ address, cluster, damping, isDrained }) => {
    if (damping === undefined || isDrained) return [];
    const { outages, until } = damping;
    if (until !== undefined && until * 1000 <= snapshot.time) return [];
    const end =
      until === undefined ? 'it has been stable for a while' : formatTime(until * 1000, 'seconds');
    const remediation = `It gets no masters back until ${end}, but can take over in a failure`;
    if (outages >= FLAPPING_OUTAGES) {
      const message = `proxy ${address} is flapping: it has had ${outages} outages in quick succession`;
      return createFinding('PROXY_FLAPPING', 'warning', address, { cluster, message, remediation });
    }
    if (until === undefined || !replicatesDisplacedMaster(snapshot, address)) return [];
    const message = `proxy ${address} or one of its servers has failed recently`;
    const details = { cluster, message, remediation, purpose: 'recovery' } as const;
    return createFinding('PROXY_DRAINED', 'info', address, details);
  });
}

function replicatesDisplacedMaster(snapshot: Snapshot, address: string): boolean {
  return listShards(snapshot.proxies).some(
    ({ cluster, master, replicas }) =>
      getShape(snapshot, cluster).displacedMasters.includes(master.address) &&
      replicas.some(({ proxy }) => proxy === address),
  );
}
