// A redirected command runs later than its place in the pipeline. These rules hold a client's command back while it
// could overtake an earlier one that way. `peers/ordered-retries.ts` keeps the order among the retries.
import type { RequestScanner } from '@undermoon/resp';
import type { Client } from '../request/context.ts';
import { getServerKind } from '../routing/backend-kind.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import { SLOW_PATH } from '../session/session.ts';
import { getTag } from '../routing/address-tag.ts';

/**
 * After this many keys, a client must wait for all its replies. That bounds `byKey`, and returns it to the fast path.
 */
const CHECKED_KEYS_MAX = 4096;

interface MultiKeyCommands {
  /** Maps each key of a multi-key command in flight to all keys of that command. */
  readonly byKey: Map<string, readonly string[]>;
  /** Number of keys that the client has sent since the first of these commands. */
  checkedCount: number;
}

/** Each client's multi-key commands in flight. An entry is valid only while the client has `SLOW_PATH.KEY_ORDER`. */
const inFlight = new WeakMap<Client, MultiKeyCommands>();

/** Checks whether the servers may turn one command for a slot away and execute the next, as Redis Cluster nodes do. */
export function needsOrderChecks(table: RoutingTable): boolean {
  return getServerKind(table).redirectsPerCommand;
}

/**
 * For a command that spans slots or servers, and whose parts are not ordered with the retries of other commands. Parks
 * the client and returns `true` if earlier commands are in flight and may be redirected.
 */
export function parkForEarlierCommands(client: Client): boolean {
  const { context, session } = client;
  const mayRedirect = needsOrderChecks(context.table) || forwardsToPeers(client);
  return mayRedirect && session.transaction === null && parkForReplies(client);
}

/** Checks whether the client's backends include other proxies, which follow the servers in `localNodes`. */
function forwardsToPeers({ context: { isStandalone, table } }: Client): boolean {
  return isStandalone && table.localNodes.length > table.peerStart;
}

/** Parks the client and returns `true` if it has commands in flight. */
export function parkForReplies(client: Client): boolean {
  if (client.pendingReplies === 0) return false;
  client.park();
  client.afterReplies(() => client.unpark());
  return true;
}

/**
 * Parks the client and returns `true` if the command with the keys in `context.keys` has to wait for earlier ones.
 *
 * While a slot migrates, a command whose keys are not all on one node gets TRYAGAIN, but one for only some of those
 * keys succeeds. So a command that shares a key with a multi-key command in flight waits, unless it has the same keys.
 * @param slot The slot of the keys, or a negative number if there is not exactly one.
 */
export function parkForKeyOrder(
  client: Client,
  { argStart, argEnd }: RequestScanner,
  bytes: Buffer,
  slot: number,
): boolean {
  const { context, session } = client;
  if (!needsOrderChecks(context.table) || session.transaction !== null) return false;
  if (client.pendingReplies === 0) session.slowPath &= ~SLOW_PATH.KEY_ORDER;
  const { count, indexes } = context.keys;
  if (slot < 0 || count <= 0) return parkForEarlierCommands(client);
  const earlier = (session.slowPath & SLOW_PATH.KEY_ORDER) === 0 ? undefined : inFlight.get(client);
  // A single key needs no record, and there is no multi-key command that it could overtake.
  if (earlier === undefined && count === 1) return false;
  const commands = earlier ?? { byKey: new Map<string, readonly string[]>(), checkedCount: 0 };
  const keys = Array.from(indexes.subarray(0, count), (index) =>
    bytes.toString('latin1', argStart[index], argEnd[index]),
  );
  if (commands.checkedCount >= CHECKED_KEYS_MAX || overlaps(commands, keys)) {
    return parkForEarlierCommands(client);
  }
  commands.checkedCount += count;
  if (count > 1) for (const key of keys) commands.byKey.set(key, keys);
  inFlight.set(client, commands);
  session.slowPath |= SLOW_PATH.KEY_ORDER;
  return false;
}

/** Checks whether `keys` shares a key with a multi-key command in flight, without being the same list of keys. */
function overlaps({ byKey }: MultiKeyCommands, keys: readonly string[]): boolean {
  const other = byKey.get(keys[0] ?? '');
  if (other === undefined) return keys.some((key) => byKey.has(key));
  return other.length !== keys.length || other.some((key, i) => key !== keys[i]);
}

/**
 * Makes clients wait for their commands in flight before they use a new routing table. A command that the former
 * owner of a slot is about to redirect would otherwise be overtaken by one sent directly to the new owner.
 * Likewise, after an address has moved, some of its former connections may lead to the new server too.
 * Must be called while the clients still have the former table.
 */
export function drainBeforeTable(table: RoutingTable, clients: Iterable<Client>): void {
  // A tag on an address shows that it has moved to another server.
  const isForAll =
    needsOrderChecks(table) || table.localNodes.some((node) => getTag(node) !== undefined);
  for (const client of clients) {
    const usesPeers =
      forwardsToPeers(client) || (table.peers.length > 0 && client.context.isStandalone);
    // A client in a blocking command runs nothing else anyway. The parts of a split command (`hasSplits`) may be at
    // other proxies, whichever port the client uses.
    const isWaiting = client.pendingReplies > 0 && client.blocked === null;
    if (isWaiting && (isForAll || usesPeers || client.hasSplits)) client.holdInput();
  }
}
