import { encodeCommand } from '@undermoon/resp';
import type { LoopKind, LoopRequest, LoopResponse } from '../../event-loop/loop-request.ts';
import { replyWhenDone } from '../../request/reply-when-done.ts';
import type { LocalClient } from '../../request/context.ts';
import { FanOutCall } from '../fan-out/fan-out-call.ts';

interface Queries<Kind extends LoopKind> {
  /** Commands that every server receives, in this order. */
  readonly servers: readonly (readonly (string | Buffer)[])[];
  readonly loops: LoopRequest<Kind>;
}

type Done = (reply: Buffer) => void;

/**
 * Queries all servers and all event loops of the proxy, and replies with the combined result. Uses the control
 * connections, which slow commands cannot block.
 * @param buildReply Receives the server replies grouped by server, in command order. Returns the reply, or passes it to
 * `done`.
 */
export function queryServersAndLoops<Kind extends LoopKind>(
  client: LocalClient,
  queries: Queries<Kind>,
  buildReply: (
    response: LoopResponse<Kind>,
    replies: readonly Buffer[],
    done: Done,
  ) => Buffer | void,
): void {
  const { servers, dedicated, loops } = client.context;
  const commands = queries.servers.map((args) => encodeCommand(args));
  // `isPassedOn`: a redirect counts as the server's reply, and is not followed.
  const parts = servers.flatMap((_, target) =>
    commands.map((command) => ({ target, command, isPassedOn: true })),
  );
  const connections = servers.flatMap(({ address }) =>
    commands.map(() => dedicated.control(address)),
  );
  const query = (replies: readonly Buffer[], done: Done): void =>
    loops.query(queries.loops, (response) => {
      const reply = buildReply(response, replies, done);
      if (reply) done(reply);
    });
  // `atOnce` runs if no server had to be waited for. The client's reply has then not been deferred yet.
  const finish = {
    atOnce: (replies: readonly Buffer[]) => replyWhenDone(client, (done) => query(replies, done)),
    later: (replies: readonly Buffer[]) => query(replies, (reply) => client.replyDeferred(reply)),
  };
  new FanOutCall(client, parts, finish, connections).start();
}
