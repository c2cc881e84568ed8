// To follow a redirect is to resend the command to the new owner on the client's behalf.

import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendLoss, CommandOwner } from '../backend/lost-replies.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { translateError } from '../forwarding/escaped-errors.ts';
import { NO_OWNER, parseRedirection, type Redirection } from '../routing/read-redirection.ts';
import { REPLY_CROSSSLOT } from '../protocol/replies.ts';
import { splitBySlot } from '../protocol/split-command.ts';
import { CLIENTS_OVER_OUTPUT } from '../stats/loop-counters.ts';
import { BufferingSink, tooLargeReply } from '../request/buffering-sink.ts';
import type { Client } from '../request/context.ts';
import type {
  FinishReply,
  FollowingSink,
  RedirectedRequest,
  ReplyCallback,
  ReservedSink,
  Retry,
} from '../request/redirects.ts';
import { findCommandSlot, followCommand, sendToSlotOwner } from './followed-command.ts';
import { OrderedRetries } from './ordered-retries.ts';
import { isAmbiguousError } from './script-envelope.ts';

/** How long a proxy that has rejected a part with several slots gets one part per slot. */
const SINGLE_SLOT_MS = 10_000;

/** Complete replies, or part of one, queued behind the reply to a redirected command. */
interface QueuedReply {
  /** The encoded replies, or `null` while the redirected command is still in flight. */
  bytes: Buffer | null;
  /** The number of replies that end in `bytes`. It is 0 for an incomplete part. */
  readonly count: number;
}

/**
 * Receives one client's replies from a backend that redirects. A redirected command is read back from the
 * connection, which retains it anyway, and is followed. The replies behind it are queued to preserve the order. All
 * others are relayed immediately, without being scanned or copied. It also escapes a server's errors for another proxy.
 */
