import type { Buffer } from 'node:buffer';
import { getAddressHost, type NodeAddress, getAddressPort } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { errorReply, REPLY_SLOT_DOWN } from '../protocol/replies.ts';

/** The reply of a proxy that does not serve a slot. The command was not executed. */
export interface Redirection {
  /** `null` if the reply names no slot, in which case the slot of the command's keys applies. */
  readonly slot: number | null;
  /**
   * The owner's address as written in the reply (IPv6 hosts have no brackets), or `null` if that proxy knows no
   * owner.
   */
  readonly target: string | null;
}

const MOVED = '-MOVED ';
const MOVED_LINE = /^-MOVED (\d{1,5}) (\S{1,300})\r\n$/;
const NO_OWNER: Redirection = { slot: null, target: null };
// A restarted proxy replies with these until it has metadata. The second one comes from undermoon 0.6.
const NOT_SERVED: readonly Buffer[] = [REPLY_SLOT_DOWN, errorReply('ERR_CLUSTER_NOT_FOUND')];

/** Parses an error reply. Returns `null` if it is not a redirect. */
export function parseRedirection(reply: Buffer): Redirection | null {
  if (NOT_SERVED.some((error) => error.equals(reply))) return NO_OWNER;
  // Most errors are not redirects, so rule them out before decoding the reply.
  for (let i = 0; i < MOVED.length; i++) if (reply[i] !== MOVED.charCodeAt(i)) return null;
  const [, slot = '', target = ''] = MOVED_LINE.exec(reply.toString('latin1')) ?? [];
  return target === '' || Number(slot) >= SLOT_COUNT ? null : { slot: Number(slot), target };
}

/** Checks whether a redirect points to this address, either directly or through `clientHost`. */
export function isRedirectionTo(
  { target }: Redirection,
  address: NodeAddress,
  clientHost: string | null = null,
): boolean {
  const port = getAddressPort(address);
  return target === `${getAddressHost(address)}:${port}` || target === `${clientHost}:${port}`;
}
