import type { ReplEntry } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import type { ObservedRole, ReplicationHealth, RoleChange } from './replication.ts';

/** Logs the health of one server, and why its role cannot be set, once per change rather than on every check. */
export class RoleLog {
  /** The health that was last logged, or `null` before the first observation. */
  lastHealth: ReplicationHealth | null = null;
  readonly #logger: Logger;
  /** The failure that was last logged. Empty after a success. */
  #lastFailure = '';

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  onHealth(
    { nodeAddress: node, role }: ReplEntry,
    status: { health: ReplicationHealth; observed: ObservedRole; reason: string | undefined },
  ): void {
    if (status.health === this.lastHealth) return;
    this.lastHealth = status.health;
    const fields = { node, role, ...status };
    if (status.health === 'ok') this.#logger.info(fields, 'Redis server is in its assigned role');
    else this.#logger.warn(fields, 'Redis server is not healthy in its assigned role');
  }

  onFailure({ nodeAddress: node, role }: ReplEntry, reason: string): void {
    if (reason === this.#lastFailure) return;
    this.#lastFailure = reason;
    this.#logger.warn({ node, role, reason }, 'cannot set the role of a Redis server');
  }

  onChange({ nodeAddress: node }: ReplEntry, from: ObservedRole, action: RoleChange): void {
    this.#logger.info({ node, from, action }, 'changed the role of a Redis server');
    this.onSuccess();
  }

  onSuccess(): void {
    this.#lastFailure = '';
  }
}
