import type { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import type { PartialValue, Verdict } from './recopy-queue.ts';
import { frameOf } from './restated-writes.ts';
import { Replies } from './whole-replies.ts';

/**
 * Keeps count of a list that is copied from its first element on, while clients add and remove elements at both ends.
 *
 * ```text
 *   source        a b c d e f g h      length 8
 *   destination   a b c                copied 3
 * ```
 */
export class PartialList implements PartialValue {
  length = 0;
  copied = 0;
  /** How many elements were added behind the copied part, and the bytes of these commands. */
  readonly added = { count: 0, bytes: 0 };

  judge(id: number, frame: Buffer): Verdict {
    const words = new Replies(frame, 0);
    const count = words.header();
    words.skip();
    const key = words.text();
    switch (id) {
      case COMMAND_ID.LPUSH:
      case COMMAND_ID.LPUSHX:
        this.length += count - 2;
        this.copied += count - 2;
        if (id === COMMAND_ID.LPUSH) return 'forward';
        // While nothing is copied the destination has no such list, and LPUSHX would not make it.
        return frameOf(['LPUSH', key], count - 2, words.raw(count - 2));
      case COMMAND_ID.RPUSH:
      case COMMAND_ID.RPUSHX:
        return this.#pushBehind(count - 2, frame.length);
      case COMMAND_ID.LPOP: {
        const popped = count > 2 ? Number(words.text()) : 1;
        this.length = Math.max(0, this.length - popped);
        this.copied = Math.max(0, this.copied - popped);
        return 'forward';
      }
      case COMMAND_ID.RPOP:
        return this.#trim(key, 0, -1 - (count > 2 ? Number(words.text()) : 1));
      case COMMAND_ID.LTRIM:
        return this.#trim(key, Number(words.text()), Number(words.text()));
      case COMMAND_ID.LSET: {
        const index = Number(words.text());
        const place = index < 0 ? this.length + index : index;
        if (place >= this.copied) return 'skip';
        return index < 0 ? frameOf(['LSET', key, `${place}`], 1, words.raw(1)) : 'forward';
      }
      default:
        return 'unclear';
    }
  }

  /** Keeps the elements from `start` to `stop`, which count as those of LTRIM do. */
  #trim(key: string, start: number, stop: number): Verdict {
    const { length, copied } = this;
    const from = Math.max(0, start < 0 ? length + start : start);
    const end = Math.min(length, (stop < 0 ? length + stop : stop) + 1);
    this.length = Math.max(0, end - from);
    this.copied = Math.max(0, Math.min(end, copied) - from);
    if (this.copied === copied) return 'skip';
    return frameOf(this.copied === 0 ? ['UNLINK', key] : ['LTRIM', key, `${from}`, `${end - 1}`]);
  }

  #pushBehind(count: number, bytes: number): Verdict {
    const isWhole = this.copied === this.length;
    this.length += count;
    if (!isWhole) {
      this.added.count += count;
      this.added.bytes += bytes;
      return 'skip';
    }
    this.copied += count;
    return 'forward';
  }
}
