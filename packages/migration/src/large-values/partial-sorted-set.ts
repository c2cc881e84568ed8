import type { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { decodeArgs } from '../ordering/command-rewrites.ts';
import type { PartialValue, WriteAction } from '../ordering/recopy-queue.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';

/**
 * Tracks a partially copied sorted set. As long as all scores on the destination match the source, ZREMRANGEBYSCORE
 * can be replayed. Sliding windows and delayed job queues use it constantly.
 */
export class PartialSortedSet implements PartialValue {
  #areScoresInSync = true;

  classifyWrite(id: number, frame: Buffer): WriteAction {
    switch (id) {
      case COMMAND_ID.ZREM:
        return 'forward';
      case COMMAND_ID.ZADD:
      case COMMAND_ID.ZINCRBY:
        // The copy may still be a listpack, which stores -0 as 0.
        if (hasNegativeZero(frame)) return 'recopy';
        // A member that has not been copied yet gets a wrong score until its part arrives.
        if (id === COMMAND_ID.ZINCRBY || dependsOnScore(frame)) this.#areScoresInSync = false;
        return 'forward';
      case COMMAND_ID.ZREMRANGEBYSCORE:
        return this.#areScoresInSync ? 'forward' : 'recopy';
      default:
        return 'recopy';
    }
  }
}

function hasNegativeZero(frame: Buffer): boolean {
  return frame.includes('\r\n-0') && decodeArgs(frame).some((arg) => Object.is(Number(arg), -0));
}

/** Checks whether the result of a ZADD depends on the previous score. */
function dependsOnScore(frame: Buffer): boolean {
  const args = new ReplyReader(frame, 0);
  args.header();
  args.raw(2);
  let option = args.text();
  while (/^(XX|CH)$/i.test(option)) option = args.text();
  return /^(NX|GT|LT|INCR)$/i.test(option);
}
