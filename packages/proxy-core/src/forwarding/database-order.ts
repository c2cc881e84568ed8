// Each database has its own backend connections, so commands in two databases can overtake each other, like those for
// two shards. SELECT need not wait for replies as long as the client itself could not tell.
//
// Invariant: while a client has commands in flight in several databases, each of them uses only keys of its own
// database.
//
// `SLOW_PATH.DATABASE_ORDER` is set while commands may be in flight in a database that was selected earlier.
// `mayCrossDatabases` is set while one in flight may use other databases than its own, so that SELECT has to wait.
import { COMMAND_ID, isForwarded, isScript } from '@undermoon/commands';
import { usesDatabase } from '../protocol/binding.ts';
import type { Client } from '../request/context.ts';
import { SLOW_PATH } from '../session/session.ts';
import { parkForReplies } from './command-order.ts';

/** Checks whether the client can change its database before its pending replies have arrived. */
export function maySelectAtOnce({ session, watching, tracking }: Client): boolean {
  // Dedicated connections change their binding in place, and a mirror is a second binding for its database.
  const usesSharedConnections = watching === null && tracking === null;
  return usesSharedConnections && session.binding.mirror === null && !session.mayCrossDatabases;
}

/** Parks the client and returns `true` if a command in the slow path must wait for those in other databases. */
export function parkForOtherDatabases(client: Client, id: number): boolean {
  const { session } = client;
  if (client.pendingReplies === 0) {
    session.slowPath &= ~SLOW_PATH.DATABASE_ORDER;
    session.mayCrossDatabases = false;
  }
  if (id === COMMAND_ID.SELECT || staysInDatabase(id)) return false;
  if ((session.slowPath & SLOW_PATH.DATABASE_ORDER) !== 0) return parkForReplies(client);
  session.mayCrossDatabases = true;
  return false;
}

/** Checks whether a command certainly uses only the selected database. A script or an unknown command may not. */
function staysInDatabase(id: number): boolean {
  if (id < 0 || id === COMMAND_ID.COPY || id === COMMAND_ID.MOVE) return false;
  return isForwarded(id) && usesDatabase(id) && !isScript(id);
}
