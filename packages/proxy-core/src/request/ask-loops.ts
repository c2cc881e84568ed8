import type { LoopAnswer, LoopQuestion } from '../session/loop-question.ts';
import { answerLater } from './answer-later.ts';
import type { AnsweredClient } from './proxy-context.ts';

/** Asks every event loop. `replyOf` makes the reply to the present command from the answer. */
export function askLoops(
  client: AnsweredClient,
  question: LoopQuestion,
  replyOf: (answer: LoopAnswer) => Buffer,
): void {
  let isLater = false;
  let isAskerIn = false;
  answerLater(client, (done) => {
    client.context.loops.ask(question, (answer) => {
      isAskerIn = answer.isAskerIn;
      // The client has closed itself, so its later commands do not run.
      if (isLater && isAskerIn) client.whenQuiet(() => client.endAfterReplies());
      done(replyOf(answer));
    });
    isLater = true;
  });
  if (isAskerIn) client.endAfterReplies();
}
