import { type MigrationProgress, parseMigrationProgress } from '@undermoon/cluster-meta';

import type { NodeProbe } from '../node-probe.ts';

export type { MigrationProgress };

/** Fetches a proxy's outgoing migrations, and those incoming from undermoon 0.6. Empty if it does not reply. */
export async function fetchMigrationProgress(
  probe: NodeProbe,
): Promise<readonly MigrationProgress[]> {
  const text = await probe.queryText('UMCTL', 'MIGRATIONS');
  return (text ?? '')
    .split('\n')
    .filter((line) => line.includes('phase='))
    .map(parseMigrationProgress);
}

/** Picks the report about one migration. If the source runs undermoon 0.6, the destination's is preferred. */
export function findMigrationProgress(
  reports: readonly MigrationProgress[],
  from: string,
  to: string,
): MigrationProgress | null {
  const own = reports.filter((report) => report.from === from && report.to === to);
  return own.find(({ legacy }) => legacy === 'source') ?? own[0] ?? null;
}

/** Explains that one side of a migration runs undermoon 0.6. */
export function describeLegacyPeer({ to, legacy }: MigrationProgress): string {
  return legacy === 'source'
    ? `slots for ${to} come from undermoon 0.6, which transfers ownership before the keys; this migration cannot be paused, throttled or cancelled`
    : `slots for ${to} go to undermoon 0.6; the source proxy drives both sides of the migration`;
}

/** Describes the latest problem of a migration. */
export function describeMigrationProblem({ to, problem }: MigrationProgress): string {
  return `migration to ${to} was delayed: ${problem}`;
}
