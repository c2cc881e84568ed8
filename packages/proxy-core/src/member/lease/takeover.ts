// The steps between a promotion in the metadata and REPLICAOF NO ONE.
//
//   fencing       The old master may still serve. Ends when its proxy confirms that it has stopped (UMCTL YIELD), or
//                 when the last lease granted to it has expired. A refused connection proves nothing.
//   catching-up   The old master has stopped at a known position, and the replica receives the rest.
//   done          The replica may be promoted.

import type { ReplPeer } from '@undermoon/cluster-meta';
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
  | { readonly phase: 'done'; readonly outcome: TakeoverOutcome }
);

/** How a takeover ended. Only `caught-up` guarantees that no asynchronously replicated write is lost. */
export type TakeoverOutcome = 'caught-up' | 'incomplete' | 'master-down' | 'lease-expired';

/** Time to wait for the old master's position even if its lease has already expired. */
const REPLY_WAIT_MS = 500;
/** The same while its proxy replies that it is busy. */
const BUSY_WAIT_MS = 3000;
/** Maximum time that clients wait for an old master that has yielded and then become unresponsive. */
const SILENCE_MS_MAX = 5000;
/** Maximum time without progress while the old master is alive, which allows the replica to reconnect. */
const STALL_MS_MAX = 30_000;

export function beginTakeover(source: ReplPeer | null, at: number): Takeover {
  const replyDeadline = source === null ? at : at + REPLY_WAIT_MS;
  return { startedAt: at, source, phase: 'fencing', replyDeadline };
}

export function applyYieldReply(takeover: Takeover, reply: YieldReply, at: number): Takeover {
  if (takeover.phase === 'done') return takeover;
  if (takeover.phase === 'catching-up') {
    if (reply.kind !== 'yielded') return takeover;
    return reply.position === null ? finish(takeover, 'incomplete') : { ...takeover, heardAt: at };
  }
  const { startedAt, source } = takeover;
  switch (reply.kind) {
    case 'yielded': {
      if (reply.position === null) return finish(takeover, 'master-down');
      const progress = { target: reply.position, reached: null, progressAt: at, heardAt: at };
      return { startedAt, source, phase: 'catching-up', ...progress };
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
  if (takeover.phase !== 'catching-up') return takeover;
  if (hasReached(position, takeover.target)) return finish(takeover, 'caught-up');
  const isStalled =
    !isResyncing && takeover.reached !== null && hasReached(takeover.reached, position);
  return isStalled ? takeover : { ...takeover, reached: position, progressAt: at, heardAt: at };
}

/** Returns the time at which the current phase ends if nothing else happens. */
export function getDeadline(takeover: Takeover, grantedUntil: number): number {
  if (takeover.phase === 'done') return Infinity;
  if (takeover.phase === 'fencing') return Math.max(takeover.replyDeadline, grantedUntil);
  return Math.min(takeover.heardAt + SILENCE_MS_MAX, takeover.progressAt + STALL_MS_MAX);
}

/** Ends the takeover if its deadline has passed. */
export function applyDeadline(takeover: Takeover, grantedUntil: number, at: number): Takeover {
  if (at < getDeadline(takeover, grantedUntil)) return takeover;
  return finish(takeover, takeover.phase === 'fencing' ? 'lease-expired' : 'incomplete');
}

function finish({ startedAt, source }: Takeover, outcome: TakeoverOutcome): Takeover {
  return { startedAt, source, phase: 'done', outcome };
}
