// Helpers for single commands that the proxy sends on a backend connection. The callback gets the raw RESP reply as a
// Latin-1 string, such as "+OK" or ":1".

import { encodeCommand } from '@undermoon/resp';
import type { BackendConnection, ReplySink } from './backend-connection.ts';
import { type BackendLoss, type CommandOwner, toFailedReply } from './lost-replies.ts';

const TEXT_BYTES_MAX = 4_194_304;

/**
 * Sends a short command and passes the reply to `callback` as text. See `ReplyText`.
 * @param isInternal `false` counts the command in the metrics, like that of a client.
 * @returns `false` if the command cannot be sent, in which case `callback` has already been called.
 */
export function sendTextCommand(
  connection: BackendConnection,
  args: readonly (string | Uint8Array)[],
  callback: TextCallback = ignore,
  isInternal = true,
): boolean {
  const command = encodeCommand(args);
  const sink = new ReplyText(callback, isInternal);
  const isSent = connection.send(sink, command);
  if (!isSent) callback(null, 'unreachable');
  return isSent;
}

function ignore(): void {}

/** Receives the reply, or `null` and the reason why it was lost. */
export type TextCallback = (text: string | null, loss?: BackendLoss) => void;

/** Reads one short reply to a command that the proxy sent for itself or on behalf of a client. */
export class ReplyText implements ReplySink {
  readonly owner: ReplySink['owner'];
  readonly isInternal: boolean;
  readonly ignoresMarks: boolean;
  readonly #onText: TextCallback;
  #text = '';

  /**
   * @param onText Receives the reply without its final CRLF, truncated to 4 MiB, or `null` if it was lost.
   * @param isInternal True if no client's reply depends on this one.
   * @param owner Decides what happens to the command if its connection breaks before it was sent.
   */
  constructor(onText: TextCallback, isInternal = true, owner: ReplySink['owner'] = null) {
    this.owner = owner;
    this.isInternal = this.ignoresMarks = isInternal;
    this.#onText = onText;
  }

  onReplyBytes(
    _source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    const remaining = TEXT_BYTES_MAX - this.#text.length;
    this.#text += bytes.toString('latin1', start, Math.min(end, start + remaining));
    // The rest of the reply follows in a later read.
    if (completed === 0) return;
    this.#onText(this.#text.endsWith('\r\n') ? this.#text.slice(0, -2) : this.#text);
  }

  onReplyLoss(_source: BackendConnection, _count: number, loss: BackendLoss): void {
    this.#onText(null, loss);
  }
}

/** Fails commands instead of resending them. */
export const NEVER_RESENT: CommandOwner<BackendConnection, ReplySink> = {
  resendLost(_source, units, failed) {
    failed.push(...units.map(toFailedReply));
  },
};

const IGNORED: ReplySink = {
  owner: NEVER_RESENT,
  isInternal: true,
  onReplyBytes: ignore,
  onReplyLoss: ignore,
};

/**
 * Sends a command that is meaningful only on the current socket. After a loss it is not resent: `callback` gets `null`.
 * @param args The arguments, or the encoded command.
 * @returns `false`, without calling `callback`, if the server is unreachable.
 */
export function sendOnce(
  connection: BackendConnection,
  args: readonly string[] | Buffer,
  callback?: (reply: string | null) => void,
): boolean {
  const command = ArrayBuffer.isView(args) ? args : encodeCommand(args);
  const sink = callback === undefined ? IGNORED : new ReplyText(callback, true, NEVER_RESENT);
  return connection.send(sink, command);
}

/** Lets the next command on this connection use a slot that its Redis Cluster node is importing. */
export function sendAsking(connection: BackendConnection): void {
  // Resent on its own, it would apply to the command of another client.
  sendOnce(connection, ['ASKING']);
}
