import { createFinding, type Finding } from '../problem.ts';
import type { Snapshot } from '../snapshot.ts';

const MEANWHILE = {
  proxy: 'It keeps its previous metadata, and cannot take over any slots',
  coordinator: 'It still fails over the other clusters',
  broker: 'It leaves all requests to the other brokers',
};

/** Names the components that cannot read what a newer release has written. */
export function findOutdatedComponents({ proxies, controlPlane }: Snapshot): Finding[] {
  const components = [
    ...(controlPlane?.links?.reports ?? []).map((report) => ({ ...report, cluster: null })),
    ...proxies.map(({ address: name, cluster, report }) => ({
      kind: 'proxy' as const,
      name,
      cluster,
      upgradeReason: report?.upgradeReason,
    })),
  ];
  return components.flatMap(({ kind, name, cluster, upgradeReason }) =>
    upgradeReason === undefined
      ? []
      : createFinding('UPGRADE_REQUIRED', 'critical', name, {
          cluster,
          message: `${kind} ${name} must be upgraded: ${upgradeReason}`,
          remediation: MEANWHILE[kind],
        }),
  );
}
