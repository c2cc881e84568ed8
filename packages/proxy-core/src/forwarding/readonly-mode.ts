// Routing for cluster clients that have sent READONLY, whose reads may go to this proxy's replicas.

import {
  COMMAND_FLAG,
  COMMAND_ID,
  findKeys,
  hasFlag,
  isArityOk,
  isForwarded,
  isScript,
  lookupCommand,
  findCommonSlot,
  readLowerCaseArg,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { usesStringValues } from '../protocol/compressed-arguments.ts';
import { scriptWrites } from '../lua/script-flags.ts';
import { SLOW_PATH } from '../session/session.ts';
import type { Span } from '../request/client.ts';
import type { Client, LocalClient } from '../request/context.ts';
import { mayStayBound } from './bind-client.ts';
import { mayReplicateInexactly } from './exact-writes.ts';
import { recordWrite } from './record-writes.ts';

// Cold path: only for READONLY and READWRITE.
/** Sets the mode for READONLY, READWRITE and RESET. Takes effect with the next command. */
export function setReadonly(client: LocalClient, isReadonly: boolean): void {
  const { session, context } = client;
  const { port, isRedirected } = session;
  // The routes that this client has without READONLY.
  const usual = context.getContext({
    port,
    isRedirected,
    isReadonly: false,
    wantsMigrationNotifications: false,
  });
  // The standalone port has no READONLY mode.
  if (usual.isStandalone) return;
  session.isReadonly = isReadonly;
  if (isReadonly) session.slowPath |= SLOW_PATH.READONLY;
  else session.slowPath &= ~SLOW_PATH.READONLY;
  client.context = context.getContext(session);
}

/**
 * The fast path for READONLY clients. Returns the index of the server for the command's keys, or a negative number
 * if the slow path must handle it.
 */
export function findReadonlyTarget(client: Client, scanner: RequestScanner, bytes: Buffer): number {
  if (client.session.slowPath !== SLOW_PATH.READONLY) return -1;
  // The last read went to another proxy because the replica was still syncing, and `parkForReadRoutes` has to choose
  // the routes again.
  if (client.context.isStandalone) return -1;
  const id = lookupCommand(bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  client.session.lastCommand = id;
  if (id < 0 || !isArityOk(id, scanner.argc) || !isForwarded(id) || isScript(id)) return -1;
  // After a script, the client may be on the connection of an ACL user that cannot run this command.
  if (!mayStayBound(client.session, id)) return -1;
  // With its DB option, COPY writes to a slot that its keys do not show.
  if (id === COMMAND_ID.COPY) return -1;
  const { keys, slots, owners, compression } = client.context;
  if (compression !== null && usesStringValues(id)) return -1;
  if (mayReplicateInexactly(client, id, scanner, bytes)) return -1;
  if (findKeys(id, bytes, scanner, keys) <= 0) return -1;
  const { database, databaseSlot } = client.session;
  const slot =
    database !== 0 ? databaseSlot : findCommonSlot(bytes, scanner, keys, client.context.placement);
  if (slot < 0) return -1;
  const target = slots[slot]!;
  // The replicas follow the masters in `groups`. A write for a replica is left to the slow path, which redirects it.
  if (target >= owners.localNodes.length && hasFlag(id, COMMAND_FLAG.WRITE)) return -1;
  if (target >= 0) recordWrite(client, id, slot);
  return target;
}

/**
 * Checks whether a command must go to the master even in READONLY mode, because it writes or runs a script that
 * declares writes. FCALL always does, since the proxy does not know the function's code.
 */
export function needsMaster(
  { context }: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  id: number,
): boolean {
  // `owners` lists only masters, so these routes have no replicas.
  if (context.groups.length === context.owners.localNodes.length) return true;
  if (hasFlag(id, COMMAND_FLAG.WRITE)) return true;
  switch (id) {
    case COMMAND_ID.FCALL:
      return true;
    case COMMAND_ID.EVAL:
      return scriptWrites(bytes, scanner.argStart[1]!, scanner.argEnd[1]!);
    case COMMAND_ID.EVALSHA: {
      const body = context.scripts.getBody(readLowerCaseArg(bytes, scanner, 1));
      return body !== null && scriptWrites(body, 0, body.length);
    }
    default:
      return false;
  }
}
