// The form in which a command for all servers is sent to each of them.
import { Buffer } from 'node:buffer';
import { COMMAND_ID, commandName } from '@undermoon/commands';
import { TAGGED_COMMANDS } from '@undermoon/migration';
import { encodeCommand } from '@undermoon/resp';
import { PEER_USER } from '../../auth/principal.ts';
import type { BackendOptions } from '../../backend/backend-options.ts';
import { DEFAULT_DATABASE_SCRIPT, REPLY_NEEDS_SCAN } from '../../protocol/default-database.ts';
import { errorReply } from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import { isInCluster } from '../../request/routes.ts';
import { countOtherKeys } from './other-key-count.ts';

/** The reply to DBSIZE while a server's keys are being counted. Only other proxies get it, and they retry. */
export const REPLY_COUNTING: Buffer = errorReply('COUNTING the keys are being counted; try again');

const DATABASE_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND_ID.DBSIZE,
  COMMAND_ID.FLUSHDB,
  COMMAND_ID.RANDOMKEY,
]);

/**
 * Checks whether a command for all servers has to be limited to the client's namespace. Another proxy's command always
 * is, so that proxies without a standalone port need no `databases` setting for it.
 */
export function isForOneDatabase(client: Client, id: number): boolean {
  const { tenant, principal } = client.session;
  if (tenant !== null) return DATABASE_COMMANDS.has(id) || id === COMMAND_ID.FLUSHALL;
  if (!DATABASE_COMMANDS.has(id)) return false;
  const { databases, upstream } = client.context.options;
  if (databases > 1) return true;
  return upstream === null && (!isInCluster(client) || principal.user === PEER_USER);
}

/** Checks whether the servers can limit a command to the client's namespace. Otherwise the proxy has to scan. */
export function usesDatabaseScript({ context, session }: Client): boolean {
  return session.keyPrefix === '' && context.options.upstream === null;
}

/** Checks the arguments of a command that `isForOneDatabase` accepts. Its arity has been checked. */
export function hasValidFlushMode(args: readonly Buffer[]): boolean {
  return args.length === 1 || (args.length === 2 && /^a?sync$/i.test(String(args[1])));
}

/**
 * Encodes a command for one server. Another proxy gets it unchanged. FLUSHALL becomes FLUSHDB: all client keys are in
 * database 0, and FLUSHALL would also delete the migration record.
 * @param isAtomic Set in a transaction, where the command has to finish in one step.
 */
export function encodeForServer(
  client: Client,
  { id, args }: { readonly id: number; readonly args: readonly Buffer[] },
  { address, kind }: Pick<BackendOptions, 'address' | 'kind'>,
  isAtomic = false,
): Buffer {
  const { context } = client;
  if (kind.speaksUmctl) return encodeCommand(args);
  if (id === COMMAND_ID.FLUSHALL)
    return encodeCommand([TAGGED_COMMANDS.flushAll, ...args.slice(1)]);
  // Only database 0 gets here. A transaction may be resent after its client has selected another one.
  if (!isForOneDatabase(client, id) || context.options.upstream !== null)
    return encodeCommand(args);
  const call = [commandName(id), isAtomic ? 'atomic' : 'bounded', ...args.slice(1)];
  const server = context.groups.find((group) => group.address === address);
  if (isAtomic && id === COMMAND_ID.DBSIZE && server !== undefined)
    call.push(String(countOtherKeys(context, server)));
  // The reply to EVAL waits for the replica, and the command is not repeated after a lost connection.
  const name = isAtomic || id === COMMAND_ID.FLUSHDB ? 'EVAL' : 'EVAL_RO';
  return encodeCommand([name, DEFAULT_DATABASE_SCRIPT, '0', ...call]);
}

/** Completes a server's reply to DBSIZE if the script has left it to the proxy to subtract the other databases. */
export function subtractOtherKeys({ context }: Client, target: number, reply: Buffer): Buffer {
  const server = context.groups[target];
  if (server === undefined || reply.toString('latin1', 0, 2) !== ':-') return reply;
  const others = countOtherKeys(context, server);
  if (others === 'counting') return REPLY_COUNTING;
  if (others === 'unknown') return REPLY_NEEDS_SCAN;
  return Buffer.from(`:${Math.max(0, Number(reply.toString('latin1', 2)) - others)}\r\n`);
}
