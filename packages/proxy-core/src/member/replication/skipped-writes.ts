// A replica skips a write that it cannot execute, and still confirms its offset. Only a full sync repairs that.
import { getAddressHost, getAddressPort } from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Logger } from '@undermoon/runtime';
import { findInfoField } from '../../protocol/info-field.ts';
import { getHealth, getMaster, type NodeAssignment, type ObservedRole } from './replication.ts';

/** Notices that a replica has rejected a command from its master, and has it sync again. */
export class SkippedWrites {
  readonly #client: RedisControlClient;
  readonly #logger: Logger;
  /** The count in the last sample of this connection. The first one may include errors from before a full sync. */
  #count = Infinity;

  constructor(client: RedisControlClient, logger: Logger) {
    this.#client = client;
    this.#logger = logger;
  }

  /** Called for a new connection, which may lead to another process. */
  forget(): void {
    this.#count = Infinity;
  }

  /**
   * Takes the text of INFO, and resolves to `true` if it has started a full sync. Until that ends, the replica keeps its
   * data but has no link, so its master reports it as out of sync.
   */
  async repair(desired: NodeAssignment, observed: ObservedRole, info: string): Promise<boolean> {
    const { role, leaseMs, nodeAddress: node } = desired;
    const count = Number(findInfoField(info, 'unexpected_error_replies') || this.#count);
    const master =
      role === 'replica' && leaseMs !== null ? getMaster(desired)?.nodeAddress : undefined;
    const isDue = count > this.#count && master !== undefined;
    // Without a link, its master may be gone, and its position decides whether it is promoted.
    if (isDue && getHealth(desired, observed) !== 'ok') return false;
    this.#count = count;
    if (!isDue) return false;
    this.#logger.warn({ node }, 'replica rejected a write of its master; syncing it again');
    // This gives it a replication ID that the master does not know.
    await Promise.all([
      this.#client.request(['REPLICAOF', 'NO', 'ONE']),
      this.#client.request(['REPLICAOF', getAddressHost(master), `${getAddressPort(master)}`]),
    ]);
    return true;
  }
}
