import { parseDefinition } from '@undermoon/acl';
import { getBinding, type ScriptUser } from '../protocol/binding.ts';
import { errorReply, REPLY_OK } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';

const INVALID = errorReply('ERR invalid arguments for UMCTL BIND');
/** Any database that the option `databases` can allow. A proxy without a standalone port has only one of its own. */
const DATABASE_PATTERN = /^\d{1,4}$/;

/**
 * Handles `UMCTL BIND database [kind name rules [keyPrefix channelPrefix]]`, with which another proxy selects the
 * database of the commands that follow, and the user of their scripts. See `buildBindCommand`.
 */
export function handleBind(client: Client, args: readonly Buffer[]): void {
  const { session } = client;
  const [, , number = '', ...fields] = args.map(String);
  const database = Number(number);
  // `null` stands for the proxy's own user, and `undefined` for invalid arguments.
  const user = fields.length === 0 ? null : parseUser(fields);
  if (!DATABASE_PATTERN.test(number) || user === undefined) return client.reply(INVALID);
  // The commands in flight must finish with the previous database and user.
  client.afterReplies(() => {
    session.select(database);
    // Use backend connections for that database and the proxy's own user. Only scripts switch to `boundUser`.
    session.bind(getBinding(database));
    session.boundUser = user;
    client.reply(REPLY_OK);
  });
}

/** Parses the arguments after the database. Returns `undefined` if they are invalid. */
function parseUser(fields: readonly string[]): ScriptUser | undefined {
  const [kind, name = '', rules = '', keyPrefix, channelPrefix = ''] = fields;
  // The scripts of a `strict` user are confined by ACL rules alone, and those of a `sandbox` user also by a wrapper.
  if (kind !== 'strict' && kind !== 'sandbox') return undefined;
  if (fields.length !== 3 && fields.length !== 5) return undefined;
  // Empty rules stand for a user with all rights.
  if (rules !== '' && !parseDefinition(rules).ok) return undefined;
  const tenant = keyPrefix === undefined ? null : { keyPrefix, channelPrefix };
  return { kind, name, rules: rules === '' ? null : rules, tenant };
}
