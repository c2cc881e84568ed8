import type { ServingMode } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import { getServingMode, type ShardState } from './shard-state.ts';

/** Logs each transition of a shard that an operator needs to know about, once. */
export class ShardLog {
  readonly #logger: Logger;
  #mode: ServingMode | null = null;
  #isExpired = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  onStep(before: ShardState, state: ShardState, at: number): void {
    const logger = this.#logger;
    const { node, takeover, assignment } = state;
    if (takeover?.phase === 'done' && before.takeover?.phase !== 'done') {
      const { outcome, source, startedAt } = takeover;
      const fields = {
        node,
        from: source?.nodeAddress,
        outcome,
        tookMs: Math.round(at - startedAt),
      };
      logger[outcome === 'caught-up' ? 'info' : 'warn'](fields, 'promoting replica');
    }
    const [previous, mode] = [this.#mode, getServingMode(state, at)];
    const fields = { node, replica: assignment.peer.nodeAddress };
    const syncBefore = before.assignment.sync.state;
    if (mode !== 'replica' && assignment.sync.state === 'in-sync' && syncBefore !== 'in-sync') {
      logger.info(fields, 'replica is in sync');
    }
    if (mode !== 'replica' && assignment.sync.state === 'lagging' && syncBefore !== 'lagging') {
      logger.warn(fields, 'replica is lagging; serving under a lease from the broker');
    }
    if (mode === previous) return;
    this.#mode = mode;
    if (mode === 'solo') {
      // Every new shard starts like this.
      const level = syncBefore === 'untracked' ? 'info' : 'warn';
      logger[level](fields, 'replica is out of sync; serving solo until it has caught up');
    } else if (mode === 'waiting' && previous === 'lease') {
      logger.warn(fields, 'lease expired; clients wait for the replica or the broker');
    } else if (mode === 'lease' && this.#isExpired) logger.info(fields, 'lease restored');
    this.#isExpired = mode === 'waiting' && previous === 'lease';
  }
}
