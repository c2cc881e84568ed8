// A master deletes an expired key at once, and a failover can lose that DEL. The successor then hides the key by its own
// clock, so the key returns only if that clock is further behind than the takeover takes. Each lease says what time it
// is on the replica's host. While that is too early, reads wait for a receipt, which follows the DEL.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import type { LeaseReply, ShardState } from './shard-state.ts';

/** A successor that lacks the master's last writes serves no sooner than this after the master's last reply. */
const TOLERATED_MS = 50;

/** Knows which replicas of one master have a clock that is behind. */
export class ReplicaClocks {
  readonly #logger: Logger;
  readonly #behind = new Set<NodeAddress>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  isAnyBehind(replicas: readonly NodeAddress[]): boolean {
    return replicas.some((replica) => this.#behind.has(replica));
  }

  /** @param sentAtMs The Unix time of the request on this host. So a slow reply never makes a clock look behind. */
  compare(
    { node, assignment }: Pick<ShardState, 'node' | 'assignment'>,
    replica: NodeAddress,
    sentAtMs: number,
    reply: LeaseReply,
  ): void {
    if (typeof reply === 'string' || reply?.wallMs === undefined) return;
    const behindMs = Math.round(sentAtMs - reply.wallMs);
    // The gap between the two limits keeps a clock near one of them from flapping.
    if (behindMs <= TOLERATED_MS / 2 || assignment.durability === 'async')
      this.#behind.delete(replica);
    else if (behindMs > TOLERATED_MS && !this.#behind.has(replica)) {
      this.#behind.add(replica);
      this.#logger.warn(
        { node, replica, behindMs },
        "reads wait for the replica, because its host's clock is behind",
      );
    }
  }
}
