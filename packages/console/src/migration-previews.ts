// Pausing, resuming and cancelling slot migrations. The previews have no figures, because those change while one is read.
import type { Action } from './api-types.ts';
import { ConsoleError } from './errors.ts';
import type { Admin, Plan } from './plan.ts';

/** Plans an action on all slot migrations of a cluster. */
export async function planMigrationControl(
  { broker }: Admin,
  { kind, cluster }: Action & { readonly kind: 'pause' | 'resume' | 'cancel' },
): Promise<Plan> {
  const { isPaused, migrations } = await broker.migrations(cluster);
  const common = { cluster, command: `undermoon cluster migrations ${cluster} --${kind}` };
  const subject = `slot migrations of cluster ${cluster}`;
  if (migrations.length === 0)
    return { ...common, summary: `Cluster ${cluster} has no slot migrations.`, run: null };
  if (kind === 'cancel') {
    return {
      ...common,
      summary: `Cancel the ${subject}, and any change of its shape.`,
      steps: [
        'Slots that have not been handed over stay at their source, with all their keys',
        'Slots that have already migrated stay at their destination',
      ],
      warnings: ['The slots can be left uneven. Rebalance or scale the cluster afterwards.'],
      run: (admin) => cancel(admin, cluster),
    };
  }
  if (isPaused === (kind === 'pause')) {
    const summary = `The ${subject} are ${isPaused ? 'already' : 'not'} paused.`;
    return { ...common, summary, run: null };
  }
  return {
    ...common,
    summary: `${isPaused ? 'Resume' : 'Pause'} the ${subject}.`,
    steps: isPaused ? [] : ['Stop copying keys, and start no further migration until you resume'],
    run: async (admin) => {
      await admin.broker[isPaused ? 'resumeMigrations' : 'pauseMigrations'](cluster);
      return `The ${subject} were ${isPaused ? 'resumed' : 'paused'}.`;
    },
  };
}

async function cancel({ broker }: Admin, cluster: string): Promise<string> {
  await broker.cancelMigrations(cluster);
  const { length } = (await broker.migrations(cluster)).migrations;
  if (length === 0) return `The slot migrations of cluster ${cluster} were cancelled.`;
  const message = `${length} of the migrations could not be cancelled and will finish: their slots were already handed over, or their source is unreachable or runs undermoon 0.6`;
  throw new ConsoleError('REFUSED', message);
}
