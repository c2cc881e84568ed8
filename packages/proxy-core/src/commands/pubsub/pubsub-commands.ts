import {
  argumentIs,
  COMMAND_ID,
  commandName,
  locateKeys,
  refusalText,
  SLOT_NONE,
  slotOfKeys,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { errorReply, REPLY_CROSSSLOT, REPLY_OK, REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import type { TopicKind } from '../../session/subscriptions.ts';
import type { Client, Span } from '../../request/proxy-context.ts';
import { publish, publishForPeer, publishSharded } from './publish-command.ts';
import { waitsForReceivers } from './receiver-count.ts';
import { shardRefusal } from '../../forwarding/shard-slots.ts';
import { slotRefusal } from '../../forwarding/moved-reply.ts';
import { isCopiedHere } from '../../request/routes.ts';

const NOT_ONE_REPLY =
  'EXEC has one reply for it, and a subscription is confirmed by messages; send it before MULTI or after EXEC';
const LINK_IN_USE = errorReply('ERR the connection is in use already');

/** Commands that begin or end subscriptions. */
export const SUBSCRIPTIONS: ReadonlyMap<number, readonly [kind: TopicKind, isOn: boolean]> =
  new Map([
    [COMMAND_ID.SUBSCRIBE, ['channel', true]],
    [COMMAND_ID.UNSUBSCRIBE, ['channel', false]],
    [COMMAND_ID.PSUBSCRIBE, ['pattern', true]],
    [COMMAND_ID.PUNSUBSCRIBE, ['pattern', false]],
    [COMMAND_ID.SSUBSCRIBE, ['shard', true]],
    [COMMAND_ID.SUNSUBSCRIBE, ['shard', false]],
  ]);

/** In protocol 2 these are the only other commands that a client with subscriptions may send. */
const ALWAYS_ALLOWED: ReadonlySet<number> = new Set([
  COMMAND_ID.PING,
  COMMAND_ID.QUIT,
  COMMAND_ID.RESET,
]);

/** The error for a command that a client with subscriptions may not send; null: it may. */
export function subscriberRefusal({ session }: Client, id: number): Buffer | null {
  if (!session.isSubscriberOnly || SUBSCRIPTIONS.has(id) || ALWAYS_ALLOWED.has(id)) return null;
  const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
  const text = `only ${allowed} are allowed in this context`;
  return errorReply(`ERR Can't execute '${commandName(id)}': ${text}`);
}

/** The slot that decides which proxy the command belongs to; SLOT_NONE: any proxy; SLOTS_DIFFER: there are several. */
export function channelSlot(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): number {
  const { keys } = client.context;
  const isOfSlot =
    id === COMMAND_ID.SPUBLISH || (SUBSCRIPTIONS.get(id)?.[0] === 'shard' && !isFree(client));
  if (!isOfSlot || locateKeys(id, span.bytes, scanner, keys) <= 0) return SLOT_NONE;
  return slotOfKeys(span.bytes, scanner, keys);
}

/** The error for such a command; null: it may run, or be queued. */
export function pubsubRefusal(client: Client, id: number, slot: number): Buffer | null {
  const { context, session } = client;
  if (slot === SLOTS_DIFFER) return REPLY_CROSSSLOT;
  if (slot !== SLOT_NONE) {
    // As in Redis, clients can subscribe at a replica to what is published at its master.
    const isHeard = SUBSCRIPTIONS.has(id) && !session.isPeerLink && isCopiedHere(context, slot);
    const refusal = isHeard
      ? null
      : (slotRefusal(context, slot, true) ?? shardRefusal(client, id, slot));
    if (refusal !== null) return refusal;
    // Another proxy that asks is not sent on to a third one.
    const isElsewhere = (context.owners.slots[slot] ?? -1) >= context.owners.peerStart;
    if (session.isPeerLink && isElsewhere) return REPLY_SLOT_DOWN;
  }
  const refusal = subscriberRefusal(client, id);
  if (refusal !== null) return refusal;
  const isBegun = id === COMMAND_ID.SUBSCRIBE || id === COMMAND_ID.PSUBSCRIBE;
  if (session.transaction === null || !isBegun) return null;
  return errorReply(refusalText(`${commandName(id).toUpperCase()} in MULTI`, NOT_ONE_REPLY));
}

/** Parks the client until the receivers of PUBLISH or SPUBLISH are counted. Returns false if the command can run now. */
export function waitsToPublish(
  client: Client,
  id: number,
  { slot, args: [, channel] }: { readonly slot: number; readonly args: readonly Buffer[] },
): boolean {
  if (SUBSCRIPTIONS.has(id) || channel === undefined) return false;
  const { slots, peerStart } = client.context.owners;
  const isSharded = id === COMMAND_ID.SPUBLISH;
  const isPublishedHere = isSharded ? (slots[slot] ?? -1) < peerStart : peerStart > 0;
  return waitsForReceivers(client, [{ channel, isSharded }], isPublishedHere);
}

/** Runs such a command after all checks. */
export function runPubsub(
  client: Client,
  id: number,
  span: Span,
  { slot, args }: { readonly slot: number; readonly args: readonly Buffer[] },
): void {
  const { pubsub } = client.context;
  const [, channel, message] = args;
  const subscription = SUBSCRIPTIONS.get(id);
  if (subscription !== undefined) {
    const [kind, isOn] = subscription;
    const names = args.slice(1).map((name) => name.toString('latin1'));
    // Messages must come after the confirmation, which is a reply like others.
    client.whenQuiet(() => {
      if (isOn) pubsub.subscribe(client, kind, names);
      else pubsub.unsubscribe(client, kind, names);
    });
  } else if (channel !== undefined && message !== undefined) {
    if (id === COMMAND_ID.PUBLISH) publish(client, span, channel, message);
    else publishSharded(client, span, channel, slot);
  }
}

/** UMCTL PUBSUB, which other proxies send. False: this is another command. */
export function takePeerCommand(client: Client, scanner: RequestScanner, { bytes }: Span): boolean {
  if (!argumentIs('PUBSUB', bytes, scanner, 1)) return false;
  const isLink = scanner.argc === 3 && argumentIs('LINK', bytes, scanner, 2);
  const isPublish = scanner.argc === 5 && argumentIs('PUBLISH', bytes, scanner, 2);
  if (!isLink && !isPublish) return false;
  const wordAt = (index: number): Buffer =>
    Buffer.from(bytes.subarray(scanner.argStart[index], scanner.argEnd[index]));
  if (isPublish) publishForPeer(client, wordAt(3), wordAt(4));
  else if (client.session.subscriptions !== null) client.reply(LINK_IN_USE);
  else {
    client.session.isPeerLink = true;
    client.reply(REPLY_OK);
  }
  return true;
}

/** Whether one command may subscribe to shard channels of different slots. */
function isFree({ context, session }: Client): boolean {
  return context.isPlain && !session.isPeerLink;
}
