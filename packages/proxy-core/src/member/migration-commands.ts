// The UMCTL subcommands of slot migration. See docs/design/migration-and-backup.md#slot-migration.
import type { Buffer } from 'node:buffer';
import {
  encodeMigrationTask,
  type MigrationTask,
  parseMigrationTask,
} from '@undermoon/cluster-meta';
import type { MigrationVerb } from './migration/migration-destination.ts';
import { INCOMPATIBLE_VERSION, MIGRATION_VERSION } from './migration/migration-source.ts';
import { decodeArg, decodeArgs, writeError } from '../control/command-args.ts';
import type { ControlCall } from '../control/control-state.ts';
import type { ControlState } from './member-state.ts';

/**
 * Handles a request from the source of a migration to this proxy, its destination. The arguments are `<version> <task>
 * <attempt or ticket>`; the migrator interprets the last one according to `verb`. Never rejects.
 */
export function handleMigrationRequest(
  { migrator }: ControlState,
  { args, writer }: ControlCall,
  verb: MigrationVerb,
): Promise<Buffer> | void {
  const task = parseTask(args, 3);
  if (task === null) return writeError(writer, 'failed to parse migration switch arguments');
  // An undermoon 0.6 source takes any reply but an error as consent. After an error, it keeps its slots and retries.
  if (decodeArg(args, 2) !== MIGRATION_VERSION) return writeError(writer, INCOMPATIBLE_VERSION);
  return migrator.handle(verb, task, String(args.at(-1))).then((reply) => {
    // The other proxy may have older or newer metadata.
    if (reply === null) writer.error('NOT_READY_FOR_SWITCHING');
    else writer.simple(reply);
    return writer.take();
  });
}

/** Handles UMCTL INFOMGR: lists the migrations that the broker can commit. */
export function writeFinished({ migrator }: ControlState, { writer }: ControlCall): void {
  const tasks = migrator.finished();
  writer.array(tasks.length);
  for (const task of tasks) writer.bulk(encodeMigrationTask(task));
}

/** Handles UMCTL CANCELMGR: the broker cancels a migration that has this proxy as its source. */
export function cancelMigration({ migrator }: ControlState, { args, writer }: ControlCall): void {
  const task = parseTask(args, 2);
  if (task === null) return writeError(writer, 'failed to parse the migration');
  const result = migrator.cancel(task);
  // `pending`: it is not known yet which side owns the slots. `committed`: it is too late to cancel.
  if (result === null) writer.error('TASK_NOT_FOUND');
  else if (result === 'pending') writer.error('TRY_AGAIN');
  else writer.simple(result.toUpperCase());
}

function parseTask(args: readonly Buffer[], start: number): MigrationTask | null {
  const decoded = decodeArgs(args, start);
  const task = typeof decoded === 'number' ? null : parseMigrationTask(decoded.join(' '));
  return task?.ok === true ? task.value : null;
}
