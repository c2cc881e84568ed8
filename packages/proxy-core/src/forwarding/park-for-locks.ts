// Makes a client wait for the locks of transactions across shards. See `event-loop/key-locks.ts`.
import { Buffer } from 'node:buffer';
import type { RequestScanner } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { REPLY_LOCKED } from '../protocol/replies.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { SLOW_PATH } from '../session/session.ts';
import { isPeerProxy } from './escaped-errors.ts';
import { redirectSlot } from './sticky-redirects.ts';

/** The result of `await-locks` for a client that is about to be dispatched again. */
const awaited = new WeakMap<Client, string | null>();

/** Returns the hash of a key of `groups[target]` if the key is locked, or else -1. */
export function findLock(
  { groups, loop }: ProxyContext,
  target: number,
  bytes: Buffer,
  start: number,
  end: number,
): number {
  const hash = groups[target]?.gate?.unconfirmed.marks.hash(bytes, start, end) ?? -1;
  return hash >= 0 && loop.keyLocks.has(hash) ? hash : -1;
}

/**
 * Parks the client if one of the keys in `context.keys` is locked.
 * @returns `null` if it may continue, or the error if it has waited too long.
 */
export function parkForLocks(
  client: Client,
  { argStart, argEnd }: RequestScanner,
  bytes: Buffer,
  slot: number,
): Buffer | 'parked' | null {
  const { context, session } = client;
  const { keys, loop, table } = context;
  let hash = -1;
  for (let i = 0; i < keys.count && hash < 0 && loop.keyLocks.hasAny; i++) {
    const index = requireDefined(keys.indexes[i]);
    hash = findLock(
      context,
      table.slots[slot] ?? -1,
      bytes,
      requireDefined(argStart[index]),
      requireDefined(argEnd[index]),
    );
  }
  // Another proxy's clients share its connection. After a redirect, only the one that needs the key waits.
  const isRedirected = hash >= 0 && isPeerProxy(client) && loop.keyLocks.isStale(hash);
  if (isRedirected) redirectSlot(client, slot);
  return waitForLock(client, hash >= 0 && !isRedirected && session.transaction === null);
}

/** Like `parkForLocks`, for a transaction with these keys on the server of `slot`. */
export function parkForLockedKeys(
  client: Client,
  listKeys: () => readonly string[],
  slot: number,
): Buffer | 'parked' | null {
  const { context } = client;
  const target = context.table.slots[slot] ?? -1;
  const isLocked = (key: string): boolean =>
    findLock(context, target, Buffer.from(key, 'latin1'), 0, key.length) >= 0;
  return waitForLock(client, context.loop.keyLocks.hasAny && listKeys().some(isLocked));
}

function waitForLock(client: Client, isLocked: boolean): Buffer | 'parked' | null {
  if (!isLocked) return null;
  const { session, context } = client;
  const { loop, timeouts } = context;
  if ((session.slowPath & SLOW_PATH.LOCKED) === 0)
    session.lockedSinceMs = Math.floor(loop.runningMs);
  if (loop.runningMs - session.lockedSinceMs >= timeouts.deadlines.commandWaitMs)
    return REPLY_LOCKED;
  session.slowPath |= SLOW_PATH.LOCKED;
  client.park();
  loop.keyLocks.wait(() => client.unpark());
  return 'parked';
}

/**
 * For a command that may use keys which it does not name. A committed transaction may not have run yet, so it waits for
 * the locks that exist when it arrives: on the server of `slot`, or on all if that is negative.
 */
export function parkForEarlierLocks(client: Client, slot: number): Buffer | 'parked' | null {
  const { session, context } = client;
  // As in `parkForLocks`, another proxy's other clients must not wait with it.
  const isBrief = slot >= 0 && isPeerProxy(client);
  if ((session.slowPath & SLOW_PATH.LOCKS_AWAITED) !== 0) {
    session.slowPath &= ~SLOW_PATH.LOCKS_AWAITED;
    const error = awaited.get(client) ?? null;
    if (error !== null && isBrief) redirectSlot(client, slot);
    return error === null || isBrief ? null : Buffer.from(error, 'latin1');
  }
  const group = context.groups[context.table.slots[slot] ?? -1];
  if (!context.loop.keyLocks.hasAny || session.transaction !== null || group?.isProxy === true)
    return null;
  client.park();
  context.loops.query({ kind: 'await-locks', server: group?.address ?? null, isBrief }, (error) => {
    awaited.set(client, error);
    session.slowPath |= SLOW_PATH.LOCKS_AWAITED;
    client.unpark();
  });
  return 'parked';
}
