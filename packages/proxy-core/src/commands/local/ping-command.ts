import { PEER_USER } from '../../auth/principal.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { startBriefWait } from '../../backend/brief-wait.ts';
import { PROBE_MESSAGE } from '../../backend/liveness-check.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { arityReply, REPLY_PONG } from '../../protocol/replies.ts';
import { replyWhenDone } from '../../request/reply-when-done.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import type { LocalClient } from '../../request/context.ts';
import { HAS_LONG_QUEUE, sumOverLoops } from '../../stats/loop-counters.ts';

const EMPTY = Buffer.alloc(0);
const REPLY_DELAYED = Buffer.from('+DELAYED\r\n');

/**
 * Handles PING. The proxy replies itself, unless a server is stuck in a long script; then it returns that server's
 * BUSY error, as Redis would.
 */
export function ping(client: LocalClient, args: readonly Buffer[]): void {
  if (args.length > 2) {
    client.reply(arityReply('ping'));
    return;
  }
  // Tell a probing proxy that commands are paused or queued here, or it would take its silent connections for dead. See
  // `LivenessCheck`.
  if (
    client.session.principal.user === PEER_USER &&
    String(args[1]) === PROBE_MESSAGE &&
    (client.context.directory.isPaused(true) ||
      sumOverLoops(client.context.counters, HAS_LONG_QUEUE) > 0)
  )
    return client.reply(REPLY_DELAYED);
  // The servers that may be running a script: they are silent, or replied BUSY to the previous check.
  const suspects = client.context.servers.filter((group) => group.isUnresponsive || group.wasBusy);
  // With replies pending, this PING would only run on Redis after the script has finished.
  if (suspects.length === 0 || client.underlying.pendingReplies > 0)
    client.reply(encodePong(client, args));
  else {
    replyWhenDone(client, (done) => {
      checkBusy(client, suspects, (busy) => done(busy ?? encodePong(client, args)));
    });
  }
}

function encodePong(client: LocalClient, [, message]: readonly Buffer[]): Buffer {
  // As in Redis, a RESP2 subscriber gets the reply in the form of a message.
  if (client.session.isSubscriberOnly) {
    return encodeClientReply(client, (writer) =>
      writer
        .array(2)
        .bulk('pong')
        .bulk(message ?? EMPTY),
    );
  }
  return message === undefined
    ? REPLY_PONG
    : encodeClientReply(client, (writer) => writer.bulk(message));
}

/**
 * Pings the servers, and calls `callback` with the first BUSY error, or with `null` if none arrives in time. A server
 * that is running a script replies immediately. One that does not reply must not make the proxy look dead as well.
 */
function checkBusy(
  { context }: LocalClient,
  servers: readonly BackendGroup[],
  callback: (busy: Buffer | null) => void,
): void {
  let remaining = servers.length;
  for (const server of servers) {
    // An urgent connection can be opened even while a script blocks the server.
    const connection = context.dedicated.urgent(server.address);
    let busy: Buffer | null = null;
    // The function runs once: at `end()`, or when the server is late. `remaining` is 0 once `callback` has been called.
    const end = startBriefWait(context.clock, connection, context.options.briefWaitMs, () => {
      if (remaining === 0) return;
      remaining = busy === null ? remaining - 1 : 0;
      if (remaining === 0) callback(busy);
    });
    sendTextCommand(connection, ['PING'], (text) => {
      if (text?.startsWith('-BUSY ') === true) busy = Buffer.from(`${text}\r\n`, 'latin1');
      server.wasBusy = busy !== null;
      end();
    });
  }
}
