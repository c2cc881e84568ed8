import {
  migrationTaskToJson,
  parseMigrationTaskJson,
  type ClusterName,
  type MigrationTask,
} from '@undermoon/cluster-meta';
import { z } from 'zod';
import { fromDocumentParser } from './parse-payload.ts';
import { clusterNameSchema } from './primitives.ts';
import { toWire, wireObject } from './wire-names.ts';
import { migrationTaskShape } from './wire-shapes.ts';

/** A queued or running migration. Proxies see only the running ones. */
export interface MigrationStatus {
  readonly task: MigrationTask;
  readonly isRunning: boolean;
}

/** All migrations of a cluster. */
export interface ClusterMigrations {
  readonly clusterName: ClusterName;
  /** True if the migrations are paused until they are resumed. */
  readonly isPaused: boolean;
  /** Listed in start order. */
  readonly migrations: readonly MigrationStatus[];
}

/** Parses the body of a commit request: a finished migration as reported by a proxy. */
export const migrationTaskSchema: z.ZodType<MigrationTask> = fromDocumentParser(
  parseMigrationTaskJson,
  migrationTaskShape,
);

/** Parses `{"cluster_name": …, "is_paused": …, "migrations": [...]}`. */
export const clusterMigrationsSchema: z.ZodType<ClusterMigrations> = wireObject({
  cluster_name: clusterNameSchema,
  is_paused: z.boolean(),
  migrations: z.array(wireObject({ task: migrationTaskSchema, is_running: z.boolean() })),
});

/** Converts `ClusterMigrations` to its JSON form. */
export function clusterMigrationsToJson(payload: ClusterMigrations): unknown {
  const migrations = payload.migrations.map(({ task, isRunning }) =>
    toWire({ task: migrationTaskToJson(task), isRunning }),
  );
  return toWire({ ...payload, migrations });
}
