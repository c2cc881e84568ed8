// Forwards the reads for a replica that clients see in the topology, but that is not readable yet, to its master's
// proxy. MOVED would not help: ioredis sends the read to the listed replica again, until it fails with too many
// redirections.
import {
  COMMAND_FLAG,
  findCommonSlot,
  findKeys,
  hasFlag,
  isArityOk,
  resolveCommand,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { hasSlot } from '@undermoon/slots';
import type { Client } from '../request/context.ts';
import { parkForReplies } from './command-order.ts';
import { isPeerProxy } from './escaped-errors.ts';

/**
 * Chooses the routes for the next command of a READONLY client. Commands in flight still need the previous routes, so
 * it may park the client instead and return `true`.
 */
export function parkForReadRoutes(client: Client, scanner: RequestScanner, bytes: Buffer): boolean {
  const usual = client.context.getContext(client.session);
  // The slots of such replicas and the routes to their masters, or `null` if there are none.
  const { syncing } = usual;
  const isForwarded =
    syncing !== null && hasSlot(syncing.slots, findReadSlot(client, scanner, bytes));
  const context = isForwarded ? syncing.forwardBy : usual;
  if (context === client.context) return false;
  if (parkForReplies(client)) return true;
  client.context = context;
  return false;
}

/** Returns the slot of a read that does not depend on the state of its connection, or else a negative number. */
function findReadSlot(client: Client, scanner: RequestScanner, bytes: Buffer): number {
  const { session, context, watching, tracking } = client;
  if (session.transaction !== null || watching !== null || tracking !== null) return -1;
  // Another proxy falls back to the master by itself.
  if (isPeerProxy(client)) return -1;
  const id = resolveCommand(bytes, scanner);
  if (id < 0 || !hasFlag(id, COMMAND_FLAG.READONLY) || !isArityOk(id, scanner.argc)) return -1;
  const hasKeys = findKeys(id, bytes, scanner, context.keys) > 0;
  return hasKeys ? findCommonSlot(bytes, scanner, context.keys, context.placement) : -1;
}
