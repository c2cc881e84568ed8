import type { LoopKind, LoopRequest, LoopResponse } from '../event-loop/loop-request.ts';
import { replyWhenDone } from './reply-when-done.ts';
import type { LocalClient } from './context.ts';

/** Sends a request to every event loop, and replies to the current command with `toReply` of the merged response. */
export function queryLoops<Kind extends LoopKind>(
  client: LocalClient,
  request: LoopRequest<Kind>,
  toReply: (response: LoopResponse<Kind>) => Buffer,
): void {
  replyWhenDone(client, (done) => {
    client.context.loops.query(request, (response) => done(toReply(response)));
  });
}
