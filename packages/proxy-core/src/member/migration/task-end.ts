import {
  encodeMigrationTask,
  type MigrationMeta,
  type MigrationTask,
} from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';
import { listMigrations, type RoutingTable } from '../../routing/routing-table.ts';

/** The source or destination side of a migration, on a local server. */
export interface TaskEnd {
  readonly side: 'source' | 'destination';
  /** The same on both sides. It changes when the broker replans the migration. */
  readonly id: string;
  readonly ranges: SlotRanges;
  /** Names the source and destination servers, and their proxies. */
  readonly meta: MigrationMeta;
  /** The migration as UMCTL INFOMGR lists it. */
  readonly task: MigrationTask;
}

/** Lists the migrations in the metadata that this proxy takes part in. */
export function listTaskEnds(table: RoutingTable): readonly TaskEnd[] {
  return listMigrations(table).flatMap((task) => toTaskEnd(task) ?? []);
}

/** Returns `null` if the task's slots are not tagged as migrating or importing. */
export function toTaskEnd(task: MigrationTask): TaskEnd | null {
  const { ranges, tag } = task.slots;
  if (tag.kind === 'none') return null;
  const { meta } = tag;
  const { clusterName } = task;
  // The destination's tag is `importing`. Both sides encode it as `migrating`, so that they get the same ID.
  const id = encodeMigrationTask({
    clusterName,
    slots: { ranges, tag: { kind: 'migrating', meta } },
  });
  const side = tag.kind === 'migrating' ? 'source' : 'destination';
  return { side, id, ranges, meta, task };
}
