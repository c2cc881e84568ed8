// A script can return any error, including a perfect MOVED, and following that would run it twice. So a Redis Cluster
// node gets each script inside MULTI … EXEC: a redirect then replaces QUEUED or the reply to EXEC, whereas whatever the
// script returns is an element of an array. No later command can tell the two apart, because the slot may have moved
// just after the script has run. Only a script that cannot choose its errors is sent as it is.
//
// MULTI and EXEC are called the script's envelope.
import { isScript, resolveCommand } from '@undermoon/commands';
import { encodeCommand, scanReply } from '@undermoon/resp';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import { needsOrderChecks } from '../forwarding/command-order.ts';
import { forwardOver } from '../forwarding/forward-over.ts';
import { findScript } from '../forwarding/prepare-scripts.ts';
import { connectionFor } from '../forwarding/server-connection.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { needsEnvelope } from '../lua/script-policy.ts';
import { BufferedReply } from '../protocol/buffered-reply.ts';
import { startsWith } from '../protocol/reserved-names.ts';
import { isError } from '../protocol/replies.ts';
import { WITHHELD_COMMAND } from '../protocol/withheld-command.ts';
import { createReplyBudget, tooLargeReply } from '../request/buffering-sink.ts';
import type { Span } from '../request/client.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { parseRedirection, type Redirection } from '../routing/read-redirection.ts';

const MULTI = encodeCommand(['MULTI']);
const EXEC = encodeCommand(['EXEC']);
const ONE_ELEMENT = '*1\r\n';
const BEFORE_EXEC = '+OK\r\n+QUEUED\r\n';
const EXECABORT_PREFIX = /^-EXECABORT Transaction discarded because of: /;

/** Number of commands, and of replies, for a script in its envelope. */
export const ENVELOPE_SIZE = 3;

/** Checks whether an error that looks like a redirect could also be the result of a command that had no envelope. */
export function isAmbiguousError(
  context: ProxyContext,
  source: BackendConnection,
  command: Buffer,
): boolean {
  // Only a Redis Cluster node is affected. Another proxy escapes the errors of scripts.
  if (!source.options.kind.redirectsPerCommand) return false;
  const { secondScanner: scanner } = context;
  const end = scanner.scan(command, 0, command.length);
  const id = resolveCommand(command, scanner);
  if (id < 0 || !isScript(id)) return false;
  const script = findScript(context, { scanner, span: { bytes: command, start: 0, end }, id });
  // `facts` is what is known from the script's source. Without them, it must be assumed to choose its errors.
  return needsEnvelope(id, script?.facts ?? null);
}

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
  // The node has rejected MULTI, so the script ran on its own, unless the connection has withheld it by sending the
  // unknown command `WITHHELD_COMMAND` in its place.
  if (isError(replies)) {
    const isWithheld = isError(queued) && queued.includes(WITHHELD_COMMAND);
    return { reply: isWithheld ? replies.subarray(0, queuedStart) : queued, redirection: null };
  }
  if (!isError(exec)) return { reply: exec.subarray(ONE_ELEMENT.length), redirection: null };
  // The script was rejected, either when it was queued or at EXEC.
  const reply = isError(queued)
    ? queued
    : Buffer.from(exec.toString('latin1').replace(EXECABORT_PREFIX, '-'), 'latin1');
  return { reply, redirection: parseRedirection(reply, source.options.kind) };
}

/** Returns the connection for a script. An envelope must not share one with WATCH, which its EXEC would end. */
export function getScriptConnection(
  client: Client,
  group: BackendGroup,
  slot: number,
): BackendConnection {
  // The condition holds for Redis Cluster nodes. Unlike `getBackend`, `connectionFor` prefers the connection of WATCH.
  return needsOrderChecks(client.context.table)
    ? client.getBackend(group, slot)
    : connectionFor(client, group, slot);
}

