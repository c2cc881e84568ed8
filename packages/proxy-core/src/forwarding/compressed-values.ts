// Compresses string values on their way to a server, and decompresses them in replies. Only the proxy next to the
// server does so. A partial command, such as APPEND or GETRANGE, works on the stored bytes and is never converted.

import type { CommandFrame } from '@undermoon/commands';
import {
  type Compression,
  decompressReply,
  encodeValues,
  type ValueCodec,
  type ValueUse,
} from '../protocol/compressed-arguments.ts';
import { errorReply } from '../protocol/replies.ts';
import { SLOT_UNCOVERED } from '../routing/routing-table.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { BufferingSink, replyBytesMax, tooLargeReply } from '../request/buffering-sink.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import type { TimedCall } from './timed-call.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import type { Routes } from '../request/routes.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { getBackendKind } from '../routing/backend-kind.ts';

const REPLY_PARTIAL = errorReply('ERR unsupported string command when compression is enabled');

/** Returns the compression settings for a slot, or `null` if compression is off or another proxy applies it. */
export function getCompression(
  { compression, isStandalone, table }: Routes,
  slot: number,
): Compression | null {
  const isElsewhere =
    isStandalone && getBackendKind(table, table.slots[slot] ?? SLOT_UNCOVERED).decompressesValues;
  return isElsewhere ? null : compression;
}

/** A command with its values compressed, ready to be forwarded. */
export interface CompressedCommand {
  readonly span: Span;
  /** The codec for the reply, or `null` if the reply contains no compressed values. */
  readonly codec: ValueCodec | null;
}

/** Returns the error for a command that cannot run while compression is enabled, or `null` if it can. */
export function checkCompressionSupport(
  { strategy, failure }: Compression,
  use: ValueUse,
): Buffer | null {
  // `failure` is the reason why the codec could not be loaded.
  if (failure !== null) return errorReply(`ERR compression is not available: ${failure}`);
  return strategy === 'set_get_only' && use.isPartial ? REPLY_PARTIAL : null;
}

/** Compresses the values of a command. */
export function compressCommand(
  codec: ValueCodec,
  frame: CommandFrame,
  span: Span,
  use: ValueUse,
): CompressedCommand {
  if (use.isPartial) return { span, codec: null };
  const forReply = use.isRead ? codec : null;
  // The command has no value among its arguments, as with GET.
  if (use.first === 0 && use.compared === undefined) return { span, codec: forReply };
  const bytes = encodeValues(span.bytes, frame, use, codec);
  return { span: { bytes, start: 0, end: bytes.length }, codec: forReply };
}

/** Forwards a command and decompresses the values in its reply. `timed` is stopped when the reply arrives. */
export function forwardDecoded(
  client: Client,
  backend: BackendConnection,
  { bytes, start, end }: Span,
  codec: ValueCodec,
  timed: TimedCall | null,
): void {
  const sink = new DecompressingSink(client, codec, timed);
  // One command, whose reply is not merged with others.
  if (backend.request(sink, 1, false, bytes, start, end)) client.expectReplies(backend);
  else client.reply(lossReply(backend, 'unreachable'));
}

/** Buffers a reply, decompresses its values and passes it to the client. */
class DecompressingSink extends BufferingSink {
  /** The number of commands to resend together after a connection loss. */
  readonly unitSize = 1;
  readonly #codec: ValueCodec;
  readonly #timed: TimedCall | null;

  constructor(client: Client, codec: ValueCodec, timed: TimedCall | null) {
    super(client);
    this.#codec = codec;
    this.#timed = timed;
  }

  protected onComplete(source: BackendConnection): void {
    const reply = this.#decode();
    this.client.onReplyBytes(source, reply, 0, reply.length, 1);
    this.#timed?.end();
  }

  protected onLoss(source: BackendConnection, count: number, loss: BackendLoss): void {
    // `false`: the reply was buffered, so the client has received no part of it.
    this.client.onReplyLoss(source, count, loss, false);
    this.#timed?.end();
  }

  #decode(): Buffer {
    const { context } = this.client;
    const reply = this.buffered.toBuffer();
    this.buffered.discard();
    if (reply !== null) return decompressReply(reply, this.#codec, replyBytesMax(context));
    return tooLargeReply(context, 'the reply is');
  }
}
