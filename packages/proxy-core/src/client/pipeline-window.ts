import { dispatch } from '../dispatch/fast-path.ts';
import type { Client } from '../request/context.ts';

const INITIAL_SIZE = 8;
const SIZE_MAX = 128;

/**
 * Limits one client's commands in flight, like TCP's congestion window. A server buffers the replies to everything that
 * it has received, also for a client that the proxy has closed, and that memory counts toward its `maxmemory`.
 */
export class PipelineWindow {
  /** Output since the size was last chosen. */
  outputBytes = 0;
  #size = INITIAL_SIZE;
  #wasFull = false;

  /** Like `dispatch`, but holds the input while the window is full. */
  dispatch(client: Client, bytes: Buffer, length: number): number {
    if (this.#wasFull) this.#resize(client.context.options.outputPauseBytes);
    let pos = 0;
    while (client.pendingReplies < this.#size) {
      const end = findEnd(client, bytes, pos, length, this.#size - client.pendingReplies);
      pos = dispatch(client, bytes, pos, end);
      if (pos < end || end === length || !client.isAccepting) return pos;
    }
    this.#wasFull = true;
    client.holdInput();
    return pos;
  }

  /** Aims at replies of `targetBytes` per window. */
  #resize(targetBytes: number): void {
    const fitting = Math.floor((this.#size * targetBytes) / (this.outputBytes + 1));
    this.#size = Math.max(1, Math.min(fitting, 2 * this.#size, SIZE_MAX));
    this.outputBytes = 0;
    this.#wasFull = false;
  }
}

/** Returns the end of the first `count` commands, or `length` if there are fewer. */
function findEnd(
  client: Client,
  bytes: Buffer,
  start: number,
  length: number,
  count: number,
): number {
  const { scanner } = client.context.loop;
  let end = start;
  for (let i = 0; i < count && end >= 0 && end < length; i++)
    end = scanner.scan(bytes, end, length);
  return end < 0 ? length : end;
}
