import { Buffer } from 'node:buffer';
import { parseMigrationTask, parseNodeAddress } from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { LEGACY_VERSION } from '../node/migration/legacy/legacy-protocol.ts';
import { toTaskEnd } from '../node/migration/task-end.ts';
import { errorReply, REPLY_OK } from '../protocol/replies.ts';
import type { ControlState } from './control-state.ts';
import { decodeArg, decodeArgs, writeError } from './command-args.ts';
import { MIGRATION_VERSION, SUBCOMMANDS } from '../node/migration/migration-source.ts';
import type { MigrationVerb } from '../node/migration/migration-destination.ts';

const VERBS: ReadonlyMap<string, MigrationVerb> = new Map([
  ['PRECHECK', 'claim'],
  ['PRESWITCH', 'prepare'],
  ['FINALSWITCH', 'take'],
]);

/** Checks whether this is a request from a migration source, in the current protocol or that of undermoon 0.6. */
export function isMigrationCommand(args: readonly Buffer[]): boolean {
  return (
    parseVerb(args) !== undefined &&
    [MIGRATION_VERSION, LEGACY_VERSION].includes(decodeArg(args, 2) ?? '')
  );
}

/** Handles a migration request with the arguments `<version> <task> <attempt or ticket>`. Never rejects. */
export async function handleMigrationCommand(
  { migrator }: ControlState,
  args: readonly Buffer[],
): Promise<Buffer> {
  const writer = new RespWriter();
  const verb = parseVerb(args);
  const decoded = decodeArgs(args, 3);
  const task = typeof decoded === 'number' ? null : parseMigrationTask(decoded.join(' '));
  if (verb === undefined || typeof decoded === 'number' || task?.ok !== true) {
    writeError(writer, 'failed to parse migration switch arguments');
    return writer.take();
  }
  if (decodeArg(args, 2) === LEGACY_VERSION) {
    const isAccepted = await migrator.legacy.handle(
      SUBCOMMANDS[verb],
      toTaskEnd(task.value)?.id ?? '',
    );
    if (isAccepted === null) return errorReply('TASK_NOT_FOUND');
    return isAccepted ? REPLY_OK : errorReply('NOT_READY_FOR_SWITCHING');
  }
  const reply = await migrator.handle(verb, task.value, decoded.at(-1) ?? '');
  // The other proxy may have older or newer metadata.
  if (reply === null) writer.error('NOT_READY_FOR_SWITCHING');
  else writer.simple(reply);
  return writer.take();
}

/**
 * Handles `UMCTL FETCH server key…`, with which an event loop pulls keys that may still be on an undermoon 0.6
 * source. Never rejects.
 */
export async function handleFetch(
  { migrator }: ControlState,
  args: readonly Buffer[],
): Promise<Buffer> {
  const server = parseNodeAddress(decodeArg(args, 2) ?? '');
  const keys = args.slice(3).map((key) => Buffer.from(key));
  const haveArrived = server !== null && (await migrator.legacy.fetch(server, keys));
  return haveArrived
    ? REPLY_OK
    : errorReply('TRYAGAIN failed to fetch the keys from the migration source');
}

function parseVerb(args: readonly Buffer[]): MigrationVerb | undefined {
  return VERBS.get(decodeArg(args, 1)?.toUpperCase() ?? '');
}