export class FollowedReplies implements FollowingSink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  /** Lets a resent command get another sink, since this one only relays replies to its client. */
  readonly isReplaceable = true;
  readonly #client: Client;
  /** The parts of an incomplete error reply. It is buffered because it may turn out to be a redirect. */
  #errorParts: Buffer[] = [];
  /** The replies from the first redirected command on, in order. It is empty while no redirect is being followed. */
  #queue: QueuedReply[] = [];
  /** Number of entries at the start of the queue that have been delivered. */
  #releasedCount = 0;
  /** The size of the queued replies that have not been delivered. It counts against `outputBytesMax`. */
  #queuedBytes = 0;
  /** Resends the redirected commands in their original order. `null` until the first retry. */
  #retries: OrderedRetries | null = null;

  constructor(client: Client) {
    this.owner = client.owner;
    this.#client = client;
  }

  get isIdle(): boolean {
    return this.#queue.length === 0;
  }

  /** Creates a sink that keeps the order of replies, but returns redirects to the client instead of following them. */
  createVerbatimSink(): ReplySink {
    return {
      owner: this.owner,
      isReplaceable: true,
      onReplyBytes: (source, bytes, start, end, completed) =>
        this.relay(source, bytes, start, end, completed),
      onReplyLoss: (source, count, loss, isCut) => this.onReplyLoss(source, count, loss, isCut),
    };
  }

  /**
   * Accepts a complete reply. If it is a redirect, `request` is the command to follow, and otherwise `null`. `finish`
   * turns the final reply into the client's.
   */
  take(
    source: BackendConnection,
    reply: Buffer,
    request: RedirectedRequest | null,
    finish: FinishReply = keepUnchanged,
  ): void {
    if (request === null) {
      const isFromPeer = source.options.kind.isProxy;
      // Between proxies, errors that only look like redirects are escaped. `translateError` adds or removes that.
      const bytes = finish(translateError(this.#client, reply, isFromPeer), isFromPeer);
      this.relay(source, bytes, 0, bytes.length, 1);
    } else if (!this.#client.isClosed) this.#follow(source, reply, request, finish);
  }

  /** Receives bytes in which `completed` replies end. An error arrives on its own, with `source.isError` set. */
  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (!source.isError) {
      this.relay(source, bytes, start, end, completed);
      return;
    }
    this.#errorParts.push(Buffer.from(bytes.subarray(start, end)));
    if (completed > 0) this.#handleError(source);
  }

  /** Drops the half-received reply of a lost connection. Returns false if that is no longer possible. */
  tryDiscardPartialReply(source: BackendConnection): boolean {
    const isRelayed = this.isIdle && this.#errorParts.length === 0;
    return isRelayed && this.#client.tryDiscardPartialReply?.(source) === true;
  }

  /** Fails `count` commands whose replies will not arrive. `isCut` means that the first has arrived in part. */
  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    // If a part of a reply has already been passed on or queued, an error reply cannot simply take its place.
    const isPassedInPart = isCut && this.#errorParts.length === 0;
    this.#errorParts = [];
    if (this.isIdle) this.#client.onReplyLoss(source, count, loss, isPassedInPart);
    else if (isPassedInPart) this.#client.destroy();
    else {
      const error = lossReply(source, loss);
      for (let i = 0; i < count; i++) this.#deliver(source, error, 0, error.length, 1);
    }
  }

  /** Handles a complete error reply: follows it if it is a redirect, and relays it otherwise. */
  #handleError(source: BackendConnection): void {
    const reply = Buffer.concat(this.#errorParts);
    this.#errorParts = [];
    const { context } = this.#client;
    const { kind } = source.options;
    // Another proxy replies CROSSSLOT to a part of a split command if it has lost some of the slots, or has them on two
    // servers, as after a failover. The part is then retried slot by slot.
    const isRejectedPart =
      kind.isProxy &&
      REPLY_CROSSSLOT.equals(reply) &&
      splitBySlot(source.copyRepliedCommand(), context.placement) !== null;
    if (isRejectedPart) source.singleSlotUntilMs = context.loop.runningMs + SINGLE_SLOT_MS;
    const redirection = isRejectedPart ? NO_OWNER : parseRedirection(reply, kind);
    if (redirection === null) return this.take(source, reply, null);
    const command = source.copyRepliedCommand();
    // A script may have returned this error itself, and following it would run the script twice.
    const isFollowed = !isAmbiguousError(context, source, command);
    this.take(source, reply, isFollowed ? { command, redirection } : null);
  }

  /** Reserves the place of a redirected command's reply, and sends the command again once its order allows. */
  #follow(
    source: BackendConnection,
    error: Buffer,
    request: RedirectedRequest,
    finish: FinishReply,
  ): void {
    const client = this.#client;
    const fill = this.#addPlaceholder(source);
    // An abandoned command was accepted by no backend. Its error is this proxy's own, so it is not escaped.
    const onReply = (reply: Buffer, isFromPeer: boolean, isAbandoned = false): void =>
      fill(finish(isAbandoned ? reply : translateError(client, reply, isFromPeer), isFromPeer));
    // A read that a replica has rejected needs no ordering, because the client's writes wait for it anyway.
    if (source.options.kind.fallsBackToMaster)
      return followCommand(client, source, request, onReply);
    const { command, redirection } = request;
    const slot = redirection.slot ?? findCommandSlot(client, source.binding, command);
    const send: Retry['send'] = (usesTable, onDone) => {
      if (usesTable) sendToSlotOwner(client, source.binding, command, onDone, slot);
      else followCommand(client, source, request, onDone);
    };
    this.retry(source, { redirection, slots: [slot], rejected: { command, error }, send, onReply });
  }

  /**
   * Keeps the place of a redirected transaction among the replies, and calls `send` when it is its turn to be retried.
   * With `usesTable`, the redirect is outdated, and the routing table should choose the backend.
   */
  reserve(
    source: BackendConnection,
    slots: readonly number[],
    redirection: Redirection,
    send: (output: ReservedSink, usesTable: boolean) => void,
  ): void {
    this.retry(source, {
      redirection,
      slots,
      rejected: null,
      send: (usesTable, onDone) => send(new RetriedReply(this.#client, onDone), usesTable),
      onReply: this.#addPlaceholder(source),
    });
  }

  retry(source: BackendConnection, retry: Retry): void {
    // Block the client's later commands, so that they cannot overtake the redirected one.
    this.#client.holdInput();
    (this.#retries ??= new OrderedRetries(this.#client, source)).add(retry);
  }

  /** Reserves a place in the queue for a reply that will come later. Returns the function that fills it. */
  #addPlaceholder(source: BackendConnection): (reply: Buffer) => void {
    const placeholder: QueuedReply = { bytes: null, count: 1 };
    this.#queue.push(placeholder);
    // Block the client's later commands, so that they cannot overtake the redirected one.
    if (this.#queue.length === 1) this.#client.holdInput();
    // A CLIENT TRACKING invalidation must not arrive before the value that it invalidates.
    this.#client.tracking?.hold();
    return (reply) => {
      placeholder.bytes = reply;
      this.#queuedBytes += reply.length;
      this.#release(source);
      this.#checkOutputLimit();
    };
  }

  /**
   * Delivers replies that are not redirects, and notes that their commands have overtaken any waiting retries.
   * `transactionSlot` is set for the reply to a transaction.
   */
  relay(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    count: number,
    transactionSlot?: number,
  ): void {
    this.#retries?.noteExecuted(count, transactionSlot);
    this.#deliver(source, bytes, start, end, count);
  }

  /** Relays or queues replies that are not redirects. `bytes` is valid only during the call. */
  #deliver(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    count: number,
  ): void {
    const client = this.#client;
    if (this.#queue.length === 0) {
      client.onReplyBytes(source, bytes, start, end, count);
      return;
    }
    if (client.isClosed) return;
    this.#queue.push({ bytes: Buffer.from(bytes.subarray(start, end)), count });
    this.#queuedBytes += end - start;
    this.#checkOutputLimit();
  }

  #checkOutputLimit(): void {
    const client = this.#client;
    const { counters, logger, options } = client.context;
    if (this.#queuedBytes <= options.outputBytesMax || client.isClosed) return;
    logger.warn(
      { client: client.peer },
      'client closed: output limit reached while following a redirect',
    );
    counters[CLIENTS_OVER_OUTPUT] = (counters[CLIENTS_OVER_OUTPUT] ?? 0) + 1;
    client.destroy();
  }

  /** Delivers the queued replies up to the first placeholder that is still empty. */
  #release(source: BackendConnection): void {
    for (;;) {
      const { bytes = null, count = 0 } = this.#queue[this.#releasedCount] ?? {};
      if (bytes === null) break;
      this.#queuedBytes -= bytes.length;
      // The last reply resumes the client, whose next commands must find the queue empty.
      if (++this.#releasedCount === this.#queue.length) {
        this.#queue = [];
        this.#releasedCount = 0;
      }
      this.#client.onReplyBytes(source, bytes, 0, bytes.length, count);
    }
    this.#client.context.loop.output.flush();
  }
}

