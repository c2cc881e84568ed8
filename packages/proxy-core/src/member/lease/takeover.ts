// The steps between a promotion in the metadata and REPLICAOF NO ONE.
//
//   fencing       The old master may still serve. Ends when its proxy confirms that it has stopped (UMCTL YIELD), or
//                 when the last lease granted to it has expired. A refused connection proves nothing.
//   catching-up   The old master has stopped at a known position, and the replica receives the rest.
//   comparing     The old master's position was not reached, so another in-sync replica may be ahead. That one would
//                 need a full sync, so the broker is asked to promote it instead. Safety does not depend on this.
//   done          The replica may be promoted.

import type { NodeAddress, ReplPeer } from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import { hasReached, type Position } from './position.ts';

/** The result of UMCTL YIELD. */
export type YieldReply =
  /** The old master has stopped. `position` is `null` if its Redis is down or has lost its data. */
  | { readonly kind: 'yielded'; readonly position: Position | null }
  /** The proxy is still draining commands, or has newer metadata in which it keeps the master. */
  | { readonly kind: 'busy' }
  /** The connection was refused, or the proxy does not know the command or the master. */
  | { readonly kind: 'unavailable' }
  | { readonly kind: 'timeout' };

export type Takeover = {
  readonly startedAt: number;
  /** The old master and its proxy, or `null` if unknown. */
  readonly source: ReplPeer | null;
  /** The other in-sync replicas whose position is not known yet. */
  readonly rivals: readonly NodeAddress[];
} & (
  | { readonly phase: 'fencing'; readonly replyDeadline: number }
  | {
      readonly phase: 'catching-up';
      readonly target: Position;
      readonly reached: Position | null;
      readonly progressAt: number;
      /** Time of the last sign of life from the old master: a reply, or progress of the replica. */
      readonly heardAt: number;
    }
  | {
      readonly phase: 'comparing';
      readonly outcome: TakeoverOutcome;
      readonly since: number;
      /** The rival that is furthest ahead. */
      readonly ahead: { readonly node: NodeAddress; readonly position: Position } | null;
    }
  | { readonly phase: 'done'; readonly outcome: TakeoverOutcome }
);

/** How a takeover ended. Only `caught-up` guarantees that no asynchronously replicated write is lost. */
export type TakeoverOutcome = 'caught-up' | 'incomplete' | 'master-down' | 'lease-expired';

/** Time to wait for the old master's position even if its lease has already expired. */
const REPLY_WAIT_MS = 500;
/** The same if its proxy is probably alive, or while it replies that it is busy. */
const BUSY_WAIT_MS = 3000;
/** Maximum time that clients wait for an old master that has yielded and then become unresponsive. */
const SILENCE_MS_MAX = 5000;
/** Maximum time without progress while the old master is alive, which allows the replica to reconnect. */
const STALL_MS_MAX = 30_000;
/** Maximum time to wait for the position of a rival, which may have failed too. */
const RIVAL_WAIT_MS = 100;
/** Maximum time to wait for the promotion of a rival that is ahead, which the broker may reject. */
const PROMOTION_WAIT_MS = 1000;

/** `isAlive` means that the old master was heard from a moment ago, as in a planned switchover. */
export function beginTakeover(
  source: ReplPeer | null,
  rivals: readonly NodeAddress[],
  isAlive: boolean,
  at: number,
): Takeover {
  const replyDeadline = source === null ? at : at + (isAlive ? BUSY_WAIT_MS : REPLY_WAIT_MS);
  return { startedAt: at, source, rivals, phase: 'fencing', replyDeadline };
}

export function applyYieldReply(takeover: Takeover, reply: YieldReply, at: number): Takeover {
  if (takeover.phase === 'done' || takeover.phase === 'comparing') return takeover;
  if (takeover.phase === 'catching-up') {
    if (reply.kind !== 'yielded') return takeover;
    return reply.position === null
      ? finish(takeover, 'incomplete', at)
      : { ...takeover, heardAt: at };
  }
  const { startedAt, source, rivals } = takeover;
  switch (reply.kind) {
    case 'yielded': {
      if (reply.position === null) return finish(takeover, 'master-down', at);
      const progress = { target: reply.position, reached: null, progressAt: at, heardAt: at };
      return { startedAt, source, rivals, phase: 'catching-up', ...progress };
    }
    case 'busy':
      return {
        ...takeover,
        replyDeadline: Math.min(at + 2 * REPLY_WAIT_MS, startedAt + BUSY_WAIT_MS),
      };
    case 'unavailable':
      return { ...takeover, replyDeadline: at };
    case 'timeout':
      return takeover;
    default:
      return unreachable(reply);
  }
}

/** Records the replica's position. It does not advance during a full resync, which therefore counts as progress. */
export function applyProgress(
  takeover: Takeover,
  { position, isResyncing }: { readonly position: Position; readonly isResyncing: boolean },
  at: number,
): Takeover {
  if (takeover.phase === 'comparing' && takeover.ahead !== null)
    return hasReached(position, takeover.ahead.position) ? { ...takeover, ahead: null } : takeover;
  if (takeover.phase !== 'catching-up') return takeover;
  if (hasReached(position, takeover.target)) return finish(takeover, 'caught-up', at);
  const isStalled =
    !isResyncing && takeover.reached !== null && hasReached(takeover.reached, position);
  return isStalled ? takeover : { ...takeover, reached: position, progressAt: at, heardAt: at };
}

/** Compares a rival's position, which is `null` if it is unknown or the rival has restarted, with the replica's own. */
export function applyRival(
  takeover: Takeover,
  node: NodeAddress,
  position: Position | null,
  own: Position,
): Takeover {
  if (takeover.phase !== 'comparing') return takeover;
  const rivals = takeover.rivals.filter((each) => each !== node);
  const best = takeover.ahead?.position ?? own;
  const isAhead = position?.history === best.history && position.offset > best.offset;
  return { ...takeover, rivals, ahead: isAhead ? { node, position } : takeover.ahead };
}

/** Returns the time at which the current phase ends if nothing else happens. */
export function getDeadline(takeover: Takeover, grantedUntil: number): number {
  if (takeover.phase === 'done') return Infinity;
  if (takeover.phase === 'fencing') return Math.max(takeover.replyDeadline, grantedUntil);
  if (takeover.phase === 'comparing') {
    if (takeover.ahead !== null) return takeover.since + PROMOTION_WAIT_MS;
    return takeover.since + (takeover.rivals.length > 0 ? RIVAL_WAIT_MS : 0);
  }
  return Math.min(takeover.heardAt + SILENCE_MS_MAX, takeover.progressAt + STALL_MS_MAX);
}

/** Ends the takeover if its deadline has passed. */
export function applyDeadline(takeover: Takeover, grantedUntil: number, at: number): Takeover {
  if (at < getDeadline(takeover, grantedUntil)) return takeover;
  if (takeover.phase === 'comparing')
    return finish({ ...takeover, rivals: [] }, takeover.outcome, at);
  return finish(takeover, takeover.phase === 'fencing' ? 'lease-expired' : 'incomplete', at);
}

function finish(
  { startedAt, source, rivals }: Takeover,
  outcome: TakeoverOutcome,
  at: number,
): Takeover {
  const common = { startedAt, source, rivals, outcome };
  return outcome === 'caught-up' || rivals.length === 0
    ? { ...common, phase: 'done' }
    : { ...common, phase: 'comparing', since: at, ahead: null };
}
