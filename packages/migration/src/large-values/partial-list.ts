import type { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import type { PartialValue, WriteAction } from '../ordering/recopy-queue.ts';
import { encodeFrame } from '../ordering/command-rewrites.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';

/**
 * Tracks the copied prefix of a list while clients push and pop at both ends.
 *
 * ```text
 *   source        a b c d e f g h      length 8
 *   destination   a b c                copied 3
 * ```
 */
export class PartialList implements PartialValue {
  length = 0;
  copied = 0;
  /** Number of elements appended after the copied prefix, and the size of those commands. */
  readonly added = { count: 0, bytes: 0 };

  classifyWrite(id: number, frame: Buffer): WriteAction {
    const args = new ReplyReader(frame, 0);
    const count = args.header();
    args.skip();
    const key = args.text();
    switch (id) {
      case COMMAND_ID.LPUSH:
      case COMMAND_ID.LPUSHX:
        this.length += count - 2;
        this.copied += count - 2;
        if (id === COMMAND_ID.LPUSH) return 'forward';
        // LPUSHX would do nothing if the list does not exist on the destination yet.
        return encodeFrame(['LPUSH', key], count - 2, args.raw(count - 2));
      case COMMAND_ID.RPUSH:
      case COMMAND_ID.RPUSHX:
        return this.#append(count - 2, frame.length);
      case COMMAND_ID.LPOP: {
        const popped = count > 2 ? Number(args.text()) : 1;
        this.length = Math.max(0, this.length - popped);
        this.copied = Math.max(0, this.copied - popped);
        return 'forward';
      }
      case COMMAND_ID.RPOP:
        return this.#trim(key, 0, -1 - (count > 2 ? Number(args.text()) : 1));
      case COMMAND_ID.LTRIM:
        return this.#trim(key, Number(args.text()), Number(args.text()));
      case COMMAND_ID.LSET: {
        const index = Number(args.text());
        const position = index < 0 ? this.length + index : index;
        if (position >= this.copied) return 'skip';
        return index < 0 ? encodeFrame(['LSET', key, `${position}`], 1, args.raw(1)) : 'forward';
      }
      default:
        return 'recopy';
    }
  }

  /** Keeps the elements from `start` to `stop`, with the index semantics of LTRIM. */
  #trim(key: string, start: number, stop: number): WriteAction {
    const { length, copied } = this;
    const from = Math.max(0, start < 0 ? length + start : start);
    const end = Math.min(length, (stop < 0 ? length + stop : stop) + 1);
    this.length = Math.max(0, end - from);
    this.copied = Math.max(0, Math.min(end, copied) - from);
    if (this.copied === copied) return 'skip';
    return encodeFrame(
      this.copied === 0 ? ['UNLINK', key] : ['LTRIM', key, `${from}`, `${end - 1}`],
    );
  }

  #append(count: number, bytes: number): WriteAction {
    const isFullyCopied = this.copied === this.length;
    this.length += count;
    if (!isFullyCopied) {
      this.added.count += count;
      this.added.bytes += bytes;
      return 'skip';
    }
    this.copied += count;
    return 'forward';
  }
}
