// Checks and dispatches the commands that subscribe, unsubscribe and publish. A peer link is a connection on which
// another proxy subscribes for its own clients. Backend indexes below `peerStart` are local servers, and the rest are
// other proxies.
import {
  argumentIs,
  COMMAND_ID,
  commandName,
  locateKeys,
  formatUnsupportedError,
  SLOT_NONE,
  findCommonSlot,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import {
  errorReply,
  REPLY_CROSSSLOT,
  REPLY_INVALID_SUBCOMMAND,
  REPLY_OK,
  REPLY_SLOT_DOWN,
} from '../../protocol/replies.ts';
import type { TopicKind } from '../../session/subscriptions.ts';
import type { Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { publish } from './publish-command.ts';
import { checkSameShard } from '../../forwarding/shard-slots.ts';
import { checkCommandSlot, checkSlotServed } from '../../forwarding/moved-reply.ts';
import { isReplicatedHere } from '../../request/routes.ts';
import { CHANNELS } from '../../protocol/channel-slots.ts';

const NOT_ONE_REPLY =
  'subscription confirmations cannot be part of the EXEC reply; send it before MULTI or after EXEC';
const LINK_IN_USE = errorReply('ERR the connection already has subscriptions');

/** Commands that subscribe or unsubscribe. */
export const SUBSCRIPTIONS: ReadonlyMap<number, readonly [kind: TopicKind, isOn: boolean]> =
  new Map([
    [COMMAND_ID.SUBSCRIBE, ['channel', true]],
    [COMMAND_ID.UNSUBSCRIBE, ['channel', false]],
    [COMMAND_ID.PSUBSCRIBE, ['pattern', true]],
    [COMMAND_ID.PUNSUBSCRIBE, ['pattern', false]],
    [COMMAND_ID.SSUBSCRIBE, ['shard', true]],
    [COMMAND_ID.SUNSUBSCRIBE, ['shard', false]],
  ]);

/** The only other commands that a subscribed RESP2 client may send. */
const ALWAYS_ALLOWED: ReadonlySet<number> = new Set([
  COMMAND_ID.PING,
  COMMAND_ID.QUIT,
  COMMAND_ID.RESET,
]);

/** Returns the error for a command that is not allowed in subscriber mode, or `null` if it is allowed. */
export function checkSubscriberMode({ session }: Client, id: number): Buffer | null {
  if (!session.isSubscriberOnly || SUBSCRIPTIONS.has(id) || ALWAYS_ALLOWED.has(id)) return null;
  const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
  const text = `only ${allowed} are allowed in this context`;
  return errorReply(`ERR Can't execute '${commandName(id)}': ${text}`);
}

/**
 * Returns the slot that routes a Pub/Sub command: `SLOT_NONE` if any proxy can run it, or `SLOTS_DIFFER` if it
 * spans slots.
 */
export function getChannelSlot(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): number {
  const { keys } = client.context;
  const isSlotBound =
    id === COMMAND_ID.SPUBLISH ||
    (SUBSCRIPTIONS.get(id)?.[0] === 'shard' && !allowsCrossSlot(client));
  if (!isSlotBound || locateKeys(id, span.bytes, scanner, keys) <= 0) return SLOT_NONE;
  return findCommonSlot(span.bytes, scanner, keys, CHANNELS);
}

/** Returns the error for a Pub/Sub command, or `null` if it may be run or queued. */
export function checkPubsubCommand(client: Client, id: number, slot: number): Buffer | null {
  const { context, session } = client;
  if (slot === SLOTS_DIFFER) return REPLY_CROSSSLOT;
  if (slot !== SLOT_NONE) {
    // As in Redis, clients can subscribe on a replica to the shard channels of its master.
    const isOnReplica =
      SUBSCRIPTIONS.has(id) && !session.isPeerLink && isReplicatedHere(context, slot);
    // `true` demands the slot's master. `checkCommandSlot` also keeps SPUBLISH from overtaking a redirected command.
    const redirect = SUBSCRIPTIONS.has(id)
      ? checkSlotServed(context, slot, true)
      : checkCommandSlot(client, slot, true);
    // `checkSameShard` compares the slot with those of an open transaction or WATCH.
    const error = isOnReplica ? null : (redirect ?? checkSameShard(client, id, slot));
    if (error !== null) return error;
    // Never forward a peer's request to a third proxy.
    const isElsewhere = (context.owners.slots[slot] ?? -1) >= context.owners.peerStart;
    if (session.isPeerLink && isElsewhere) return REPLY_SLOT_DOWN;
  }
  const error = checkSubscriberMode(client, id);
  if (error !== null) return error;
  const isSubscribe = id === COMMAND_ID.SUBSCRIBE || id === COMMAND_ID.PSUBSCRIBE;
  if (session.transaction === null || !isSubscribe) return null;
  return errorReply(
    formatUnsupportedError(`${commandName(id).toUpperCase()} in MULTI`, NOT_ONE_REPLY),
  );
}

/** Runs a Pub/Sub command that has passed all checks. */
export function runPubsub(
  client: Client,
  id: number,
  span: Span,
  { slot, args }: { readonly slot: number; readonly args: readonly Buffer[] },
): void {
  const { pubsub } = client.context;
  const [, channel] = args;
  const subscription = SUBSCRIPTIONS.get(id);
  if (subscription !== undefined) {
    const [kind, isOn] = subscription;
    const names = args.slice(1).map((name) => name.toString('latin1'));
    // Wait for pending replies: the confirmation must follow them and precede any message.
    client.afterReplies(() => {
      if (isOn) pubsub.subscribe(client, kind, names);
      else pubsub.unsubscribe(client, kind, names);
    });
  } else if (channel !== undefined) publish(client, span, channel, slot);
}

/**
 * Handles UMCTL PUBSUB from other proxies. LINK marks the connection as a peer's subscriber link, which only gets the
 * messages of this proxy's servers.
 */
export function handlePeerPubsub(client: Client, scanner: RequestScanner, { bytes }: Span): 'done' {
  const isLink = scanner.argc === 3 && argumentIs('LINK', bytes, scanner, 2);
  if (!isLink) client.reply(REPLY_INVALID_SUBCOMMAND);
  else if (client.session.subscriptions !== null) client.reply(LINK_IN_USE);
  else {
    client.session.isPeerLink = true;
    client.reply(REPLY_OK);
  }
  return 'done';
}

/** Checks whether the client may subscribe to shard channels of several slots in one command. */
function allowsCrossSlot({ context, session }: Client): boolean {
  return context.isStandalone && !session.isPeerLink;
}