/** Sends one script call to a Redis Cluster node, or replies with an error if the server is known to be unreachable. */
export function forwardScript(
  client: Client,
  backend: BackendConnection,
  span: Span,
  hasEnvelope: boolean,
): void {
  // A tracking client has only one connection. Without the envelope, no ambiguous error is followed.
  const isWatching = client.watching?.connection === backend;
  const isSent =
    hasEnvelope && !isWatching
      ? sendInEnvelope(client, backend, span)
      : forwardOver(client, backend, span.bytes, span.start, span.end, 1);
  if (!isSent) client.reply(lossReply(backend, 'unreachable'));
  // The next commands use the connection of WATCH, and must not overtake the script.
  else if (client.watching !== null && !isWatching) client.holdInput();
}

/** Sends MULTI, the script and EXEC as one request. Returns false if the connection does not accept it. */
function sendInEnvelope(client: Client, backend: BackendConnection, span: Span): boolean {
  const { blocks } = client.context.loop.arena;
  const block = blocks.acquire(MULTI.length + span.end - span.start + EXEC.length);
  block.append(MULTI, 0, MULTI.length);
  block.append(span.bytes, span.start, span.end);
  block.append(EXEC, 0, EXEC.length);
  const { bytes, start, end } = block;
  const sink = new ScriptReplies(client);
  // Delimiters guard against script errors that would parse as several replies. Some servers are known not to need
  // them.
  const isChecked = !backend.delimiters.isOptional;
  // `false` keeps the replies from being delivered together with those of an earlier request.
  const isSent = backend.request(sink, ENVELOPE_SIZE, false, bytes, start, end, isChecked);
  blocks.release(block);
  if (isSent) client.expectReplies(backend);
  return isSent;
}

/**
 * Relays the script's reply if the whole envelope arrives at once and has run. Anything else is buffered and parsed.
 */
class ScriptReplies implements ReplySink {
  readonly owner: ReplySink['owner'];
  readonly unitSize = ENVELOPE_SIZE;
  readonly #client: Client;
  /** The replies received so far, or `null` if nothing has had to be buffered. */
  #buffered: BufferedReply | null = null;
  /** How many of the envelope's replies are not complete yet. */
  #awaitedCount = ENVELOPE_SIZE;

  constructor(client: Client) {
    this.owner = client.owner;
    this.#client = client;
  }

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    const { context } = this.#client;
    const sink = context.redirects.getSink(this.#client, source);
    // An error is delivered on its own, so three replies at once mean that the script has run.
    const isWhole = completed === ENVELOPE_SIZE && this.#buffered === null;
    const execStart = start + BEFORE_EXEC.length;
    if (isWhole && startsWith(ONE_ELEMENT, bytes, execStart, end))
      return sink.relay(source, bytes, execStart + ONE_ELEMENT.length, end, 1);
    // The first reply is that to MULTI. The connection must know if it failed, to withhold later transactions.
    if (this.#buffered === null && source.isError) source.delimiters.rejectsMulti = true;
    this.#buffered ??= new BufferedReply(createReplyBudget(context));
    this.#buffered.add(bytes, start, end);
    this.#awaitedCount -= completed;
    if (this.#awaitedCount > 0) return;
    const replies = this.#buffered.toBuffer();
    this.discardPartialReply();
    if (replies === null)
      return sink.take(source, tooLargeReply(context, 'the reply of the script is'), null);
    const { reply, redirection } = unwrapScriptReply(source, replies);
    // The script is one command before the EXEC whose reply has just arrived.
    sink.take(source, reply, redirection && { command: source.copyRepliedCommand(1), redirection });
  }

  /** Reports one lost reply for the whole envelope. `false` says that the client has received no part of it. */
  onReplyLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.discardPartialReply();
    this.#client.context.redirects
      .getSink(this.#client, source)
      .onReplyLoss(source, 1, loss, false);
  }

  discardPartialReply(): void {
    this.#buffered?.discard();
  }
}
