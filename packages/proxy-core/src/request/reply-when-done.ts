import type { Replying } from './replying.ts';

/**
 * Replies to the current command with the value that `work` passes to `done`. `done` must be called exactly once,
 * synchronously or later. In the latter case, the client's input is paused until then.
 */
export function replyWhenDone(
  client: Replying,
  work: (done: (reply: Buffer) => void) => void,
): void {
  const syncReplies: Buffer[] = [];
  let isDeferred = false;
  work((reply) => {
    if (isDeferred) client.replyDeferred(reply);
    else syncReplies.push(reply);
  });
  const [reply] = syncReplies;
  if (reply !== undefined) {
    client.reply(reply);
    return;
  }
  isDeferred = true;
  client.deferReply();
}
