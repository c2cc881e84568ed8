import { argumentIs, argumentsOf } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { errorReply, REPLY_NOAUTH } from '../protocol/replies.ts';
import { umctlSlowLog } from '../commands/local/slow-log-commands.ts';
import { takePeerCommand } from '../commands/pubsub/pubsub-commands.ts';
import { answerPeerScript } from '../commands/scripts/script-commands.ts';
import { type CommandRunner, takePacked } from '../commands/transactions/peer-transaction.ts';
import { takeRedirectRequest } from '../peers/redirect-request.ts';
import type { Client, Progress, Span } from '../request/proxy-context.ts';

/** These only ask. They change nothing, and answer with secrets only after the password of clients. */
const QUESTIONS = [
  'GETEPOCH',
  'READY',
  'INFO',
  'INFOREPL',
  'INFOMGR',
  'REPLUSER',
  'WITNESS',
  'MOVES',
  'NODESLOTS',
  'LISTCLUSTER',
  'STATS',
] as const;
const REPLY_NO_CONTROL = errorReply(
  'NOAUTH this proxy takes orders from those only who have its control_password: AUTH undermoon <password>',
);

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
  if (isAbout('SCRIPT')) answerKnown(client, answerPeerScript, argumentsOf(scanner, span.bytes));
  else if (isAbout('SLOWLOG')) answerKnown(client, umctlSlowLog, argumentsOf(scanner, span.bytes));
  else if (takePeerCommand(client, scanner, span)) return 'done';
  else if (!takeRedirectRequest(client, scanner, span)) {
    const isFree = client.session.isController || client.context.options.controlPassword === null;
    if (isFree || QUESTIONS.some(isAbout)) client.context.admin.take(client, scanner, span);
    else client.reply(REPLY_NO_CONTROL);
  }
  return 'done';
}

/** Answers only clients that gave the password, because the answer shows what other clients have sent. */
function answerKnown(
  client: Client,
  answer: (client: Client, args: readonly Buffer[]) => void,
  args: readonly Buffer[],
): void {
  if (client.session.isAuthenticated) answer(client, args);
  else client.reply(REPLY_NOAUTH);
}
