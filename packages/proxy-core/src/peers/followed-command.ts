// Resends a command that a backend has redirected, so that the client sees only the final reply. The command keeps the
// binding of the connection that it was first sent on.

import {
  COMMAND_ID,
  isScript,
  locateKeys,
  lookupCommand,
  resolveSubcommand,
  SLOT_NONE,
  SLOTS_DIFFER,
  findCommonSlot,
} from '@undermoon/commands';
import {
  type Compression,
  getValueUse,
  decompressReply,
  type ValueCodec,
} from '../protocol/compressed-arguments.ts';
import { type Redirection, parseRedirection } from '../routing/read-redirection.ts';
import { errorReply } from '../protocol/replies.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendLoss } from '../backend/lost-replies.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { BufferingSink, replyBytesMax, tooLargeReply } from '../request/buffering-sink.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { Client } from '../request/context.ts';
import type {
  RetryBudget,
  Redirected,
  RedirectedRequest,
  ReplyCallback,
} from '../request/redirects.ts';
import { RetriedCommand } from './retried-command.ts';
import {
  getCompression,
  type CompressedCommand,
  compressCommand,
  checkCompressionSupport,
} from '../forwarding/compressed-values.ts';
import { getDiscoveredSlot } from '../forwarding/discovered-lookup.ts';
import { prepareScripts } from '../forwarding/prepare-scripts.ts';
import { collectReplies, splitBySlot } from '../protocol/split-command.ts';
import type { Binding } from '../protocol/binding.ts';
import { sendAsking } from '../backend/reply-text.ts';
import { ENVELOPE_SIZE, unwrapScriptReply, wrapScript } from './script-envelope.ts';
import { getWholeCommandSlot, toRoutingSlot } from '../forwarding/shard-slots.ts';
import { CHANNELS } from '../protocol/channel-slots.ts';

/**
 * Follows redirects for a command until it gets a final reply. If neither the redirect nor the command has a slot,
 * the command is retried on the same proxy.
 */
export function followCommand(
  client: Client,
  source: BackendConnection,
  { command, redirection }: RedirectedRequest,
  onReply: ReplyCallback,
): void {
  const { binding } = source;
  const keySlot = findCommandSlot(client, binding, command);
  // Use the routing table for a read that a replica has rejected, and for keys in several slots, which one redirect
  // cannot cover.
  if (source.options.kind.fallsBackToMaster || keySlot === SLOTS_DIFFER)
    return sendToSlotOwner(client, binding, command, onReply);
  const { redirects } = client.context;
  const slot = redirection.slot ?? keySlot;
  if (slot < 0) {
    const onMoved = (to: Redirection): void =>
      followCommand(client, source, { command, redirection: to }, onReply);
    redirects.repeat(new RetriedCommand(client, source, command, { onReply, onMoved }));
  } else {
    const followed = new FollowedCommand(client, { binding, command, slot }, onReply);
    redirects.follow(followed, source.options, redirection);
  }
}

/**
 * Sends a command to the current owner of its slot. A part of a split command that has several slots is split further,
 * unless the upstream is a single server, for which `toRoutingSlot` ignores the difference.
 */
export function sendToSlotOwner(
  client: Client,
  binding: Binding,
  command: Buffer,
  onReply: ReplyCallback,
  slot: number = toRoutingSlot(client.context, findCommandSlot(client, binding, command)),
): void {
  const plan = slot === SLOTS_DIFFER ? splitBySlot(command, client.context.placement) : null;
  if (plan === null)
    return client.context.redirects.again(
      new FollowedCommand(client, { binding, command, slot }, onReply),
    );
  // The merged reply is built here, so it does not count as another proxy's (`false`).
  const collect = collectReplies(plan, (reply) => onReply(reply, false));
  for (const [i, part] of plan.parts.entries())
    sendToSlotOwner(client, binding, part.command, (reply) => collect(i, reply));
}

/**
 * A command that a backend has redirected without executing it. `Redirects` chooses where it goes next. This object
 * sends it there and receives the reply, which is either final and goes to `onReply`, or another redirect.
 */
class FollowedCommand extends BufferingSink implements Redirected<Client> {
  /** Tells the connection that the reply may be only one part of what the client receives. */
  readonly isPart = true;
  readonly slots: readonly [number];
  /** The number of replies to the current attempt: 1, or `ENVELOPE_SIZE` for a script inside MULTI … EXEC. */
  unitSize = 1;
  /** The deadline for retries, and the number of redirects followed in a row. */
  readonly retryBudget: RetryBudget;
  readonly #binding: Binding;
  readonly #command: Buffer;
  readonly #onReply: ReplyCallback;
  /** The codec for decompressing the reply, or `null` if it contains no compressed values. */
  #codec: ValueCodec | null = null;

  constructor(
    client: Client,
    { binding, command, slot }: { binding: Binding; command: Buffer; slot: number },
    onReply: ReplyCallback,
  ) {
    super(client);
    this.#binding = binding;
    this.slots = [slot];
    this.retryBudget = client.context.redirects.createRetryBudget(client);
    this.#command = command;
    this.#onReply = onReply;
  }

