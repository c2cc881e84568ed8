import { copyArgs, COMMAND_ID } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { REPLY_OK, REPLY_RESET, REPLY_SYNTAX } from '../../protocol/replies.ts';
import { setReadonly } from '../../forwarding/readonly-mode.ts';
import type { Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { sendSnapshot } from './snapshot-command.ts';
import { endWatch } from '../blocking/watch-commands.ts';
import { endTracking, tracking } from '../tracking/tracking-commands.ts';

/**
 * Handles commands that change how later commands on the connection are processed. Each needs special handling
 * inside a transaction.
 */
export function connectionCommand(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  id: number,
): void {
  const args = copyArgs(scanner, bytes);
  switch (id) {
    case COMMAND_ID.CLIENT_REPLY:
      replyMode(client, String(args[2]));
      break;
    case COMMAND_ID.CLIENT_TRACKING:
      tracking(client, args.slice(2));
      break;
    case COMMAND_ID.MONITOR:
      client.afterReplies(() => client.context.monitor.add(client));
      break;
    case COMMAND_ID.SYNC:
      sendSnapshot(client);
      break;
    case COMMAND_ID.UNWATCH:
      unwatch(client);
      break;
    default:
      reset(client);
  }
}

/** Handles CLIENT REPLY. The mode changes only after the earlier replies, to which it must not apply. */
function replyMode(client: Client, mode: string): void {
  switch (mode.toLowerCase()) {
    case 'on':
      client.afterReplies(() => {
        client.setReplies('on');
        client.reply(REPLY_OK);
      });
      break;
    case 'off':
      client.afterReplies(() => client.setReplies('off'));
      break;
    case 'skip':
      client.afterReplies(() => client.skipNextReply());
      break;
    default:
      client.reply(REPLY_SYNTAX);
  }
}

function unwatch(client: Client): void {
  // `false`: the server still watches the keys, and needs an UNWATCH.
  if (client.watching !== null) client.afterReplies(() => endWatch(client, false));
  client.reply(REPLY_OK);
}

/** Ends WATCH, tracking, subscriptions and MONITOR. Only the reply to the current command may be pending. */
export function endListening(client: Client): void {
  endWatch(client, false);
  endTracking(client);
  client.context.pubsub.forget(client);
  client.context.monitor.delete(client);
  client.flushPushes();
}

function reset(client: Client): void {
  client.afterReplies(() => {
    endListening(client);
    setReadonly(client, false);
    client.session.reset();
    client.setReplies('reset');
    client.reply(REPLY_RESET);
  });
}
