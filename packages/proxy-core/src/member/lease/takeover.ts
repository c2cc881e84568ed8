// The steps between a promotion in the metadata and REPLICAOF NO ONE.
//
//   fencing       The old master may still serve. Ends when its proxy confirms that it has stopped (UMCTL YIELD), or
//                 when the last lease granted to it has expired. A refused connection proves nothing.
//   catching-up   The old master has stopped at a known position, and the replica receives the rest.
//   comparing     The old master's position was not reached, so another in-sync replica may be ahead. That one would
//                 need a full sync, so the broker is asked to promote it instead. Safety does not depend on this.
//   done          The replica may be promoted.
//
// A switchover and a failover take the same steps. The old master's silence counts from when it was last heard, so the
// first waits for a master that stalls, and in the second that time has already passed.
//
// `at` is the current time. `grantedUntil` is when the last lease that the old master may hold expires.

import {
  type Deadlines,
  type Durability,
  hasReached,
  type NodeAddress,
  type ReplPeer,
  type ShardSync,
} from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import type { Position } from './position.ts';

/** A read lease of the old master. `node` is `null` if any replica may have it. */
export interface OpenReadLease {
  readonly node: NodeAddress | null;
  readonly leftMs: number;
}

/** The result of UMCTL YIELD. */
export type YieldReply =
  /** The old master has stopped. `position` is `null` if its Redis is down or has lost its data. */
  | {
      readonly kind: 'yielded';
      readonly position: Position | null;
      readonly readLeases?: readonly OpenReadLease[];
    }
  /** The proxy is still draining commands, or has newer metadata in which it keeps the master. */
  | { readonly kind: 'busy' }
  /** The connection was refused, or the proxy does not know the command or the master. */
  | { readonly kind: 'unavailable' }
  | { readonly kind: 'timeout' };

/** How long a takeover waits for the old master. */
interface TakeoverLimits {
  /** The limit while the old master's proxy is silent. */
  readonly silentMs: number;
  /** The limit while that proxy replies that it is busy. */
  readonly busyMs: number;
  /** The limit while the replica receives nothing from the old master. */
  readonly stalledMs: number;
}

interface TakeoverBase {
  readonly limits: TakeoverLimits;
  readonly startedAt: number;
  /** The old master and its proxy, or `null` if unknown. */
  readonly source: ReplPeer | null;
  /** The other in-sync replicas whose position is not known yet. */
  readonly rivals: readonly NodeAddress[];
}

/** While `fencing`, the old master's final position is awaited until `replyDeadline`, even if its lease expires sooner. */
export type Takeover = TakeoverBase &
  (
    | { readonly phase: 'fencing'; readonly replyDeadline: number }
    | {
        readonly phase: 'catching-up';
        /** The old master's final position. */
        readonly target: Position;
        /** The replica's position when it last advanced, at `progressAt`. `null` before the first sample. */
        readonly reached: Position | null;
        readonly progressAt: number;
        /** Time of the last sign of life from the old master: a reply, or progress of the replica. */
        readonly heardAt: number;
      }
    | {
        readonly phase: 'comparing';
        readonly outcome: TakeoverOutcome;
        /** When the comparison began. */
        readonly since: number;
        /** The rival that is furthest ahead of this replica, or `null` if none is known to be ahead. */
        readonly ahead: { readonly node: NodeAddress; readonly position: Position } | null;
      }
    | { readonly phase: 'done'; readonly outcome: TakeoverOutcome }
  );

/**
 * How a takeover ended. Only `caught-up` guarantees that no asynchronously replicated write is lost. Otherwise the
 * replica did not reach the old master's final position (`incomplete`), the old master's proxy had no position to
 * report (`master-down`), or that proxy never confirmed that it had stopped (`lease-expired`).
 */
export type TakeoverOutcome = 'caught-up' | 'incomplete' | 'master-down' | 'lease-expired';

/** Time to wait for the old master's position even if its lease has already expired. */
const REPLY_WAIT_MS = 500;
/** Maximum time to wait for the position of a rival, which may have failed too. */
const RIVAL_WAIT_MS = 100;
/** Maximum time to wait for the promotion of a rival that is ahead, which the broker may reject. */
const PROMOTION_WAIT_MS = 1000;