  /**
   * Sends the command in the form that the new backend needs: values are compressed for a local server, and a script is
   * wrapped for a Redis Cluster node (see script-envelope.ts). `isAsking` puts ASKING before it.
   */
  retry(group: BackendGroup, isAsking = false): void {
    const { client } = this;
    const backend = client.getBackendIn(group, this.slots[0], this.#binding);
    const id = this.#scan();
    const compression = getCompression(client.context, this.slots[0]);
    const isStoredHere = !backend.options.kind.decompressesValues && compression !== null;
    const form = isStoredHere ? this.#storedForm(id, compression) : this.#uncompressedForm();
    if (form === null) return;
    this.#codec = form.codec;
    const { bytes, start, end } = form.span;
    const runsScript = id >= 0 && isScript(id);
    // `prepareScripts` rewrites the script as this backend needs it, and loads it there if it is called by digest.
    const plain = runsScript
      ? prepareScripts(client, group, backend, bytes)
      : bytes.subarray(start, end);
    const isWrapped = runsScript && backend.options.kind.redirectsPerCommand;
    const command = isWrapped ? wrapScript(plain) : plain;
    // The envelope's EXEC ends a WATCH on this connection.
    if (isWrapped && client.watching?.connection === backend) client.watching.invalidate();
    this.unitSize = isWrapped ? ENVELOPE_SIZE : 1;
    this.awaitedCount = this.unitSize;
    if (isAsking) sendAsking(backend);
    // `false` keeps the replies from being delivered together with those of an earlier request.
    if (backend.request(this, this.unitSize, false, command, 0, command.length)) return;
    this.#onReply(lossReply(backend, 'unreachable'), false);
  }

  /** Fails the command because no backend has accepted it. The flags are `isFromPeer` and `isAbandoned`. */
  reject(reply: Buffer): void {
    this.#onReply(reply, false, true);
  }

  protected onLoss(source: BackendConnection, _: number, loss: BackendLoss): void {
    this.#onReply(lossReply(source, loss), false);
  }

  /** Handles the complete replies to one attempt. `replies` is `null` if they were too large to buffer. */
  protected onComplete(source: BackendConnection): void {
    const { client } = this;
    const { redirects } = client.context;
    const isPeer = source.options.kind.isProxy;
    const replies = this.buffered.toBuffer();
    this.buffered.discard();
    if (client.isClosed) return;
    const { reply, redirection } =
      replies !== null && this.unitSize === ENVELOPE_SIZE
        ? unwrapScriptReply(source, replies)
        : {
            reply: replies,
            redirection: replies && parseRedirection(replies, source.options.kind),
          };
    if (redirection !== null) redirects.follow(this, source.options, redirection);
    else if (reply === null) {
      this.#onReply(tooLargeReply(client.context, 'the reply to a redirected command is'), false);
    } else if (this.#codec === null) this.#onReply(reply, isPeer);
    else this.#onReply(decompressReply(reply, this.#codec, replyBytesMax(client.context)), isPeer);
  }

  /** Scans the command into the loop's shared scanner and returns its id, which is negative if it is unknown. */
  #scan(): number {
    const command = this.#command;
    const { scanner } = this.client.context.loop;
    scanner.scan(command, 0, command.length);
    const container = lookupCommand(command, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
    return resolveSubcommand(container, command, scanner);
  }

  #uncompressedForm(): CompressedCommand {
    const bytes = this.#command;
    return { span: { bytes, start: 0, end: bytes.length }, codec: null };
  }

  /** Compresses the command's values for a local server. On failure, replies with an error and returns `null`. */
  #storedForm(id: number, compression: Compression): CompressedCommand | null {
    const { span } = this.#uncompressedForm();
    const { scanner } = this.client.context.loop;
    const use = getValueUse(id, span.bytes, scanner);
    // Compression does not affect this command.
    if (use === null) return this.#uncompressedForm();
    const error = checkCompressionSupport(compression, use);
    const { codec } = compression;
    if (error === null && codec !== null) return compressCommand(codec, scanner, span, use);
    this.#onReply(error ?? NO_CODEC_YET, false);
    return null;
  }
}

const NO_CODEC_YET = errorReply(
  'TRYAGAIN the slot has migrated here and the compression codec is still loading',
);

/**
 * Returns the slot of a command's database or keys. It is negative if the command has no keys, if only a server can
 * locate them, or if they are in several slots (`SLOTS_DIFFER`).
 */
export function findCommandSlot(client: Client, binding: Binding, command: Buffer): number {
  const { context } = client;
  const { keys, loop } = context;
  const { scanner } = loop;
  scanner.scan(command, 0, command.length);
  const container = lookupCommand(command, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  const id = resolveSubcommand(container, command, scanner);
  const wholeSlot = getWholeCommandSlot(client, id, binding);
  if (wholeSlot >= 0) return wholeSlot;
  // The command is not built in, but a server may have described its keys, as for the commands of modules.
  if (id < 0) return getDiscoveredSlot(context, scanner, command, container);
  return locateKeys(id, command, scanner, keys) > 0
    ? findCommonSlot(
        command,
        scanner,
        keys,
        id === COMMAND_ID.SPUBLISH ? CHANNELS : context.placement,
      )
    : SLOT_NONE;
}
