import type { MigrationList, MigrationStatus } from '@undermoon/admin';
import { describeMigrationProblem } from '@undermoon/admin/internal';

import { formatTable } from './status-table.ts';

const HEAD = ['FROM', 'TO', 'COUNT', 'SLOTS', 'DONE', 'STATE'];

type State = 'paused' | 'pending' | 'unknown' | 'stalled' | 'running';

/** Formats the table of `cluster migrations`, followed by the reasons why migrations are not running. */
export function formatMigrations({ isPaused, migrations }: MigrationList): string {
  const notes = new Set<string>();
  const rows = migrations.map((migration) => {
    const { from, to, slotCount, slots } = migration;
    const done = getDone(migration);
    const state = getState(migration, isPaused);
    if (state === 'stalled') notes.add(describeMigrationProblem(migration));
    if (state === 'unknown') {
      notes.add(
        `no progress is reported for ${from}: the migration is starting, or its proxy is unreachable or rejects the login. See "undermoon status"`,
      );
    }
    const progress = done === null ? '-' : `${Math.floor(done * 100)} %`;
    return [from, to, String(slotCount), slots, progress, state];
  });
  return [formatTable(HEAD, rows, ['DONE']), ...notes].join('\n');
}

/** Returns the migrations as `cluster migrations --json` prints them. */
export function toMigrationsJson({ isPaused, migrations }: MigrationList): unknown[] {
  return migrations.map((migration) => {
    const { from, to, slots, problem } = migration;
    const done = getDone(migration);
    const isRunning = migration.state !== 'pending';
    return { from, to, slots, isRunning, state: getState(migration, isPaused), done, problem };
  });
}

/** Returns the progress from 0 to 1, or `null` if no proxy reports it. */
function getDone({ state, done }: MigrationStatus): number | null {
  return state === 'starting' ? null : done;
}

function getState({ state, problem }: MigrationStatus, isPaused: boolean): State {
  if (isPaused) return 'paused';
  if (state === 'pending') return 'pending';
  if (state === 'starting') return 'unknown';
  return problem === '' ? 'running' : 'stalled';
}