/**
 * Derives the limits from how long a proxy (`silentMs`), a replication link (`linkSilentMs`) and a Redis server
 * (`serverBusyMs`) may be silent before they count as failed.
 */
export function getTakeoverLimits(shard: {
  readonly deadlines: Deadlines;
  readonly durability: Durability;
  readonly sync: ShardSync;
}): TakeoverLimits {
  const { silentMs, linkSilentMs, serverBusyMs } = shard.deadlines;
  // In the replicated modes, a replica of the set has every acknowledged write. Catching up only spares the old master
  // a full sync, which is not worth a wait for a link that was already lagging.
  const isComplete = shard.durability !== 'async' && shard.sync.inSync.length > 0;
  // The old master had a lease from the broker only if its replicas were lagging.
  const linkMs = shard.sync.brokerLeaseMs > 0 ? 0 : linkSilentMs;
  return {
    silentMs: silentMs + REPLY_WAIT_MS,
    busyMs: serverBusyMs + REPLY_WAIT_MS,
    stalledMs: (isComplete ? linkMs : serverBusyMs) + REPLY_WAIT_MS,
  };
}

/** @param heardAt When the old master's proxy was last heard from. */
export function beginTakeover(base: TakeoverBase, heardAt: number): Takeover {
  const { source, startedAt, limits } = base;
  const waitUntil = Math.max(startedAt + REPLY_WAIT_MS, heardAt + limits.silentMs);
  return { ...base, phase: 'fencing', replyDeadline: source === null ? startedAt : waitUntil };
}

/**
 * Applies a reply to UMCTL YIELD. While fencing, `busy` extends the wait for the old master's position, and
 * `unavailable` ends it, which leaves only the wait for the lease. While catching up, a reply is a sign of life.
 */
export function applyYieldReply(takeover: Takeover, reply: YieldReply, at: number): Takeover {
  if (takeover.phase === 'done' || takeover.phase === 'comparing') return takeover;
  if (takeover.phase === 'catching-up') {
    if (reply.kind === 'busy') return { ...takeover, heardAt: at };
    if (reply.kind !== 'yielded') return takeover;
    return reply.position === null
      ? finish(takeover, 'incomplete', at)
      : { ...takeover, heardAt: at };
  }
  const { startedAt, source, rivals, limits } = takeover;
  switch (reply.kind) {
    case 'yielded': {
      if (reply.position === null) return finish(takeover, 'master-down', at);
      const progress = { target: reply.position, reached: null, progressAt: at, heardAt: at };
      return { startedAt, source, rivals, limits, phase: 'catching-up', ...progress };
    }
    case 'busy':
      return {
        ...takeover,
        replyDeadline: Math.min(at + limits.silentMs, startedAt + limits.busyMs),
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
  // Offsets are comparable only within one replication ID (`history`).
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
  const { heardAt, progressAt, limits } = takeover;
  return Math.min(heardAt + limits.silentMs, progressAt + limits.stalledMs);
}

/** Ends the current phase if its deadline has passed. */
export function applyDeadline(takeover: Takeover, grantedUntil: number, at: number): Takeover {
  if (at < getDeadline(takeover, grantedUntil)) return takeover;
  if (takeover.phase === 'comparing')
    return finish({ ...takeover, rivals: [] }, takeover.outcome, at);
  return finish(takeover, takeover.phase === 'fencing' ? 'lease-expired' : 'incomplete', at);
}

/** Checks whether a peer is the old master, and was replaced without having handed over. */
export function hasFailedOver(takeover: Takeover | null, { nodeAddress }: ReplPeer): boolean {
  const isSource = takeover?.source?.nodeAddress === nodeAddress;
  return isSource && takeover.phase === 'done' && takeover.outcome !== 'caught-up';
}

/** Stops waiting for the old master. Unless the replica has caught up, it is first compared with any rivals. */
function finish(
  { startedAt, source, rivals, limits }: Takeover,
  outcome: TakeoverOutcome,
  at: number,
): Takeover {
  const common = { startedAt, source, rivals, limits, outcome };
  return outcome === 'caught-up' || rivals.length === 0
    ? { ...common, phase: 'done' }
    : { ...common, phase: 'comparing', since: at, ahead: null };
}
