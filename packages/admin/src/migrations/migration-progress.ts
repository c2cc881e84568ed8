import type { MigrationProgress } from '@undermoon/cluster-meta';

export type { MigrationProgress };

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
