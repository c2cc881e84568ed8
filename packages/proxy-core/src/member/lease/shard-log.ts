import { getReplicaState, type ServingMode } from '@undermoon/cluster-meta';
import type { Logger, LogOptions } from '@undermoon/runtime';
import { LastingWarning, OUTAGE_GRACE_MS } from '../../stats/lasting-warning.ts';
import { getServingMode, type ShardState } from './shard-state.ts';

/** Longer than the restart of a drained host, or an ordinary full sync. */
const OUT_OF_SYNC_GRACE_MS = 300_000;

/**
 * Logs each transition of a shard that an operator needs to know about, once. The state of a replica is only
 * information here, unless it lasts. The broker warns at once, because it can tell a failure from planned work.
 */
export class ShardLog {
  readonly #logger: Logger;
  readonly #expiry: LastingWarning;
  readonly #outOfSync: LastingWarning;
  /** The serving mode after the last step, or `null` before the first. */
  #mode: ServingMode | null = null;
  /** True if the last change of mode was the expiry of a lease, so that its return is logged too. */
  #isExpired = false;

  constructor(options: LogOptions) {
    this.#logger = options.logger;
    this.#expiry = new LastingWarning(options);
    this.#outOfSync = new LastingWarning(options);
  }

  /** Compares the states before and after one step of the state machine in shard.ts, which ran at `at`. */
  onStep(before: ShardState, state: ShardState, at: number): void {
    const logger = this.#logger;
    const { node, takeover, assignment, request } = state;
    if (request?.successor !== undefined && request.successor !== before.request?.successor)
      logger.warn(
        { node, replica: request.successor },
        'another replica is ahead; requesting its promotion',
      );
    if (takeover?.phase === 'done' && before.takeover?.phase !== 'done') {
      const { outcome, source, startedAt } = takeover;
      const fields = {
        node,
        from: source?.nodeAddress,
        outcome,
        tookMs: Math.round(at - startedAt),
      };
      // With any other outcome, the replica may lack the old master's last writes.
      logger[outcome === 'caught-up' ? 'info' : 'warn'](fields, 'promoting replica');
    }
    const [previous, mode] = [this.#mode, getServingMode(state, at)];
    const replicas =
      assignment.role === 'master' ? assignment.peers.map((peer) => peer.nodeAddress) : [];
    for (const replica of replicas) {
      const was = getReplicaState(before.assignment.sync, replica);
      const is = getReplicaState(assignment.sync, replica);
      // The last branch skips a replica that was never reported (`untracked`). An empty set is logged below, as solo.
      if (is === was) continue;
      if (is === 'in-sync') logger.info({ node, replica }, 'replica is in sync');
      else if (is === 'lagging')
        logger.info({ node, replica }, 'replica is lagging; serving under a lease from the broker');
      else if (is === 'out-of-sync' && assignment.sync.inSync.length > 0 && was !== 'untracked')
        logger.info(
          { node, replica },
          'replica is out of sync; serving without it until it has caught up',
        );
    }
    const fields = { node, replicas };
    if (replicas.every((each) => getReplicaState(assignment.sync, each) === 'in-sync'))
      this.#outOfSync.end();
    else this.#outOfSync.report('', OUT_OF_SYNC_GRACE_MS, fields, 'not all replicas are in sync');
    // A `solo` master needs no lease. Otherwise it holds one (`lease`), or it is `waiting` and serves no clients.
    if (mode !== previous) {
      if (mode === 'solo' && replicas.length > 0)
        logger.info(fields, 'replica is out of sync; serving solo until it has caught up');
      else if (mode === 'lease' && this.#isExpired) logger.info(fields, 'lease restored');
      this.#mode = mode;
      this.#isExpired = mode === 'waiting' && previous === 'lease';
    }
    if (!this.#isExpired) return this.#expiry.end();
    const grantor = state.witness === null ? 'replica' : 'witness';
    const message = `lease expired; clients wait for the ${grantor} or the broker`;
    this.#expiry.report(grantor, OUTAGE_GRACE_MS, fields, message);
  }
}
