import type { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import type { PartialValue, Verdict } from './recopy-queue.ts';
import { Replies } from './whole-replies.ts';

/**
 * A sorted set of which some members were copied. While each of them has the score that it has at the source, a range of
 * scores removes the same of them on both sides. Windows of time and queues of delayed jobs are trimmed so all the time.
 */
export class PartialSortedSet implements PartialValue {
  #areScoresRight = true;

  judge(id: number, frame: Buffer): Verdict {
    switch (id) {
      case COMMAND_ID.ZREM:
        return 'forward';
      case COMMAND_ID.ZADD:
      case COMMAND_ID.ZINCRBY:
        // A member that was not copied yet then has a wrong score, until its piece comes.
        if (id === COMMAND_ID.ZINCRBY || dependsOnScore(frame)) this.#areScoresRight = false;
        return 'forward';
      case COMMAND_ID.ZREMRANGEBYSCORE:
        return this.#areScoresRight ? 'forward' : 'unclear';
      default:
        return 'unclear';
    }
  }
}

/** Whether the score that this ZADD leaves depends on the one before. */
function dependsOnScore(frame: Buffer): boolean {
  const words = new Replies(frame, 0);
  words.header();
  words.raw(2);
  let option = words.text();
  while (/^(XX|CH)$/i.test(option)) option = words.text();
  return /^(NX|GT|LT|INCR)$/i.test(option);
}
