// The receiver's half of the protocol in `backend/redirect-fence.ts`. While the routing table stays the same, a slot
// that was redirected is redirected again anyway. So it is enough to remember the tables by which a peer was
// redirected.
//
// A peer is another proxy that is a client of this one. Once a slot has been redirected, it stays so for that peer
// until it sends UMCTL FENCE (the fence). Otherwise a later command could run before the redirected one.
import { requireDefined } from '@undermoon/runtime';
import { movedReply } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';
import { parseRedirection } from '../routing/read-redirection.ts';
import { createPeerTarget } from '../routing/routing-table.ts';
import { SLOW_PATH } from '../session/session.ts';
import { isPeerProxy } from './escaped-errors.ts';

interface RedirectedSlots {
  /** The slots of the routing table at the last redirect. */
  readonly last: Int16Array;
  /** Negative for each slot that was not served here, or was turned away, at any redirect since the last fence. */
  readonly merged: Int16Array;
}

/**
 * The slots that stay redirected for each peer. It has an entry exactly while the client has `SLOW_PATH.REDIRECTED`.
 */
const redirected = new WeakMap<Client, RedirectedSlots>();

/** Must be called with each error that this proxy itself replies to another proxy. */
export function recordRedirect(client: Client, error: Buffer): void {
  if (!isPeerProxy(client)) return;
  // By slot, the index of its master, or a negative number if it is not served here.
  const { slots } = client.context.owners;
  // Nothing changes if this table is recorded already, or if the error is no redirect.
  if (redirected.get(client)?.last !== slots && parseRedirection(error) !== null)
    addSlots(client, slots);
}

/**
 * Has a parked peer's commands for the blocked slots redirected when it resumes. Only the peer knows which of their
 * clients have given up meanwhile (see `backend/abandoned-writes.ts`), and it resends the others.
 */
export function redirectBlockedSlots(client: Client): void {
  const { slots } = client.context;
  if (isPeerProxy(client) && redirected.get(client)?.last !== slots) addSlots(client, slots);
}

/**
 * Called after a transaction was answered with `error`. If that is a redirect, its other slots stay redirected too,
 * because the peer resends it as a whole.
 * @param slots `null` stands for all slots.
 */
export function recordRedirectedSlots(
  client: Client,
  error: Buffer,
  slots: Iterable<number> | null,
): void {
  const merged = parseRedirection(error) === null ? undefined : redirected.get(client)?.merged;
  if (slots === null) merged?.fill(-1);
  else if (merged !== undefined) for (const slot of slots) merged[slot] = -1;
}

/** Has a peer's commands for a slot that is served here redirected, so that it retries them one client at a time. */
export function redirectSlot(client: Client, slot: number): void {
  if (!redirected.has(client)) addSlots(client, client.context.owners.slots);
  requireDefined(redirected.get(client)).merged[slot] = -1;
}

function addSlots(client: Client, slots: Int16Array): void {
  const earlier = redirected.get(client);
  const merged = slots.map((owner, slot) => Math.min(owner, earlier?.merged[slot] ?? 0));
  redirected.set(client, { last: slots, merged });
  client.session.slowPath |= SLOW_PATH.REDIRECTED;
}

/**
 * Returns a redirect to this proxy itself if it serves `slot` now, but may have redirected an earlier command for it
 * that the peer has yet to resend. Otherwise returns `null`.
 */
export function checkStickyRedirect(client: Client, slot: number): Buffer | null {
  if ((client.session.slowPath & SLOW_PATH.REDIRECTED) === 0) return null;
  if ((redirected.get(client)?.merged[slot] ?? 0) >= 0) return null;
  const { options, addresses } = client.context;
  const { movedSuffix } = createPeerTarget(options.announceAddress ?? addresses.address);
  return movedReply(slot, movedSuffix);
}

/** Routes the peer's next commands by the current routing table alone. */
export function clearStickyRedirects(client: Client): void {
  redirected.delete(client);
  client.session.slowPath &= ~SLOW_PATH.REDIRECTED;
}
