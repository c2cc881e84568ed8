import { encodeCommand } from '@undermoon/resp';
import type { LoopKind, LoopRequest, LoopResponse } from '../../event-loop/loop-request.ts';
import { queryLoops } from '../../request/query-loops.ts';
import type { LocalClient } from '../../request/context.ts';
import { FanOutCall } from './fan-out-call.ts';

interface Queries<Kind extends LoopKind> {
  /** Commands that every server receives, in this order. */
  readonly servers: readonly (readonly (string | Buffer)[])[];
  readonly loops: LoopRequest<Kind>;
}

/**
 * Queries all servers and all event loops of the proxy, and replies with the combined result. Uses the control
 * connections, which slow commands cannot block.
 * @param buildReply Receives the server replies grouped by server, in command order.
 */
export function queryServersAndLoops<Kind extends LoopKind>(
  client: LocalClient,
  queries: Queries<Kind>,
  buildReply: (response: LoopResponse<Kind>, replies: readonly Buffer[]) => Buffer,
): void {
  const { servers, dedicated, loops } = client.context;
  const commands = queries.servers.map((args) => encodeCommand(args));
  const parts = servers.flatMap((_, target) =>
    commands.map((command) => ({ target, command, keys: [], isPassedOn: true })),
  );
  const connections = servers.flatMap(({ address }) =>
    commands.map(() => dedicated.control(address)),
  );
  const finish = {
    atOnce: (replies: readonly Buffer[]) =>
      queryLoops(client, queries.loops, (response) => buildReply(response, replies)),
    later: (replies: readonly Buffer[]) =>
      loops.query(queries.loops, (response) => client.replyDeferred(buildReply(response, replies))),
  };
  new FanOutCall(client, parts, finish, connections).start();
}
