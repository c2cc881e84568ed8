// Forwards the commands of cluster clients for keys that a prefix rule has placed on another proxy. Such a client
// computes slots without the rules, so it would take a redirect for a change of the slot map, and fail.
import { isArityOk, COMMAND_FAMILY, FAMILY, COMMAND_ID, locateKeys } from '@undermoon/commands';
import type { Client, ProxyContext } from '../request/context.ts';
import { SLOW_PATH } from '../session/session.ts';
import { parkForReplies } from './command-order.ts';
import { isPeerProxy } from './escaped-errors.ts';
import type { ScannedCall } from './wrap-call.ts';

/**
 * Chooses the routes for the next command of a client. Commands in flight still need the previous routes, so it may park
 * the client instead and return `true`.
 */
export function parkForPlacedKeys(client: Client, call: ScannedCall): boolean {
  const { session, context } = client;
  const wasForwarded = session.forwardsPlacedKeys;
  if (wasForwarded && (session.transaction ?? client.watching) !== null) return false;
  session.forwardsPlacedKeys = false;
  const usual = context.getContext(session);
  session.forwardsPlacedKeys = wasForwarded;
  const isForwarded =
    !usual.isStandalone &&
    session.database === 0 &&
    !isPeerProxy(client) &&
    isElsewhere(usual, call);
  if (isForwarded === wasForwarded) return false;
  if (parkForReplies(client)) return true;
  session.forwardsPlacedKeys = isForwarded;
  session.slowPath ^= SLOW_PATH.PLACED_KEYS;
  client.context = context.getContext(session);
  return false;
}

/** Checks whether a rule has taken one of the command's keys to another proxy, or away from its other keys. */
function isElsewhere({ keys, placement, owners }: ProxyContext, call: ScannedCall): boolean {
  const { id, scanner, span } = call;
  const { bytes } = span;
  if (id < 0 || !isArityOk(id, scanner.argc)) return false;
  if (COMMAND_FAMILY[id] !== FAMILY.KEYS && id !== COMMAND_ID.WATCH) return false;
  let [first, hasRule, isLocal] = [-1, false, true];
  const count = locateKeys(id, bytes, scanner, keys);
  for (let i = 0; i < count; i++) {
    const index = keys.indexes[i] ?? 0;
    const [start = 0, end = 0] = [scanner.argStart[index], scanner.argEnd[index]];
    const slot = placement.getSlot(bytes, start, end);
    if (i === 0) first = slot;
    hasRule ||= placement.findPrefix(bytes, start, end) !== null;
    isLocal &&= slot === first && (owners.slots[slot] ?? -1) >= 0;
  }
  return hasRule && !isLocal;
}
