// Adapts commands and replies for a tenant.
import type { Buffer } from 'node:buffer';
import {
  COMMAND_ID,
  commandName,
  integerArgument,
  locateKeys,
  formatUnsupportedError,
  resolveCommand,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { isScannedForTenant } from '../commands/fan-out/server-commands.ts';
import { hasOnlyPlainKeys, prefixCommand, prefixKeys } from './prefix-command.ts';
import {
  locateKeysInReply,
  stripExecReplyPrefix,
  stripReplyPrefix,
} from '../protocol/namespaced-reply.ts';
import { errorReply } from '../protocol/replies.ts';
import { seesInternalKeys } from '../request/internal-keys.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { recordRefusedSelect } from '../request/refused-select.ts';

/**
 * Adds the tenant's prefix to a command, and leaves `scanner` positioned on the result. If the result is a `Block`, the
 * caller must return it to the pool.
 */
export function rewriteForNamespace(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): Span {
  const { session, context } = client;
  const { bytes } = span;
  if (id < 0 || session.tenant === null) return span;
  const { keys } = context;
  // The common case needs no re-encoding: the command has only key names, without patterns or channels.
  if (hasOnlyPlainKeys(id)) {
    if (locateKeys(id, bytes, scanner, keys) <= 0) return span;
    const block = prefixKeys(
      span,
      scanner,
      keys,
      session.keyPrefixBytes,
      context.loop.arena.blocks,
    );
    // If the result is over a size limit, this leaves `argc` at 0 and the command is rejected.
    scanner.scan(block.bytes, block.start, block.end);
    return block;
  }
  const command = prefixCommand(id, bytes, scanner, session.tenant, keys);
  if (command === null) return span;
  scanner.scan(command, 0, command.length);
  return { bytes: command, start: 0, end: command.length };
}

/**
 * Returns a function that strips the tenant's prefix from the keys in a command's reply, or `null` if none is
 * needed.
 */
export function getReplyTransform(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
): ((reply: Buffer) => Buffer) | null {
  const { keyPrefix: prefix, transaction } = client.session;
  const id = resolveCommand(bytes, scanner);
  if (transaction !== null && id === COMMAND_ID.EXEC) {
    const { repliesWithKeys: keyed } = transaction;
    return keyed.size === 0 ? null : (reply) => stripExecReplyPrefix(reply, keyed, prefix);
  }
  // The transform also hides the proxy's internal keys, except from other proxies and administrators.
  if (prefix === '' && seesInternalKeys(client)) return null;
  const where = locateKeysInReply(id, prefix);
  if (where === null) return null;
  if (transaction === null) return (reply) => stripReplyPrefix(reply, where, prefix);
  // The reply to a queued command arrives inside that of EXEC, so record its position for then.
  transaction.repliesWithKeys.set(transaction.count, where);
  return null;
}

const OTHER_SELECT =
  'the following commands would still run in the current database; send it before MULTI or after EXEC';
const READS_ALL = 'it has to scan the keys of all servers; send it outside MULTI';

/** Returns the error for a command in MULTI that cannot behave as in Redis, or `null` if it is supported. */
export function checkDatabaseSupport(
  client: Client,
  id: number,
  scanner: RequestScanner,
  { bytes }: Span,
): Buffer | null {
  // No server can limit DBSIZE, RANDOMKEY or a flush to a prefix, so the proxy would have to scan.
  if (isScannedForTenant(client, id))
    return errorReply(
      formatUnsupportedError(`${commandName(id)} in MULTI for a tenant`, READS_ALL),
    );
  // Refusing a SELECT of another database also makes the client's data commands fail until a SELECT succeeds.
  const isOther =
    id === COMMAND_ID.SELECT && recordRefusedSelect(client, integerArgument(bytes, scanner, 1));
  return isOther ? errorReply(formatUnsupportedError('SELECT in MULTI', OTHER_SELECT)) : null;
}
