import { Buffer } from 'node:buffer';
import { parseRedisInteger } from '@undermoon/commands';
import { getOrCreate } from '@undermoon/runtime';
import { maySelectAtOnce } from '../../forwarding/database-order.ts';
import { NOT_BOUND } from '../../protocol/failure-replies.ts';
import { isError, REPLY_OK } from '../../protocol/replies.ts';
import type { LocalClient, ProxyContext } from '../../request/context.ts';
import { parseDatabase } from '../../request/parse-database.ts';
import { recordRefusedSelect } from '../../request/refused-select.ts';
import { SLOW_PATH } from '../../session/session.ts';
import { sendByKey } from '../fan-out/send-by-key.ts';
import { replyAsync } from '../../request/reply-async.ts';

const EMPTY = Buffer.alloc(0);

/** The databases that a server has accepted, for each event loop. */
const CONFIRMED = new WeakMap<ProxyContext['loop'], Set<number>>();

/**
 * Handles SELECT, which only changes the session: later commands use backend connections of that database. The first
 * use of a database on an event loop is tested on a server, which may have fewer databases.
 */
export function select(client: LocalClient, args: readonly Buffer[]): void {
  const [, arg = EMPTY] = args;
  const database = parseDatabase(client, arg);
  if (typeof database !== 'number') {
    // Many clients ignore this error, so the session may reject data commands rather than run them in the old database.
    recordRefusedSelect(client, parseRedisInteger(arg));
    client.reply(database);
  } else if (database === client.session.database) {
    // Not redundant: it lifts the effect of an earlier SELECT that was refused.
    client.session.select(database);
    client.reply(REPLY_OK);
  } else if (getConfirmed(client).has(database) && maySelectAtOnce(client.underlying)) {
    // Each database has its own connections, so later commands could overtake those that are still in flight.
    // `maySelectAtOnce` has checked that those are confined to their database and use shared connections.
    if (client.underlying.pendingReplies > 0) client.session.slowPath |= SLOW_PATH.DATABASE_ORDER;
    client.session.select(database);
    client.reply(REPLY_OK);
  } else client.underlying.afterReplies(() => confirmAndSwitch(client, database));
}

function getConfirmed({ context }: LocalClient): Set<number> {
  return getOrCreate(CONFIRMED, context.loop, () => new Set([0]));
}

/** Switches once the earlier replies have arrived. An unconfirmed database is first tested with DBSIZE. */
function confirmAndSwitch(client: LocalClient, database: number): void {
  // The flag marks a command in flight that uses other databases, and nothing is in flight now.
  client.session.mayCrossDatabases = false;
  if (getConfirmed(client).has(database)) {
    client.session.select(database);
    return client.reply(REPLY_OK);
  }
  // A database other than 0 lives in one slot, so any key, even an empty one, leads to its server.
  const probe = sendByKey(client.context.createInternalClient(database), EMPTY, ['DBSIZE']);
  const onReply = (reply: Buffer): Buffer => {
    // The backend connection could not select the database.
    if (reply.includes(NOT_BOUND)) {
      recordRefusedSelect(client, database);
      return reply;
    }
    // Switch despite any other error. It may be temporary, and a client that ignored it would use the wrong database.
    if (!isError(reply)) getConfirmed(client).add(database);
    client.session.select(database);
    return REPLY_OK;
  };
  replyAsync(client, probe.then(onReply));
}
