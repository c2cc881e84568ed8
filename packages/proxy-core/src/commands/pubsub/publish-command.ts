// PUBLISH and SPUBLISH. The message is published on one Redis server, and no other proxy or thread is asked for its
// subscribers. A peer is another proxy.
import { SLOT_NONE } from '@undermoon/commands';
import { parseRedirection } from '../../routing/read-redirection.ts';
import { isError, REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { BackendLoss, CommandOwner } from '../../backend/lost-replies.ts';
import type { Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import type { FollowingSink } from '../../request/redirects.ts';
import type { Destination } from '../../session/transaction.ts';
import { isPeerProxy } from '../../forwarding/escaped-errors.ts';
import { checkSlotServed } from '../../forwarding/moved-reply.ts';
import type { ReroutedSink } from '../../forwarding/resend-lost.ts';
import { connectionFor } from '../../forwarding/server-connection.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { isInCluster } from '../../request/routes.ts';
import { CHANNELS } from '../../protocol/channel-slots.ts';

const CACHED_INTEGER_COUNT = 256;
const CACHED_INTEGERS: readonly Buffer[] = Array.from(
  { length: CACHED_INTEGER_COUNT },
  (_, value) => Buffer.from(`:${value}\r\n`),
);

/** Handles PUBLISH, or SPUBLISH if the channel has a `slot`. */
export function publish(client: Client, span: Span, channel: Buffer, slot: number): void {
  const { context } = client;
  const destination = { channel, isSharded: slot !== SLOT_NONE };
  const group = findPublisher(client, destination);
  if (group === undefined) return client.reply(REPLY_SLOT_DOWN);
  const isRelayed = group.isProxy && !destination.isSharded;
  // Never forward a second time: two proxies that each consider the other the owner would loop.
  if (isRelayed && isPeerProxy(client))
    return client.reply(checkSlotServed(context, getSlot(channel), true) ?? REPLY_SLOT_DOWN);
  client.session.hasPublished ||= !destination.isSharded;
  const backend = connectionFor(client, group, slot);
  const reply = new PublishReply(client, destination, isRelayed);
  // `1, false`: one command, whose reply is not merged with others.
  if (backend.request(reply, 1, false, span.bytes, span.start, span.end))
    client.expectReplies(backend);
  else client.reply(lossReply(backend, 'unreachable'));
}

/** Returns the server or peer that gets a message. Every proxy with subscribers is subscribed there. */
function findPublisher(
  { context }: Client,
  { channel, isSharded }: Destination,
): BackendGroup | undefined {
  if (!isSharded) return context.pubsub.findPublisher(channel);
  return context.groups[context.owners.slots[getSlot(channel)] ?? -1];
}

function getSlot(channel: Buffer): number {
  return CHANNELS.getKeySlot(channel);
}

/**
 * Counts a message's receivers on this event loop, and returns the function that builds the client's reply from the
 * count of a server or peer. That count has this loop once for each matching topic, however many clients share it.
 * The rest are other threads, other proxies and an upstream's direct subscribers.
 */
export function countReceivers(
  client: Client,
  { channel, isSharded }: Destination,
): (reportedCount: number) => Buffer {
  const { pubsub, loop, owners } = client.context;
  // Matching every pattern against the channel counts against the time slice of this event loop turn.
  if (!isSharded) loop.budget.charge(pubsub.book.patternCount * channel.length);
  const topics = pubsub.book.listMatching(channel, isSharded);
  const clientCount = topics.reduce((sum, { members }) => sum + members.size, 0);
  // As in Redis Cluster, a node counts only its own clients, unless it has forwarded SPUBLISH to the slot's owner.
  const isForwarded = isSharded && (owners.slots[getSlot(channel)] ?? -1) >= owners.peerStart;
  if (isInCluster(client) && !isPeerProxy(client) && !isForwarded)
    return () => encodeIntegerReply(clientCount);
  const proxyCount = topics.reduce((sum, { links }) => sum + links.size, 0);
  const ownCount = topics.filter(({ members }) => members.size > 0).length;
  return (reported) => encodeIntegerReply(clientCount + Math.max(proxyCount, reported - ownCount));
}

export function encodeIntegerReply(value: number): Buffer {
  return CACHED_INTEGERS[value] ?? Buffer.from(`:${value}\r\n`);
}

/** Handles the reply to PUBLISH or SPUBLISH. */
class PublishReply implements ReroutedSink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  /** The number of commands that are resent together after a lost connection. */
  readonly unitSize = 1;
  /** A proxy without a master depends on a peer to publish, whose failure must not become the client's. */
  readonly isRepeatable: boolean;
  readonly #client: Client;
  readonly #destination: Destination;
  /** Receivers are counted before the message is sent, because one may unsubscribe as soon as it has the message. */
  #encodeCount: (reportedCount: number) => Buffer;
  /** The chunks of the reply received so far. */
  #chunks: Buffer[] = [];

  constructor(client: Client, destination: Destination, isRelayed: boolean) {
    this.owner = client.owner;
    this.isRepeatable = isRelayed;
    this.#client = client;
    this.#destination = destination;
    this.#encodeCount = countReceivers(client, destination);
  }

  reroute(): BackendGroup | undefined {
    // The proxy that has failed is no receiver any more.
    this.#encodeCount = countReceivers(this.#client, this.#destination);
    return findPublisher(this.#client, this.#destination);
  }

  /** Receives one chunk of the reply. `completed` is 1 for the last chunk, and otherwise 0. */
  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    this.#chunks.push(Buffer.from(bytes.subarray(start, end)));
    if (completed === 0) return;
    const reply = Buffer.concat(this.#chunks.splice(0));
    const { kind, isExternal } = source.options;
    if (kind.redirects) {
      // The reply is queued in order, since an earlier one from that peer may still be waiting for a redirected command.
      const redirection = parseRedirection(reply, kind);
      const request = redirection && { command: source.copyRepliedCommand(), redirection };
      this.#getPeerSink(source).take(source, reply, request, (last) => this.#finish(last, true));
    } else {
      const isShared = isExternal === true || this.#client.context.options.threads > 1;
      const own = this.#finish(reply, isShared);
      this.#client.onReplyBytes(source, own, 0, own.length, 1);
    }
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss): void {
    this.#chunks = [];
    const sink = source.options.kind.redirects ? this.#getPeerSink(source) : this.#client;
    sink.onReplyLoss(source, count, loss, false);
  }

  /**
   * @param isShared False if only this event loop subscribes on the server. Its count then adds nothing, and may
   * include a subscription that has just ended.
   */
  #finish(reply: Buffer, isShared: boolean): Buffer {
    if (isError(reply)) return reply;
    return this.#encodeCount(isShared ? Number(reply.toString('latin1', 1)) : 0);
  }

  /** Returns the sink that follows the redirects of `source` and keeps the client's replies in order. */
  #getPeerSink(source: BackendConnection): FollowingSink {
    return this.#client.context.redirects.getSink(this.#client, source);
  }
}
