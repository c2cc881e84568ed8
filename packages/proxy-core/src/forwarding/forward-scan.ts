// A scan cursor is valid only on the server that issued it. Cursors are therefore marked with their server, so that a
// scan restarts instead of skipping keys after a failover, a migration or a restart.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { COMMAND_ID, readLowerCaseArg } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import { isError } from '../protocol/replies.ts';
import { hasCursor, markPage, RESTART_PAGE } from '../protocol/server-cursor.ts';
import { BufferingSink, tooLargeReply } from '../request/buffering-sink.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { parseRedirection } from '../routing/read-redirection.ts';
import { isPeerProxy } from './escaped-errors.ts';
import { connectionFor } from './server-connection.ts';
import { startCommandTimer, type TimedCall } from './timed-call.ts';

/** Checks whether a command has a cursor, and its client would not notice that the keys have moved. */
export function needsMarkedCursor(client: Client, id: number): boolean {
  if (!hasCursor(id) || client.context.options.upstream !== null) return false;
  return client.context.isStandalone || isPeerProxy(client);
}

/** Names the process that serves a local master, so that the name changes when it restarts. */
export function nameProcess({ context }: Client, address: NodeAddress): string {
  return `${address} ${context.owners.runs.get(address)}`;
}

/** Forwards one step of a scan. The proxy next to the server marks the cursor; see `server-cursor.ts`. */
export function forwardScan(
  client: Client,
  { scanner, span, id }: { scanner: RequestScanner; span: Span; id: number },
  group: BackendGroup,
  slot: number,
): void {
  const { bytes, start, end } = span;
  const backend = connectionFor(client, group, slot);
  // HSCAN, SSCAN and ZSCAN have a key before the cursor.
  const cursor = readLowerCaseArg(bytes, scanner, id === COMMAND_ID.SCAN ? 1 : 2);
  const sink = new ScanSink(client, cursor, startCommandTimer(client, span, id));
  client.tap?.noteServer(group.name);
  // One command, whose reply is not merged with others, and which runs no Lua.
  if (backend.request(sink, 1, false, bytes, start, end, false)) client.expectReplies(backend);
  else client.reply(lossReply(backend, 'unreachable'));
}

/** Buffers one page of a scan. It marks the cursor of a local server, and follows the redirect of another proxy. */
class ScanSink extends BufferingSink {
  /** The number of commands to resend together after a connection loss. */
  readonly unitSize = 1;
  /** The cursor that the client sent. */
  readonly #cursor: string;
  /** The timer for the slow log, or `null` if the command is not sampled. */
  readonly #timed: TimedCall | null;

  constructor(client: Client, cursor: string, timed: TimedCall | null) {
    super(client);
    this.#cursor = cursor;
    this.#timed = timed;
  }

  protected onComplete(source: BackendConnection): void {
    const { context } = this.client;
    const { kind, address } = source.options;
    const reply = this.buffered.toBuffer() ?? tooLargeReply(context, 'the reply is');
    this.buffered.discard();
    // `replies.take` delivers a reply in order, or first follows the redirect that is its third argument.
    const replies = context.redirects.getSink(this.client, source);
    // Another proxy has marked the cursor already.
    if (kind.isProxy) {
      const redirection = isError(reply) ? parseRedirection(reply, kind) : null;
      const request = redirection && { command: source.copyRepliedCommand(), redirection };
      // A redirect to a local server means that the keys have just moved here. The cursor is not valid there, so the
      // final reply is replaced with an empty page that restarts the scan.
      replies.take(source, reply, request, (last, isFromPeer) =>
        isFromPeer || isError(last) ? last : RESTART_PAGE,
      );
    } else
      replies.take(source, markPage(this.#cursor, reply, nameProcess(this.client, address)), null);
    this.#timed?.end();
  }

  protected onLoss(source: BackendConnection, count: number, loss: BackendLoss): void {
    const { client } = this;
    // `false`: the reply was buffered, so the client has received no part of it.
    client.context.redirects.getSink(client, source).onReplyLoss(source, count, loss, false);
    this.#timed?.end();
  }
}
