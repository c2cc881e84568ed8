// A script can return any error, including a perfect MOVED, and following that would run it twice. So a Redis Cluster
// node gets each script inside MULTI … EXEC: a redirect then replaces QUEUED or the reply to EXEC, whereas whatever the
// script returns is an element of an array.
import { encodeCommand, scanReply } from '@undermoon/resp';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import { needsOrderChecks } from '../forwarding/command-order.ts';
import { forwardOver } from '../forwarding/forward-over.ts';
import { connectionFor } from '../forwarding/server-connection.ts';
import { isError } from '../protocol/replies.ts';
import { WITHHELD_COMMAND } from '../protocol/withheld-command.ts';
import { BufferingSink, tooLargeReply } from '../request/buffering-sink.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { parseRedirection, type Redirection } from '../routing/read-redirection.ts';

const MULTI = encodeCommand(['MULTI']);
const EXEC = encodeCommand(['EXEC']);
const ONE_ELEMENT = '*1\r\n';
const EXECABORT_PREFIX = /^-EXECABORT Transaction discarded because of: /;

/** Number of commands, and of replies, for a script in its envelope. */
export const ENVELOPE_SIZE = 3;

export function wrapScript(command: Buffer): Buffer {
  return Buffer.concat([MULTI, command, EXEC]);
}

/** Extracts the script's reply from the replies to `wrapScript`. With a redirection, the script did not run. */
export function unwrapScriptReply(
  source: BackendConnection,
  replies: Buffer,
): { readonly reply: Buffer; readonly redirection: Redirection | null } {
  const queuedStart = scanReply(replies, 0, replies.length);
  const queuedEnd = scanReply(replies, queuedStart, replies.length);
  const queued = replies.subarray(queuedStart, queuedEnd);
  const exec = replies.subarray(queuedEnd);
  // The node has rejected MULTI, so the script was either withheld or ran on its own.
  if (isError(replies)) {
    const isWithheld = isError(queued) && queued.includes(WITHHELD_COMMAND);
    return { reply: isWithheld ? replies.subarray(0, queuedStart) : queued, redirection: null };
  }
  if (!isError(exec)) return { reply: exec.subarray(ONE_ELEMENT.length), redirection: null };
  const reply = isError(queued)
    ? queued
    : Buffer.from(exec.toString('latin1').replace(EXECABORT_PREFIX, '-'), 'latin1');
  return { reply, redirection: parseRedirection(reply, source.options.kind) };
}

/** Returns the connection for a script. An envelope must not share one with WATCH, which its EXEC would end. */
export function getScriptConnection(client: Client, group: BackendGroup): BackendConnection {
  return needsOrderChecks(client.context.table)
    ? client.getBackend(group)
    : connectionFor(client, group);
}

/** Sends one script call. Returns `false` if the server is known to be unreachable. */
export function forwardScript(
  client: Client,
  backend: BackendConnection,
  { bytes, start, end }: Span,
): boolean {
  // A tracking client has only one connection. Without the envelope, no error of the script is followed.
  const isWatching = client.watching?.connection === backend;
  if (!backend.options.kind.redirectsPerCommand || isWatching) {
    return forwardOver(client, backend, bytes, start, end, 1);
  }
  const wrapped = wrapScript(bytes.subarray(start, end));
  const sink = new ScriptReplies(client, wrapped.subarray(MULTI.length, -EXEC.length));
  if (!backend.request(sink, ENVELOPE_SIZE, false, wrapped, 0, wrapped.length)) return false;
  client.expectReplies(backend);
  // The next commands use the connection of WATCH, and must not overtake the script.
  if (client.watching !== null) client.afterReplies(() => undefined);
  return true;
}

class ScriptReplies extends BufferingSink {
  readonly unitSize = ENVELOPE_SIZE;
  readonly #command: Buffer;

  constructor(client: Client, command: Buffer) {
    super(client);
    this.#command = command;
    this.awaitedCount = ENVELOPE_SIZE;
  }

  protected onComplete(source: BackendConnection): void {
    const { client } = this;
    const replies = this.buffered.toBuffer();
    this.buffered.discard();
    const sink = client.context.redirects.getSink(client, source);
    if (replies === null) {
      sink.take(source, tooLargeReply(client.context, 'the reply of the script is'), null);
      return;
    }
    const { reply, redirection } = unwrapScriptReply(source, replies);
    sink.take(source, reply, redirection && { command: this.#command, redirection });
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    const { client } = this;
    client.context.redirects.getSink(client, source).onReplyLoss(source, 1, loss, false);
  }
}
