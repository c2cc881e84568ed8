import { encodeCommand } from '@undermoon/resp';
import type { LoopAnswer, LoopQuestion } from '../../session/loop-question.ts';
import { askLoops } from '../../request/ask-loops.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';
import { FanOutCall } from './fan-out-call.ts';

interface Questions {
  /** Each server gets all of these commands, in this order. */
  readonly servers: readonly (readonly (string | Buffer)[])[];
  readonly loops: LoopQuestion;
}

/**
 * Answers with what the servers and all event loops of the proxy say about themselves. The questions go over
 * connections on which nothing slow is running. `replies`: one for each command, server by server.
 */
export function askEverybody(
  client: AnsweredClient,
  questions: Questions,
  replyOf: (answer: LoopAnswer, replies: readonly Buffer[]) => Buffer,
): void {
  const { servers, dedicated, loops } = client.context;
  const commands = questions.servers.map((words) => encodeCommand(words));
  const parts = servers.flatMap((_, target) =>
    commands.map((command) => ({ target, command, keys: [], isPassedOn: true })),
  );
  const connections = servers.flatMap(({ address }) =>
    commands.map(() => dedicated.control(address)),
  );
  const finish = {
    atOnce: (replies: readonly Buffer[]) =>
      askLoops(client, questions.loops, (answer) => replyOf(answer, replies)),
    later: (replies: readonly Buffer[]) =>
      loops.ask(questions.loops, (answer) => client.replyDeferred(replyOf(answer, replies))),
  };
  new FanOutCall(client, parts, finish, connections).start();
}
