import { encodeCommand } from '@undermoon/resp';
import { redirectionOf } from '../../routing/read-redirection.ts';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { BackendLoss, CommandOwner } from '../../backend/lost-replies.ts';
import { NOT_KEPT } from '../../peers/followed-replies.ts';
import type { Client, KeepingSink, Span } from '../../request/proxy-context.ts';
import { connectionFor } from '../../forwarding/server-connection.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { isInCluster } from '../../request/routes.ts';
import { countReceivers, type ReceiverCount } from './receiver-count.ts';

const ERROR_MARKER = 0x2d;
const INTEGERS_KEPT = 256;
const KEPT: readonly Buffer[] = Array.from({ length: INTEGERS_KEPT }, (_, value) =>
  Buffer.from(`:${value}\r\n`),
);

/** PUBLISH. One server of the proxy gets the message, and every proxy of the cluster listens to that server. */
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

/** SPUBLISH, to the server of the channel's slot. */
export function publishSharded(client: Client, span: Span, channel: Buffer, slot: number): void {
  const { context } = client;
  const target = context.owners.slots[slot] ?? -1;
  const group = context.groups[target];
  if (group === undefined) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const isPeer = target >= context.owners.peerStart;
  const kept = isPeer ? KeptCommand.of(client, span) : null;
  const count = countReceivers(client, { channel, isSharded: true });
  send(client, group, span, new PublishReply(client, count, true, kept));
}

/** Publishes a message for another proxy that has no server itself. */
export function publishForPeer(client: Client, channel: Buffer, message: Buffer): void {
  const { pubsub } = client.context;
  const route = pubsub.publishRoute(channel);
  // The message is not passed on once more, because two proxies could take each other for the owner.
  if (route === null || route.isPeer) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const bytes = encodeCommand(['PUBLISH', channel, message]);
  const reply = new PublishReply(client, countReceivers(client, { channel, isSharded: false }));
  send(client, route.group, { bytes, start: 0, end: bytes.length }, reply);
}

export function encodeReceiverCount(count: ReceiverCount): Buffer {
  return typeof count === 'number' ? integerBytes(count) : count;
}

export function integerBytes(value: number): Buffer {
  return KEPT[value] ?? Buffer.from(`:${value}\r\n`);
}

function send(client: Client, group: BackendGroup, span: Span, reply: PublishReply): void {
  const backend = connectionFor(client, group);
  if (backend.request(reply, 1, false, span.bytes, span.start, span.end)) client.owe(backend);
  else client.reply(lossReply(backend, 'unreachable'));
}

/** A copy of a command, kept until its reply shows that it need not be sent again. */
class KeptCommand {
  readonly bytes: Buffer;
  readonly #client: Client;

  /** Null: there is no room for it. */
  static of(client: Client, { bytes, start, end }: Span): KeptCommand | null {
    const { redirects, options } = client.context;
    if (redirects.keptBytes + end - start > options.redirectBytesMax) return null;
    return new KeptCommand(client, Buffer.from(bytes.subarray(start, end)));
  }

  private constructor(client: Client, bytes: Buffer) {
    this.#client = client;
    this.bytes = bytes;
    client.context.redirects.keptBytes += bytes.length;
  }

  release(): void {
    this.#client.context.redirects.keptBytes -= this.bytes.length;
  }
}

/**
 * Reads the reply to a published message. The server counts proxies, so that number is replaced by the number of
 * clients.
 */
class PublishReply implements ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  readonly unitSize = 1;
  readonly #client: Client;
  readonly #count: ReceiverCount;
  readonly #isSharded: boolean;
  #kept: KeptCommand | null;
  #isError: boolean | null = null;
  /** The part of another proxy's reply that has come so far. */
  #pieces: Buffer[] = [];

  /** `kept`: the command, to be sent on if another proxy redirects it. Only for the plain port. */
  constructor(
    client: Client,
    count: ReceiverCount,
    isSharded = false,
    kept: KeptCommand | null = null,
  ) {
    this.owner = client.owner;
    this.#client = client;
    this.#count = count;
    this.#isSharded = isSharded;
    this.#kept = kept;
  }

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (source.options.isPeer) {
      this.#pieces.push(Buffer.from(bytes.subarray(start, end)));
      if (completed > 0) this.#takeFromPeer(source);
      return;
    }
    this.#isError ??= bytes[start] === ERROR_MARKER;
    const reply = this.#isError ? null : encodeReceiverCount(this.#count);
    if (reply === null) this.#client.onReplyBytes(source, bytes, start, end, completed);
    else if (completed > 0) this.#client.onReplyBytes(source, reply, 0, reply.length, 1);
    if (completed > 0) this.#release();
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    this.#release();
    this.#pieces = [];
    if (source.options.isPeer) this.#repliesOf(source).lose(source, loss);
    else this.#client.onReplyLoss(source, count, loss, isCut && this.#isError === true);
  }

  /**
   * Takes the reply of another proxy in its turn: an earlier reply of that proxy may still wait for a redirected
   * command.
   */
  #takeFromPeer(source: BackendConnection): void {
    const reply = Buffer.concat(this.#pieces);
    const command = this.#kept?.bytes ?? null;
    this.#pieces = [];
    this.#release();
    this.#repliesOf(source).take(source, { reply, command }, (last, isFromPeer) =>
      this.#finished(last, isFromPeer),
    );
  }

  #finished(reply: Buffer, isFromPeer: boolean): Buffer {
    if (reply[0] === ERROR_MARKER) return this.#isSharded && isMoved(reply) ? NOT_KEPT : reply;
    if (typeof this.#count !== 'number' || !isInCluster(this.#client)) {
      return encodeReceiverCount(this.#count);
    }
    // The owner counts clients that subscribed there, but not those of this proxy.
    const added = isFromPeer && this.#isSharded ? Number(reply.toString('latin1', 1)) : 0;
    return integerBytes(this.#count + (Number.isNaN(added) ? 0 : added));
  }

  #repliesOf(source: BackendConnection): KeepingSink {
    return this.#client.context.redirects.repliesOf(this.#client, source);
  }

  #release(): void {
    this.#kept?.release();
    this.#kept = null;
  }
}

function isMoved(reply: Buffer): boolean {
  const redirection = redirectionOf(reply);
  return redirection !== null && redirection.named !== null;
}
