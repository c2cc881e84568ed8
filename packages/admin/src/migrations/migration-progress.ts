import { type MigrationProgress, parseMigrationProgress } from '@undermoon/cluster-meta';

import type { NodeProbe } from '../node-probe.ts';

export type { MigrationProgress };

/** Fetches a proxy's outgoing migrations. Empty if it does not reply. */
export async function fetchMigrationProgress(
  probe: NodeProbe,
): Promise<readonly MigrationProgress[]> {
  const text = await probe.queryText('UMCTL', 'MIGRATIONS');
  return (text ?? '')
    .split('\n')
    .filter((line) => line.includes('phase='))
    .map(parseMigrationProgress);
}

/** Picks the report about one migration. */
export function findMigrationProgress(
  reports: readonly MigrationProgress[],
  from: string,
  to: string,
): MigrationProgress | null {
  return reports.find((report) => report.from === from && report.to === to) ?? null;
}

/** Describes the latest problem of a migration. */
export function describeMigrationProblem({ to, problem }: MigrationProgress): string {
  return `migration to ${to} was delayed: ${problem}`;
}
