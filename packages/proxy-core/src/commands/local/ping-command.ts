import type { NodeAddress } from '@undermoon/cluster-meta';
import { askOver } from '../../backend/reply-text.ts';
import { arityReply, REPLY_PONG } from '../../protocol/replies.ts';
import { answerLater } from '../../request/answer-later.ts';
import { written } from '../../request/encode-reply.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';

const EMPTY = Buffer.alloc(0);
/** A server that runs a script says so at once. One that says nothing must not make the proxy look dead, too. */
const PATIENCE_MS = 500;

/**
 * PING. The proxy answers it, unless a server is silent because of a long script: then the answer is that server's
 * BUSY, as in Redis.
 */
export function ping(client: AnsweredClient, args: readonly Buffer[]): void {
  if (args.length > 2) {
    client.reply(arityReply('ping'));
    return;
  }
  const silent = client.context.servers.filter(({ isSilent }) => isSilent);
  // Behind commands of the same client it would only run when the script has ended.
  if (silent.length === 0 || client.whole.owed > 0) client.reply(pongFor(client, args));
  else {
    answerLater(client, (done) => {
      busyOf(
        client,
        silent.map(({ address }) => address),
        (busy) => done(busy ?? pongFor(client, args)),
      );
    });
  }
}

function pongFor(client: AnsweredClient, [, message]: readonly Buffer[]): Buffer {
  if (client.session.isSubscriberOnly) {
    return written(client, (writer) =>
      writer
        .array(2)
        .bulk('pong')
        .bulk(message ?? EMPTY),
    );
  }
  return message === undefined ? REPLY_PONG : written(client, (writer) => writer.bulk(message));
}

/** Asks servers whether they run a long script. `take` gets the error of one that does; null: none says so. */
function busyOf(
  { context }: AnsweredClient,
  addresses: readonly NodeAddress[],
  take: (busy: Buffer | null) => void,
): void {
  let left = addresses.length;
  const end = (busy: Buffer | null): void => {
    if (left === 0) return;
    left = 0;
    cancel();
    take(busy);
  };
  const cancel = context.clock.after(PATIENCE_MS, () => end(null));
  const onText = (text: string | null): void => {
    if (left === 0) return;
    if (text?.startsWith('-BUSY ') === true) end(Buffer.from(`${text}\r\n`, 'latin1'));
    else if (left === 1) end(null);
    else left--;
  };
  for (const address of addresses) askOver(context.dedicated.control(address), ['PING'], onText);
}
