import type { CommandFrame } from '@undermoon/commands';
import {
  type Compression,
  decodeReply,
  encodeValues,
  isOnParts,
  type ValueCodec,
  valueUseOf,
} from '../protocol/compressed-arguments.ts';
import { errorReply } from '../protocol/replies.ts';
import { SLOT_UNCOVERED } from '../routing/routing-table.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { GatheringSink, replyBytesMax, tooLargeReply } from '../request/whole-reply-sink.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import type { TimedCall } from './timed-call.ts';
import type { Client, Span } from '../request/proxy-context.ts';
import type { Routes } from '../request/routes.ts';
import { lossReply } from '../backend/loss-reply.ts';

const REPLY_PARTIAL = errorReply('ERR unsupported string command when compression is enabled');

/** How the values of a slot are compressed; null: they are not, or another proxy does it. */
export function compressionOf(
  { compression, isPlain, table }: Routes,
  slot: number,
): Compression | null {
  const isElsewhere = isPlain && (table.slots[slot] ?? SLOT_UNCOVERED) >= table.peerStart;
  return isElsewhere ? null : compression;
}

/** A command with compressed values, ready for its server. */
export interface StoredForm {
  readonly span: Span;
  /** Decompresses the values in its reply; null: there are none. */
  readonly codec: ValueCodec | null;
}

/** The error for a command that is impossible while the cluster compresses values; null: it is possible. */
export function valueRefusal({ strategy, failure }: Compression, id: number): Buffer | null {
  if (failure !== null) return errorReply(`ERR compression is not available: ${failure}`);
  return strategy === 'set_get_only' && isOnParts(id) ? REPLY_PARTIAL : null;
}

/** Compresses the values of a command. */
export function storedForm(
  codec: ValueCodec,
  frame: CommandFrame,
  span: Span,
  id: number,
): StoredForm {
  const use = valueUseOf(id, span.bytes, frame);
  if (use === null || use.isPartial) return { span, codec: null };
  const forReply = use.isRead ? codec : null;
  if (use.first === 0) return { span, codec: forReply };
  const bytes = encodeValues(span.bytes, frame, use, codec);
  return { span: { bytes, start: 0, end: bytes.length }, codec: forReply };
}

/** Sends a command whose reply contains compressed values. `timed`: it ends when the reply has come. */
export function forwardDecoded(
  client: Client,
  backend: BackendConnection,
  { bytes, start, end }: Span,
  codec: ValueCodec,
  timed: TimedCall | null,
): void {
  const sink = new StoredReply(client, codec, timed);
  if (backend.request(sink, 1, false, bytes, start, end)) client.owe(backend);
  else client.reply(lossReply(backend, 'unreachable'));
}

/** Gathers a reply, decompresses its values and passes it on. */
class StoredReply extends GatheringSink {
  readonly unitSize = 1;
  readonly #codec: ValueCodec;
  readonly #timed: TimedCall | null;

  constructor(client: Client, codec: ValueCodec, timed: TimedCall | null) {
    super(client);
    this.#codec = codec;
    this.#timed = timed;
  }

  protected onWhole(source: BackendConnection): void {
    const reply = this.#decoded();
    this.client.onReplyBytes(source, reply, 0, reply.length, 1);
    this.#timed?.end();
  }

  protected onLoss(source: BackendConnection, count: number, loss: BackendLoss): void {
    this.client.onReplyLoss(source, count, loss, false);
    this.#timed?.end();
  }

  #decoded(): Buffer {
    const { context } = this.client;
    const reply = this.gathered.whole();
    this.gathered.forget();
    if (reply !== null) return decodeReply(reply, this.#codec, replyBytesMax(context));
    return tooLargeReply(context, 'the reply is');
  }
}
