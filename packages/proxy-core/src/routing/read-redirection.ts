import type { Buffer } from 'node:buffer';
import { hostOf, type NodeAddress, portOf } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { errorReply, REPLY_SLOT_DOWN } from '../protocol/replies.ts';

/** The answer of a proxy that does not serve a slot. The command was not executed. */
export interface Redirection {
  /** Null: the slot of the command's keys. */
  readonly slot: number | null;
  /**
   * The address of the owner, as the answer names it. An IPv6 host has no brackets. Null: that proxy knows no owner.
   */
  readonly named: string | null;
}

const MOVED = '-MOVED ';
const MOVED_LINE = /^-MOVED (\d{1,5}) (\S{1,300})\r\n$/;
const NOBODY: Redirection = { slot: null, named: null };
// A restarted proxy answers this until it has metadata. The second form is that of the original undermoon.
const NOT_SERVED: readonly Buffer[] = [REPLY_SLOT_DOWN, errorReply('ERR_CLUSTER_NOT_FOUND')];

/** Reads an error reply; null: it is not a redirection. */
export function redirectionOf(reply: Buffer): Redirection | null {
  if (NOT_SERVED.some((known) => known.equals(reply))) return NOBODY;
  // Most errors are no redirections, so they are recognised by a few comparisons.
  for (let i = 0; i < MOVED.length; i++) if (reply[i] !== MOVED.charCodeAt(i)) return null;
  const [, slot = '', named = ''] = MOVED_LINE.exec(reply.toString('latin1')) ?? [];
  return named === '' || Number(slot) >= SLOT_COUNT ? null : { slot: Number(slot), named };
}

/** Whether a redirection names this address, or the address that clients get in its place. */
export function isNamed(
  { named }: Redirection,
  address: NodeAddress,
  clientHost: string | null = null,
): boolean {
  const port = portOf(address);
  return named === `${hostOf(address)}:${port}` || named === `${clientHost}:${port}`;
}
