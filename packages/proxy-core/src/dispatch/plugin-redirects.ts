// Keeps redirections from running a command's hooks on two proxies.
//
// A command that this port would redirect gets MOVED before any hook runs. Once its hooks have run, it is no longer
// redirected but sent like a plugin's `call`. Otherwise a plugin that rewrites keys would have the client bounce
// between the proxy of the original key and that of the new one. So the first rule applies only where the second one
// can.
//
// `call` is the function with which a plugin sends commands. It reaches the keys of all proxies, but does not use the
// client's connection. A command that the command table lacks has a negative id, and `info` describes it.
import { hasErrorCode } from '../protocol/replies.ts';
import {
  COMMAND_FAMILY,
  COMMAND_FLAG,
  COMMAND_ID,
  FAMILY,
  findCommonSlot,
  findKeys,
  hasFlag,
  isArityOk,
  lookupCommand,
  SLOT_NONE,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { getChannelSlot } from '../commands/pubsub/pubsub-commands.ts';
import { getDiscoveredSlot } from '../forwarding/discovered-lookup.ts';
import { checkSlotServed } from '../forwarding/moved-reply.ts';
import { needsMaster } from '../forwarding/readonly-mode.ts';
import type { CommandType } from '../plugins/command.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { SLOT_BLOCKED } from '../routing/routing-table.ts';
import { SLOW_PATH } from '../session/session.ts';

/** States in which a command depends on the client's own connection. */
const STATEFUL = SLOW_PATH.TRANSACTION | SLOW_PATH.SUBSCRIBER | SLOW_PATH.NOTIFICATIONS;

/** Checks that a command has one reply and leaves the connection as it is. */
export function isCallable(id: number): boolean {
  if (id < 0 || id === COMMAND_ID.PUBLISH || id === COMMAND_ID.SPUBLISH) return true;
  if (id === COMMAND_ID.WATCH || hasFlag(id, COMMAND_FLAG.BLOCKING)) return false;
  return COMMAND_FAMILY[id] === FAMILY.KEYS || COMMAND_FAMILY[id] === FAMILY.ALL_SERVERS;
}

/** Returns the MOVED reply for a command that `call` could send instead, or else `null`. */
export function findRedirect(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  type: CommandType,
): Buffer | null {
  const { context, session, tracking } = client;
  // The standalone port never redirects, and CLIENT TRACKING needs the client's own connection.
  if (context.isStandalone || tracking !== null || (session.slowPath & STATEFUL) !== 0) return null;
  const slot = findSlot(client, scanner, span, type);
  // The owner of a blocked slot is not known until the next routing table arrives.
  if (slot < 0 || context.slots[slot] === SLOT_BLOCKED) return null;
  const { id, info } = type;
  const isForMaster =
    info?.flags.has('write') ??
    (id === COMMAND_ID.SPUBLISH || needsMaster(client, scanner, span, id));
  const error = checkSlotServed(context, slot, isForMaster);
  return error !== null && hasErrorCode(error, 'MOVED') ? error : null;
}

/** Returns the slot of a command that `call` could send, or a negative number if there is not exactly one. */
function findSlot(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  { id, info }: CommandType,
): number {
  const { context } = client;
  const { bytes } = span;
  if (id < 0) {
    if (info === null || info.isCustom === true || info.flags.has('blocking')) return SLOT_NONE;
    const container = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
    return getDiscoveredSlot(context, scanner, bytes, container);
  }
  if (id === COMMAND_ID.SPUBLISH) return getChannelSlot(client, scanner, span, id);
  if (COMMAND_FAMILY[id] !== FAMILY.KEYS || !isCallable(id)) return SLOT_NONE;
  const hasKeys = isArityOk(id, scanner.argc) && findKeys(id, bytes, scanner, context.keys) > 0;
  return hasKeys ? findCommonSlot(bytes, scanner, context.keys, context.placement) : SLOT_NONE;
}
