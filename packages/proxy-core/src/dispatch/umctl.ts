import { argumentIs, copyArgs } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { umctlSlowLog } from '../commands/local/slow-log-commands.ts';
import { handlePeerPubsub } from '../commands/pubsub/pubsub-commands.ts';
import { handlePeerScript } from '../commands/scripts/script-commands.ts';
import {
  type CommandRunner,
  handlePackedTransaction,
} from '../commands/transactions/peer-transaction.ts';
import { handlePeerQuery } from '../peers/client-queries.ts';
import { handleRedirectRequest } from '../peers/redirect-request.ts';
import type { Progress, Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';

/**
 * Handles UMCTL. Subcommands about this event loop's clients run here; those about metadata go to the control
 * plane.
 */
export function handleUmctl(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  _id: number,
  runner: CommandRunner,
): Progress {
  const isSubcommand = (name: string): boolean => argumentIs(name, span.bytes, scanner, 1);
  if (isSubcommand('TRANSACTION')) return handlePackedTransaction(client, scanner, span, runner);
  if (isSubcommand('SCRIPT')) handlePeerScript(client, copyArgs(scanner, span.bytes));
  else if (isSubcommand('SLOWLOG')) umctlSlowLog(client, copyArgs(scanner, span.bytes));
  else if (isSubcommand('CLIENTS')) handlePeerQuery(client, copyArgs(scanner, span.bytes));
  else if (handlePeerPubsub(client, scanner, span)) return 'done';
  else if (!handleRedirectRequest(client, scanner, span)) {
    client.context.admin.handle(client, scanner, span);
  }
  return 'done';
}
