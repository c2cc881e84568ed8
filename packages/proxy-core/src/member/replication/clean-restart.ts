import type { SyncRequest } from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import { isRejected } from '../../sockets/is-rejected.ts';

/**
 * Finds out whether a restarted master has all data of the process in the shard's record. Only the supervisor that saw
 * that process exit can know, and says so by starting the server with the ACL user `undermoon-clean-<its run ID>`.
 * This decides whether the restart is reported as a possible data loss, and whether it waits for an out-of-sync
 * replica.
 */
export class CleanRestart {
  /** The last answer, with the run IDs of the recorded and the current process that it is about. `null` until then. */
  #checked: { recorded: string; current: string; isClean: boolean } | null = null;

  /** Asks the connected process, `current`, unless the answer is known. Never rejects. */
  async check(client: RedisControlClient, recorded: string | null, current: string): Promise<void> {
    if (recorded === null || recorded === current || this.#isChecked(recorded, current)) return;
    const reply = await client.request(['ACL', 'GETUSER', `undermoon-clean-${recorded}`]);
    if (!reply.ok && !isRejected(reply)) return;
    const isClean = reply.ok && reply.value.type === 'array' && reply.value.items.length > 0;
    this.#checked = { recorded, current, isClean };
  }

  /** Checks whether the process `current` is known to have all data of the process `recorded`. Both are run IDs. */
  isClean(recorded: string | null, current: string | null): boolean {
    return (
      recorded !== null && this.#isChecked(recorded, current) && this.#checked?.isClean === true
    );
  }

  /**
   * Adds the answer to a request. Returns `null` if the request has to wait for it. The request is a master's proposal
   * to the broker to change the shard's record. `recorded` is the master's run ID in that record, and `connected` that
   * of the process that the proxy last reached.
   */
  annotate(
    request: SyncRequest,
    recorded: string | null,
    connected: string | null,
  ): SyncRequest | null {
    // A master that has lost against its replica names no process.
    const current = request.masterRunId ?? connected;
    if (recorded === null || recorded === current) return request;
    if (!this.#isChecked(recorded, current)) return null;
    return this.#checked?.isClean === true ? { ...request, isCleanRestart: true } : request;
  }

  #isChecked(recorded: string, current: string | null): boolean {
    return this.#checked?.recorded === recorded && this.#checked.current === current;
  }
}
