import { argumentIs, argumentsOf } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { umctlSlowLog } from '../commands/local/slow-log-commands.ts';
import { takePeerCommand } from '../commands/pubsub/pubsub-commands.ts';
import { answerPeerScript } from '../commands/scripts/script-commands.ts';
import { type CommandRunner, takePacked } from '../commands/transactions/peer-transaction.ts';
import { handlePeerQuery } from '../peers/client-queries.ts';
import { takeRedirectRequest } from '../peers/redirect-request.ts';
import type { Client, Progress, Span } from '../request/proxy-context.ts';

/**
 * UMCTL. Everything about the clients of this event loop is answered here, and everything about metadata by the
 * control side.
 */
export function answerUmctl(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  _id: number,
  runner: CommandRunner,
): Progress {
  const isAbout = (word: string): boolean => argumentIs(word, span.bytes, scanner, 1);
  if (isAbout('TRANSACTION')) return takePacked(client, scanner, span, runner);
  if (isAbout('SCRIPT')) answerPeerScript(client, argumentsOf(scanner, span.bytes));
  else if (isAbout('SLOWLOG')) umctlSlowLog(client, argumentsOf(scanner, span.bytes));
  else if (isAbout('CLIENTS')) handlePeerQuery(client, argumentsOf(scanner, span.bytes));
  else if (takePeerCommand(client, scanner, span)) return 'done';
  else if (!takeRedirectRequest(client, scanner, span)) {
    client.context.admin.take(client, scanner, span);
  }
  return 'done';
}
