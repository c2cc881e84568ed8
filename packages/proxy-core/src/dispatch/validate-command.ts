// The checks of the slow path that precede routing: name, arity, and support by the proxy. `container` is the id of the
// first word alone, such as CLUSTER in CLUSTER INFO.

import {
  argumentIs,
  copyArgs,
  COMMAND_FLAG,
  COMMAND_ID,
  type CommandFrame,
  commandName,
  hasFlag,
  isArityOk,
  isFannedOut,
  getUnsupportedError,
  formatUnsupportedError,
  UNKNOWN_SUBCOMMAND,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import {
  arityReply,
  errorReply,
  execAbortReply,
  REPLY_NOT_IN_MULTI,
  REPLY_SLOT_DOWN,
  unknownCommandReply,
  unknownSubcommandReply,
} from '../protocol/replies.ts';
import { needsLookup } from '../forwarding/discovered-lookup.ts';
import type { Client } from '../request/context.ts';
import { seesClusterMode } from '../request/routes.ts';
import { isForDatabaseSlot } from '../commands/fan-out/server-commands.ts';
import { abandon } from '../commands/transactions/transaction-commands.ts';
import { splitsTransactions } from '../forwarding/find-path.ts';
import { isPassedThrough } from '../request/single-server.ts';

/** Commands that Redis rejects when cluster mode is disabled. */
const IN_CLUSTERS_ONLY: ReadonlySet<number> = new Set([
  COMMAND_ID.CLUSTER,
  COMMAND_ID.READONLY,
  COMMAND_ID.READWRITE,
  COMMAND_ID.ASKING,
]);
export const NO_CLUSTER: Buffer = errorReply('ERR This instance has cluster support disabled');

/** Starts like the corresponding Redis error. */
const DEBUG_DENIED = errorReply(
  'ERR DEBUG command not allowed. The proxy needs enable_debug_command, the Redis servers enable-debug-command: set both and restart them.',
);

/** Checks for COPY with DB. In a cluster, a server would not look for the database where the client means it. */
export function namesDatabase(id: number, scanner: CommandFrame, bytes: Buffer): boolean {
  if (id !== COMMAND_ID.COPY) return false;
  for (let i = 3; i < scanner.argc; i++) if (argumentIs('DB', bytes, scanner, i)) return true;
  return false;
}

/** Runs the checks that do not depend on a command's keys. Returns the error reply, or `null` if they pass. */
export function validateCommand(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
  id: number,
): Buffer | null {
  if (id < 0) {
    // No server has said whether it has the command. A client would take "unknown command" as final.
    const { table, servers } = client.context;
    // A server may still confirm it if the proxy has one, or has yet to join a cluster.
    const mayExist = table.clusterName === null || servers.length > 0;
    if (mayExist && needsLookup(client, scanner, bytes, container)) return REPLY_SLOT_DOWN;
    const args = copyArgs(scanner, bytes);
    return id === UNKNOWN_SUBCOMMAND ? unknownSubcommandReply(args) : unknownCommandReply(args);
  }
  if (!isArityOk(id, scanner.argc)) return arityReply(commandName(id));
  const { transaction } = client.session;
  if (transaction !== null && hasFlag(id, COMMAND_FLAG.NO_MULTI)) return REPLY_NOT_IN_MULTI;
  if (IN_CLUSTERS_ONLY.has(container) && !seesClusterMode(client)) return NO_CLUSTER;
  if (id === COMMAND_ID.DEBUG && !client.context.options.enableDebugCommand) return DEBUG_DENIED;
  const { context } = client;
  // A queued command for all servers, such as FLUSHALL, needs cross-shard transactions to be enabled.
  const isForAll = transaction !== null && isFannedOut(id) && !isForDatabaseSlot(client, id);
  if (isForAll && context.servers.length > 1 && !splitsTransactions(context)) {
    return errorReply(
      formatUnsupportedError(`${commandName(id)} in MULTI`, 'it runs on all servers'),
    );
  }
  // An empty reason means that the proxy supports the command.
  const reason = getUnsupportedError(id);
  // A single upstream server gets some of the unsupported commands, such as SWAPDB.
  if (reason !== '' && isPassedThrough(client, id)) return null;
  // The snapshot of SYNC would contain all databases of the server. The usual reasons refer to a broker, which does not
  // exist here.
  if (context.options.upstream !== null && (reason !== '' || id === COMMAND_ID.SYNC)) {
    return errorReply(
      formatUnsupportedError(commandName(id), 'send it to an upstream server directly'),
    );
  }
  return reason === '' ? null : errorReply(reason);
}

/**
 * Rejects a command with an error. As in Redis, an error inside MULTI makes EXEC fail, and a rejected EXEC discards
 * the transaction.
 */
export function rejectCommand(client: Client, id: number, error: Buffer): void {
  if (id === COMMAND_ID.EXEC) {
    abandon(client);
    client.reply(execAbortReply(error));
    return;
  }
  const { transaction } = client.session;
  transaction?.abort(error);
  // A packed transaction comes from another proxy as one request, which gets only the reply to EXEC.
  if (transaction?.isPacked !== true) client.reply(error);
}
