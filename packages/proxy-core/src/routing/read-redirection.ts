// Recognizes the replies with which a backend turns a command away unexecuted, so that the proxy can send it again.
import type { Buffer } from 'node:buffer';
import { getAddressHost, type NodeAddress, getAddressPort } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { errorReply, isError, REPLY_SLOT_DOWN } from '../protocol/replies.ts';
import type { BackendKind } from './backend-kind.ts';

/** The reply of a proxy or Redis Cluster node that does not serve a key now. The command was not executed. */
export interface Redirection {
  /** `null` if the reply names no slot, in which case the slot of the command's keys applies. */
  readonly slot: number | null;
  /**
   * The owner's address as written in the reply (IPv6 hosts have no brackets), or `null` if the reply names no
   * owner.
   */
  readonly target: string | null;
  /** Set for ASK: the target accepts only this command, and only directly after ASKING. */
  readonly isAsk?: boolean;
  /** Set if the node rejects commands for a while, whatever their keys. */
  readonly isOutage?: boolean;
  /** The error of a Redis Cluster node, without its marker and line end. */
  readonly cause?: string;
}

const MOVED = '-MOVED ';
const MOVED_LINE = /^-MOVED (\d{1,5}) (\S{1,300})\r\n$/;
/** A rejection that names no target, so that the routing table decides where the command goes next. */
export const NO_OWNER: Redirection = { slot: null, target: null };
// A restarted proxy replies with these until it has metadata. The second one comes from undermoon 0.6.
const NOT_SERVED: readonly Buffer[] = [REPLY_SLOT_DOWN, errorReply('ERR_CLUSTER_NOT_FOUND')];

const NODE_REDIRECT = /^-((MOVED|ASK) (\d{1,5}) (\S{1,300}))\r\n$/;
// A master that becomes a replica ends its blocking commands with UNBLOCKED.
const NODE_REJECTION = /^-((?:(CLUSTERDOWN|LOADING|MASTERDOWN)|TRYAGAIN|UNBLOCKED force) .*)\r\n$/;
/**
 * A node adds this and a position to the error of a command that a script has called. The position does not name the
 * script if a built-in function made the call, as in `table.foreach(t, redis.call)`.
 */
const RAISED_IN_SCRIPT = ' script: ';
const REPLICA_REJECTION = /^-(?:MOVED|ASK|TRYAGAIN|CLUSTERDOWN|LOADING|MASTERDOWN|BUSY|NOPERM) /;

/**
 * Parses a reply. Returns `null` if it is not a redirect.
 * @param kind The kind of backend that sent it. Defaults to a proxy. A server without cluster mode never redirects,
 * whatever a script makes it say.
 */
export function parseRedirection(reply: Buffer, kind?: BackendKind): Redirection | null {
  if (kind?.redirects === false) return null;
  // The backend serves replica reads, and the master runs those that it rejects.
  if (kind?.fallsBackToMaster === true) {
    if (!isError(reply)) return null;
    // Another proxy reports the failure of its replica in many ways, so any error counts.
    return kind.isProxy || REPLICA_REJECTION.test(reply.toString('latin1')) ? NO_OWNER : null;
  }
  // The backend is a Redis Cluster node. The remaining cases are for another proxy.
  if (kind?.redirectsPerCommand === true) return parseNodeRedirection(reply);
  if (NOT_SERVED.some((error) => error.equals(reply))) return NO_OWNER;
  // Most errors are not redirects, so rule them out before decoding the reply.
  for (let i = 0; i < MOVED.length; i++) if (reply[i] !== MOVED.charCodeAt(i)) return null;
  const [, slot = '', target = ''] = MOVED_LINE.exec(reply.toString('latin1')) ?? [];
  return target === '' || Number(slot) >= SLOT_COUNT ? null : { slot: Number(slot), target };
}

/** Parses the reply of a Redis Cluster node. An error from within a script is no redirect, since the script has run. */
function parseNodeRedirection(reply: Buffer): Redirection | null {
  if (!isError(reply) || reply.includes(RAISED_IN_SCRIPT)) return null;
  const text = reply.toString('latin1');
  const [, cause = '', code, slot, target] = NODE_REDIRECT.exec(text) ?? [];
  if (target !== undefined && Number(slot) < SLOT_COUNT) {
    return { slot: Number(slot), target, isAsk: code === 'ASK', cause };
  }
  const [, rejection, outage] = NODE_REJECTION.exec(text) ?? [];
  if (rejection === undefined) return null;
  return { ...NO_OWNER, isOutage: outage !== undefined, cause: rejection };
}

/** Checks whether a redirect points to this address, or to its port on `clientHost`, the host shown to clients. */
export function isRedirectionTo(
  { target }: Redirection,
  address: NodeAddress,
  clientHost: string | null = null,
): boolean {
  const port = getAddressPort(address);
  // A Redis Cluster node may leave out the host, or write "?" if it does not know it.
  if (target === `:${port}` || target === `?:${port}`) return true;
  return target === `${getAddressHost(address)}:${port}` || target === `${clientHost}:${port}`;
}
