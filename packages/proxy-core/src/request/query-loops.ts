import type { LoopResponse, LoopRequest } from '../event-loop/loop-request.ts';
import { replyWhenDone } from './reply-when-done.ts';
import type { LocalClient } from './context.ts';

/** Sends a request to every event loop, and replies to the current command with `toReply` of the merged response. */
export function queryLoops(
  client: LocalClient,
  request: LoopRequest,
  toReply: (response: LoopResponse) => Buffer,
): void {
  let isAsync = false;
  let includesCaller = false;
  replyWhenDone(client, (done) => {
    client.context.loops.query(request, (response) => {
      includesCaller = response.includesCaller;
      // The client has killed itself, so its later commands must not run.
      if (isAsync && includesCaller) client.afterReplies(() => client.endAfterReplies());
      done(toReply(response));
    });
    isAsync = true;
  });
  if (includesCaller) client.endAfterReplies();
}
