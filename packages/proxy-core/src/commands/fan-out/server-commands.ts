// Decides where the commands run that concern a whole database.
import { errorReply, isError, REPLY_OK } from '../../protocol/replies.ts';
import type { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { usesDatabase } from '../../protocol/binding.ts';
import type { Client } from '../../request/context.ts';

const { DBSIZE, FLUSHALL, FLUSHDB, RANDOMKEY } = COMMAND_ID;
/** Unlike KEYS and SCAN, these take no pattern to which a tenant's key prefix could be added. */
const WITHOUT_PATTERN: ReadonlySet<number> = new Set([DBSIZE, FLUSHALL, FLUSHDB, RANDOMKEY]);

/**
 * Checks whether a command that would go to all servers in database 0 goes to the one that has the client's database.
 */
export function isForDatabaseSlot({ session }: Client, id: number): boolean {
  return session.database !== 0 && usesDatabase(id);
}

/** Checks whether no server can limit a command to the client's tenant, so that the proxy has to scan. */
export function isScannedForTenant({ session }: Client, id: number): boolean {
  return session.tenant !== null && WITHOUT_PATTERN.has(id);
}

/** Checks the arguments of FLUSHDB or FLUSHALL. */
export function hasValidFlushMode(args: readonly Buffer[]): boolean {
  return args.length === 1 || (args.length === 2 && /^a?sync$/i.test(String(args[1])));
}

const PARTIAL_FLUSH = 'ERR the flush may have been executed in part, so repeat it: ';

/** Merges the replies to the steps of a flush. If only some have failed, their error must not say that nothing ran. */
export function mergeFlushReplies(replies: readonly Buffer[]): Buffer {
  const error = replies.find((reply) => isError(reply));
  if (error === undefined || replies.every((reply) => isError(reply))) return error ?? REPLY_OK;
  const text = error.toString('latin1', 1, error.length - 2);
  return text.startsWith(PARTIAL_FLUSH) ? error : errorReply(PARTIAL_FLUSH + text);
}
