import type { ReplEntry } from '@undermoon/cluster-meta';
import type { Logger, LogOptions } from '@undermoon/runtime';
import { LastingWarning, OUTAGE_GRACE_MS } from '../../stats/lasting-warning.ts';
import type { ObservedRole, ReplicationHealth, RoleChange } from './replication.ts';

/** How long a server may take to get into a new role, apart from its full sync. */
const ROLE_GRACE_MS = 30_000;
/** The states that no change of role explains. `MasterGuard` warns of lost data at once, and knows when it is certain. */
const GRACE_MS: Partial<Record<ReplicationHealth, number>> = {
  unreachable: OUTAGE_GRACE_MS,
  'data-loss': OUTAGE_GRACE_MS,
  'unsafe-replication': 0,
};

/** Logs the health of one server, and why its role cannot be set, once per change rather than on every check. */
export class RoleLog {
  /** The health that was last logged, or `null` before the first observation. */
  lastHealth: ReplicationHealth | null = null;
  readonly #logger: Logger;
  readonly #unhealthy: LastingWarning;
  readonly #failure: LastingWarning;

  constructor(options: LogOptions) {
    this.#logger = options.logger;
    this.#unhealthy = new LastingWarning(options);
    this.#failure = new LastingWarning(options);
  }

  /** @param isSyncing A full sync is queued or running. It may take any time, and `SyncBackoff` warns if it fails. */
  onHealth(
    { nodeAddress: node, role }: ReplEntry,
    status: { health: ReplicationHealth; observed: ObservedRole; reason: string | undefined },
    isSyncing: boolean,
  ): void {
    const { health } = status;
    const fields = { node, role, ...status };
    if (health !== 'ok') {
      if (isSyncing) this.#unhealthy.postpone();
      const message = 'Redis server is not healthy in its assigned role';
      this.#unhealthy.report(health, GRACE_MS[health] ?? ROLE_GRACE_MS, fields, message);
    } else if (this.lastHealth !== 'ok') {
      this.#unhealthy.end();
      this.#logger.info(fields, 'Redis server is in its assigned role');
    }
    this.lastHealth = health;
  }

  onFailure({ nodeAddress: node, role }: ReplEntry, reason: string): void {
    const message = 'cannot set the role of a Redis server';
    this.#failure.report(reason, OUTAGE_GRACE_MS, { node, role, reason }, message);
  }

  onChange({ nodeAddress: node }: ReplEntry, from: ObservedRole, action: RoleChange): void {
    this.#logger.info({ node, from, action }, 'changed the role of a Redis server');
    this.onSuccess();
  }

  onSuccess(): void {
    this.#failure.end();
  }
}