/** Collects the reply for a place that `FollowedReplies.reserve` has kept, such as that of a retried transaction. */
class RetriedReply extends BufferingSink implements ReservedSink {
  readonly #onReply: ReplyCallback;

  constructor(client: Client, onReply: ReplyCallback) {
    super(client);
    this.#onReply = onReply;
  }

  /** Fails the transaction because no backend has accepted it. The flags are `isFromPeer` and `isAbandoned`. */
  abandon(error: Buffer): void {
    this.#onReply(error, false, true);
  }

  protected onComplete(): void {
    const reply = this.buffered.toBuffer();
    this.buffered.discard();
    const { context } = this.client;
    this.#onReply(reply ?? tooLargeReply(context, 'the reply to a redirected command is'), false);
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.#onReply(lossReply(source, loss), false);
  }
}

/** The `FollowedReplies` of one client, by connection. Those of closed connections are dropped when one is added. */
export class PeerReplies {
  readonly #client: Client;
  readonly #byBackend = new Map<BackendConnection, FollowedReplies>();

  constructor(client: Client) {
    this.#client = client;
  }

  of(backend: BackendConnection): FollowedReplies {
    return this.#byBackend.get(backend) ?? this.#add(backend);
  }

  #add(backend: BackendConnection): FollowedReplies {
    for (const [other, replies] of this.#byBackend) {
      if (other.state === 'closed' && replies.isIdle) this.#byBackend.delete(other);
    }
    const added = new FollowedReplies(this.#client);
    this.#byBackend.set(backend, added);
    return added;
  }
}

function keepUnchanged(reply: Buffer): Buffer {
  return reply;
}
