// PUBLISH and SPUBLISH. The message is published on a Redis server, but the proxy counts its receivers, because the
// server sees only proxies as subscribers. A peer is another proxy.
import { SLOT_NONE } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { parseRedirection } from '../../routing/read-redirection.ts';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { BackendLoss, CommandOwner } from '../../backend/lost-replies.ts';
import type { Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import type { FollowingSink } from '../../request/redirects.ts';
import { connectionFor } from '../../forwarding/server-connection.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { isInCluster } from '../../request/routes.ts';
import { countReceivers, type ReceiverCount } from './receiver-count.ts';

const ERROR_MARKER = 0x2d;
const DIGIT_ZERO = 0x30;
const CACHED_INTEGER_COUNT = 256;
const CACHED_INTEGERS: readonly Buffer[] = Array.from(
  { length: CACHED_INTEGER_COUNT },
  (_, value) => Buffer.from(`:${value}\r\n`),
);

/** Handles PUBLISH. The message goes to one server, to which every proxy with subscribers is subscribed. */
export function publish(client: Client, span: Span, channel: Buffer, message: Buffer): void {
  const { pubsub } = client.context;
  const route = pubsub.publishRoute(channel);
  if (route === null) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const reply = new PublishReply(client, countReceivers(client, { channel, isSharded: false }));
  if (!route.isPeer) send(client, route.group, span, reply);
  else {
    const bytes = encodeCommand(['UMCTL', 'PUBSUB', 'PUBLISH', channel, message]);
    send(client, route.group, { bytes, start: 0, end: bytes.length }, reply);
  }
}

/** Handles SPUBLISH by sending it to the owner of the channel's slot. */
export function publishSharded(client: Client, span: Span, channel: Buffer, slot: number): void {
  const { context } = client;
  const target = context.owners.slots[slot] ?? -1;
  const group = context.groups[target];
  if (group === undefined) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const count = countReceivers(client, { channel, isSharded: true });
  send(client, group, span, new PublishReply(client, count, true), slot);
}

/** Publishes a message on behalf of a proxy that has no servers of its own. */
export function publishForPeer(client: Client, channel: Buffer, message: Buffer): void {
  const { pubsub } = client.context;
  const route = pubsub.publishRoute(channel);
  // Never forward a second time: two proxies that each consider the other the owner would loop.
  if (route === null || route.isPeer) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const bytes = encodeCommand(['PUBLISH', channel, message]);
  const reply = new PublishReply(client, countReceivers(client, { channel, isSharded: false }));
  send(client, route.group, { bytes, start: 0, end: bytes.length }, reply);
}

export function encodeReceiverCount(count: ReceiverCount): Buffer {
  return typeof count === 'number' ? encodeIntegerReply(count) : count;
}

export function encodeIntegerReply(value: number): Buffer {
  return CACHED_INTEGERS[value] ?? Buffer.from(`:${value}\r\n`);
}

function send(
  client: Client,
  group: BackendGroup,
  span: Span,
  reply: PublishReply,
  slot = SLOT_NONE,
): void {
  const backend = connectionFor(client, group, slot);
  // `1, false`: one command, whose reply is not merged with others.
  if (backend.request(reply, 1, false, span.bytes, span.start, span.end))
    client.expectReplies(backend);
  else client.reply(lossReply(backend, 'unreachable'));
}

/**
 * Handles the reply to PUBLISH or SPUBLISH. The server counts subscribed proxies, so its count is replaced with the
 * number of subscribed clients.
 */
class PublishReply implements ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  /** The number of commands that are resent together after a lost connection. */
  readonly unitSize = 1;
  readonly #client: Client;
  /** The receivers, as counted before the message was sent. */
  readonly #count: ReceiverCount;
  readonly #isSharded: boolean;
  /** Whether the server's reply is an error, which is passed on unchanged. `null` until its first byte arrives. */
  #isError: boolean | null = null;
  /**
   * An upstream server's count, which includes its other subscribers but counts this proxy's only once. The larger of
   * the two counts is a lower bound.
   */
  #serverCount = 0;
  /** The chunks of a peer's reply received so far. */
  #chunks: Buffer[] = [];

  constructor(client: Client, count: ReceiverCount, isSharded = false) {
    this.owner = client.owner;
    this.#client = client;
    this.#count = count;
    this.#isSharded = isSharded;
  }

  /** Receives one chunk of the reply. `completed` is 1 for the last chunk, and otherwise 0. */
  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    // Another proxy or a Redis Cluster node may reply with a redirect, so the whole reply is needed first.
    if (source.options.kind.redirects) {
      this.#chunks.push(Buffer.from(bytes.subarray(start, end)));
      if (completed > 0) this.#handlePeerReply(source);
      return;
    }
    this.#isError ??= bytes[start] === ERROR_MARKER;
    if (source.options.isExternal === true) this.#readServerCount(bytes, start, end);
    const count =
      typeof this.#count === 'number' ? Math.max(this.#count, this.#serverCount) : this.#count;
    const reply = this.#isError ? null : encodeReceiverCount(count);
    if (reply === null) this.#client.onReplyBytes(source, bytes, start, end, completed);
    else if (completed > 0) this.#client.onReplyBytes(source, reply, 0, reply.length, 1);
  }

  /**
   * `isCut` means that part of the reply has arrived. The client has seen that part only if it was a streamed error.
   */
  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    this.#chunks = [];
    if (source.options.kind.redirects)
      this.#getPeerSink(source).onReplyLoss(source, 1, loss, false);
    else this.#client.onReplyLoss(source, count, loss, isCut && this.#isError === true);
  }

  /** Adds the digits of one chunk to `#serverCount`. The integer reply may arrive in several chunks. */
  #readServerCount(bytes: Buffer, start: number, end: number): void {
    for (let i = start; i < end; i++) {
      const digit = (bytes[i] ?? 0) - DIGIT_ZERO;
      if (digit >= 0 && digit <= 9) this.#serverCount = 10 * this.#serverCount + digit;
    }
  }

  /**
   * Queues a peer's reply in order, since an earlier reply from that peer may still be waiting for a redirected
   * command.
   */
  #handlePeerReply(source: BackendConnection): void {
    const reply = Buffer.concat(this.#chunks);
    this.#chunks = [];
    const redirection = this.#isSharded ? parseRedirection(reply, source.options.kind) : null;
    const request = redirection && { command: source.copyRepliedCommand(), redirection };
    this.#getPeerSink(source).take(source, reply, request, (last, isFromPeer) =>
      this.#buildClientReply(last, isFromPeer),
    );
  }

  #buildClientReply(reply: Buffer, isFromPeer: boolean): Buffer {
    if (reply[0] === ERROR_MARKER) return reply;
    // On the standalone port, the count already covers the whole cluster.
    if (typeof this.#count !== 'number' || !isInCluster(this.#client)) {
      return encodeReceiverCount(this.#count);
    }
    // The slot owner counts its own subscribers, but not those of this proxy.
    const added = isFromPeer && this.#isSharded ? Number(reply.toString('latin1', 1)) : 0;
    return encodeIntegerReply(this.#count + (Number.isNaN(added) ? 0 : added));
  }

  /** Returns the sink that follows the redirects of `source` and keeps the client's replies in order. */
  #getPeerSink(source: BackendConnection): FollowingSink {
    return this.#client.context.redirects.getSink(this.#client, source);
  }
}
