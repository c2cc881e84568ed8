import {
  argumentsOf,
  COMMAND_FLAG,
  COMMAND_ID,
  commandName,
  hasFlag,
  isArityOk,
  isFannedOut,
  refusalOf,
  refusalText,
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
import { isUnservedName } from '../forwarding/learned-lookup.ts';
import type { Client } from '../request/proxy-context.ts';
import { isInCluster } from '../request/routes.ts';
import { abandon, maySplit } from '../commands/transactions/transaction-commands.ts';

/** A Redis server without cluster mode refuses these commands. */
const IN_CLUSTERS_ONLY: ReadonlySet<number> = new Set([
  COMMAND_ID.CLUSTER,
  COMMAND_ID.READONLY,
  COMMAND_ID.READWRITE,
  COMMAND_ID.ASKING,
]);
export const NO_CLUSTER: Buffer = errorReply('ERR This instance has cluster support disabled');

/** What Redis says, too. */
const DEBUG_DENIED = errorReply(
  'ERR DEBUG command not allowed. The proxy needs enable_debug_command, the Redis servers enable-debug-command: set both and restart them.',
);

/** The error for a command that is refused whatever its keys are; null: it may go on. */
export function refusalBeforeRun(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
  id: number,
): Buffer | null {
  if (id < 0) {
    if (isUnservedName(client, scanner, bytes, container)) return REPLY_SLOT_DOWN;
    const args = argumentsOf(scanner, bytes);
    return id === UNKNOWN_SUBCOMMAND ? unknownSubcommandReply(args) : unknownCommandReply(args);
  }
  if (!isArityOk(id, scanner.argc)) return arityReply(commandName(id));
  const { transaction } = client.session;
  if (transaction !== null && hasFlag(id, COMMAND_FLAG.NO_MULTI)) return REPLY_NOT_IN_MULTI;
  if (IN_CLUSTERS_ONLY.has(container) && !isInCluster(client)) return NO_CLUSTER;
  if (id === COMMAND_ID.DEBUG && !client.context.options.enableDebugCommand) return DEBUG_DENIED;
  const { context } = client;
  const isForAll = transaction !== null && isFannedOut(id) && context.servers.length > 1;
  if (isForAll && !maySplit(context)) {
    return errorReply(refusalText(`${commandName(id)} in MULTI`, 'it is for all servers at once'));
  }
  const reason = refusalOf(id);
  return reason === '' ? null : errorReply(reason);
}

/**
 * Refuses a command. As in Redis, an error while commands are queued makes EXEC fail, and a refused EXEC ends the
 * transaction.
 */
export function refuse(client: Client, id: number, refusal: Buffer): void {
  if (id === COMMAND_ID.EXEC) {
    abandon(client);
    client.reply(execAbortReply(refusal));
    return;
  }
  const { transaction } = client.session;
  transaction?.abort(refusal);
  if (transaction?.isWhole !== true) client.reply(refusal);
}
