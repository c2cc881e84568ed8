import type { MigrationProgress } from '@undermoon/cluster-meta';

export type { MigrationProgress };

/** Combines the reports about one migration. Its source has the figures, and either side may have a problem. */
export function findMigrationProgress(
  reports: readonly MigrationProgress[],
  from: string,
  to: string,
): MigrationProgress | null {
  const own = reports.filter((report) => report.from === from && report.to === to);
  const source = own.find(({ attempt }) => attempt > 0) ?? own[0];
  const problem = own.find((report) => report.problem !== '')?.problem ?? '';
  return source === undefined ? null : { ...source, problem };
}

/** Describes the latest problem of a migration. */
export function describeMigrationProblem({ to, problem }: MigrationProgress): string {
  return `migration to ${to} was delayed: ${problem}`;
}
