import {
  encodeMigrationTask,
  type MigrationMeta,
  type MigrationTask,
} from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';
import type { RoutingTable } from '../../routing/routing-table.ts';

/** One side of a migration, at a Redis server beside this proxy. */
export interface TaskEnd {
  readonly side: 'source' | 'destination';
  /** Both sides have the same id. It changes when the broker plans the migration again. */
  readonly id: string;
  readonly ranges: SlotRanges;
  readonly meta: MigrationMeta;
  /** The migration as UMCTL INFOMGR lists it. */
  readonly task: MigrationTask;
}

/** The migrations in the metadata that this proxy takes part in. */
export function taskEndsOf({ clusterName, meta }: RoutingTable): readonly TaskEnd[] {
  if (clusterName === null || meta === null) return [];
  return meta.local
    .flatMap(({ slots }) => slots)
    .flatMap((slots) => taskEndOf({ clusterName, slots }) ?? []);
}

/** Null: the task is not one of a migration. */
export function taskEndOf(task: MigrationTask): TaskEnd | null {
  const { ranges, tag } = task.slots;
  if (tag.kind === 'none') return null;
  const { meta } = tag;
  const { clusterName } = task;
  const id = encodeMigrationTask({
    clusterName,
    slots: { ranges, tag: { kind: 'migrating', meta } },
  });
  const side = tag.kind === 'migrating' ? 'source' : 'destination';
  return { side, id, ranges, meta, task };
}
