// Many clients ignore the reply to SELECT. If only the proxy refused it, an application that works with Redis would go
// on in its former database, and read or flush the wrong keys.
//
// Invariant: a connection runs data commands only in the database that its client asked for last, or in 0 if it never
// asked. A number that Redis would refuse too does not count, so that the proxy behaves the same.
import type { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { usesDatabase } from '../protocol/binding.ts';
import { errorReply } from '../protocol/replies.ts';
import { getFirstDatabase } from '../protocol/served-databases.ts';
import type { LocalClient } from './context.ts';
import { isAcceptedByRedis } from './parse-database.ts';

/**
 * Must be called for every SELECT that the proxy does not carry out.
 * @returns Whether the connection now rejects data commands because of it.
 */
export function recordRefusedSelect(client: LocalClient, database: number): boolean {
  const isBlocking = database !== client.session.database && isAcceptedByRedis(client, database);
  if (isBlocking) client.session.refuseDatabase(database);
  return isBlocking;
}

/** Returns the error for a data command whose client is not in the database that it asked for, or else `null`. */
export function checkDatabaseSelected(
  { session, context }: LocalClient,
  id: number,
): Buffer | null {
  const { refusedDatabase } = session;
  if (refusedDatabase === null) return null;
  if (!usesDatabase(id) && id !== COMMAND_ID.FLUSHALL && id !== COMMAND_ID.DEBUG) return null;
  // 0, unless the upstream URL limits the proxy to one other database.
  const only = getFirstDatabase(context.options);
  const reason =
    only === 0 || only === refusedDatabase
      ? `the proxy refused SELECT ${refusedDatabase}. Data commands fail on this connection until a SELECT succeeds`
      : `this proxy serves only database ${only}, the one in its upstream URL. Send SELECT ${only}, or add /${only} to the client's URL`;
  return errorReply(`ERR no database is selected: ${reason}`);
}
