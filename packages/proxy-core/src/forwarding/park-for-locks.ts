// Makes a client wait for the locks of transactions across shards, before its command reaches a connection that others
// share. `backend/lock-rules.ts` says which commands wait.
import type { Buffer } from 'node:buffer';
import { COMMAND_ID, KeyPositions } from '@undermoon/commands';
import type { BackendGroup } from '../backend/backend-pool.ts';
import {
  awaitObstacle,
  type Call,
  findKeyObstacle,
  findObstacle,
  findReach,
  type LockView,
  type Obstacle,
} from '../backend/lock-rules.ts';
import { type KeyLock, STALE_MS } from '../event-loop/key-locks.ts';
import { REPLY_LOCKED } from '../protocol/replies.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { SLOW_PATH } from '../session/session.ts';
import { isPeerProxy } from './escaped-errors.ts';
import { redirectSlot } from './sticky-redirects.ts';

/** `null` if the command may continue, or the error if it has waited too long. */
type Verdict = Buffer | 'parked' | null;

/** The locks that existed when a client's listing arrived. */
const earlierLocks = new WeakMap<Client, readonly KeyLock[]>();
const positions = new KeyPositions();

/** False if a key of `groups[target]` is certainly free. */
export function mayBeLockedKey(
  { groups, loop }: ProxyContext,
  target: number,
  bytes: Buffer,
  start: number,
  end: number,
): boolean {
  const marks = groups[target]?.gate?.unconfirmed.marks;
  return marks !== undefined && loop.keyLocks.mayForbid(marks, marks.hash(bytes, start, end));
}

function getView({ context, session }: Client, group: BackendGroup | undefined): LockView | null {
  if (!group?.gate) return null;
  const { unconfirmed, keySources: sources } = group.gate;
  const { database } = session;
  return { locks: context.loop.keyLocks, marks: unconfirmed.marks, sources, database };
}

/**
 * For a step of a command that the proxy emulates. Calls `send` as soon as no key is locked on the server of its slot,
 * or the hold time has passed.
 */
export function whenKeysFree(
  client: Client,
  keys: readonly Buffer[],
  slots: readonly number[],
  send: () => void,
  sinceMs: number = client.context.loop.runningMs,
): void {
  const { loop, groups, table, timeouts } = client.context;
  const mayWait =
    loop.keyLocks.hasAny && loop.runningMs - sinceMs < timeouts.deadlines.commandWaitMs;
  for (const [i, key] of mayWait ? keys.entries() : []) {
    const view = getView(client, groups[table.slots[slots[i] ?? -1] ?? -1]);
    const lock = view?.locks.findKey(view.marks, view.database, key, 0, key.length);
    if (lock)
      return loop.keyLocks.wait(lock, () => whenKeysFree(client, keys, slots, send, sinceMs));
  }
  send();
}

/** Parks the client if a lock forbids its command on the server of `slot`, or on any if that is negative. */
export function parkForLocks(client: Client, call: Call, slot: number): Verdict {
  const { context, session } = client;
  const { loop, groups, table } = context;
  const usesWatch = client.watching !== null || call.id === COMMAND_ID.WATCH;
  if (usesWatch && session.transaction === null && parkForSuccessor(client, slot)) return 'parked';
  if (!loop.keyLocks.hasAny) return null;
  const servers = slot < 0 ? groups.slice(0, table.peerStart) : [groups[table.slots[slot] ?? -1]];
  const views = servers.flatMap((group) => getView(client, group) ?? []);
  const obstacle = views.reduce<Obstacle | null>(
    (found, view) => found ?? findObstacle(view, call),
    null,
  );
  const reach = views[0] && findReach(call, views[0].sources, positions);
  // Several servers are rarely all free at once. Their connections wait for any later locks.
  if (reach === 'listing' || (obstacle?.needsPause === true && views.length > 1))
    return session.transaction === null ? parkForEarlierLocks(client, views) : null;
  if (obstacle === null) return null;
  // Another proxy's clients share its connection. After a redirect, only the one that needs the key waits.
  if (slot >= 0 && isPeerProxy(client) && loop.runningMs - obstacle.lock.sinceMs >= STALE_MS) {
    redirectSlot(client, slot);
    return null;
  }
  return session.transaction === null ? waitForObstacle(client, obstacle) : null;
}

/**
 * Parks a client that watches keys until the routing table shows the successor of a demoted master. A command that is held
 * on its connection could not be sent elsewhere, and would fail.
 */
export function parkForSuccessor(client: Client, slot: number): boolean {
  const { session, context } = client;
  const { groups, table, loop, timeouts } = context;
  if (groups[table.slots[slot] ?? -1]?.gate?.isLeaving !== true) return false;
  if (measureWaitMs(client) >= timeouts.deadlines.commandWaitMs) return false;
  session.slowPath |= SLOW_PATH.LOCKED;
  client.park();
  loop.keyLocks.wait(null, () => client.unpark());
  return true;
}

/** Like `parkForLocks`, for a transaction with these keys on the server of `slot`. */
export function parkForLockedKeys(
  client: Client,
  { keys, usesAnyKey }: { readonly keys: readonly string[]; readonly usesAnyKey: boolean },
  slot: number,
): Verdict {
  const { groups, table } = client.context;
  const view = getView(client, groups[table.slots[slot] ?? -1]);
  const obstacle = view && findKeyObstacle(view, keys, usesAnyKey);
  return obstacle && waitForObstacle(client, obstacle);
}

/** A committed transaction may not have run yet, so a listing waits for the locks that exist when it arrives. */
function parkForEarlierLocks(client: Client, views: readonly LockView[]): Verdict {
  const { session, context } = client;
  const isSeen = (lock: KeyLock): boolean =>
    lock.isInDatabase(session.database) && views.some(({ marks }) => marks === lock.marks);
  if ((session.slowPath & SLOW_PATH.LOCKED) === 0)
    earlierLocks.set(client, context.loop.keyLocks.list().filter(isSeen));
  const lock = earlierLocks.get(client)?.find(({ isHeld }) => isHeld);
  if (lock !== undefined) return waitForObstacle(client, { lock, needsPause: false });
  earlierLocks.delete(client);
  return null;
}

/** Returns for how long the client's command has been parked here. */
function measureWaitMs({ session, context: { loop } }: Client): number {
  if ((session.slowPath & SLOW_PATH.LOCKED) === 0)
    session.lockedSinceMs = Math.floor(loop.runningMs);
  return loop.runningMs - session.lockedSinceMs;
}

function waitForObstacle(client: Client, obstacle: Obstacle): Verdict {
  const { session, context } = client;
  const { loop, timeouts } = context;
  if (measureWaitMs(client) >= timeouts.deadlines.commandWaitMs) return REPLY_LOCKED;
  session.slowPath |= SLOW_PATH.LOCKED;
  client.park();
  awaitObstacle(loop.keyLocks, obstacle, () => client.unpark());
  return 'parked';
}
