import { AdminError } from '@undermoon/admin';
import type { NodeProbe } from '@undermoon/admin/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';

import { querySource, createProbe, type SourceReply, type SourceServer } from './source-server.ts';

/** Maximum time that client writes are paused while the last writes are transferred. */
const PAUSE_MS = 10_000;
/**
 * Redis rejects writes if it has fewer than `min-replicas-to-write` replicas. `min-replicas-max-lag 0` disables
 * that check.
 */
const REJECT_WRITES_SETTINGS: readonly {
  name: string;
  value: string;
  isNeededAt: (now: string) => boolean;
}[] = [
  { name: 'min-replicas-to-write', value: '1000', isNeededAt: () => true },
  { name: 'min-replicas-max-lag', value: '10', isNeededAt: (now) => now === '0' },
];

/** Blocks client writes on one source server during a cut-over: first pauses them, then rejects them. */
export class SourceWrites {
  readonly #name: NodeAddress;
  readonly #probe: NodeProbe;
  /** Original values of the settings that were, or may have been, changed. */
  readonly #originalValues = new Map<string, string>();
  /** The client ID of the connection on which a CONFIG SET got no reply. */
  #pendingClientId: string | null = null;

  constructor(server: SourceServer) {
    this.#name = server.address;
    this.#probe = createProbe(server);
  }

  /**
   * Pauses writes. Redis before 6.2 cannot pause only writes, so they are rejected immediately instead.
   * @throws AdminError See `reject`.
   */
  async pause(): Promise<void> {
    try {
      await this.#query('CLIENT', 'PAUSE', `${PAUSE_MS}`, 'WRITE');
    } catch (error) {
      if (!isRejection(error)) throw error;
      await this.reject();
    }
  }

  /**
   * Makes the server reject writes.
   * @throws AdminError IMPORT if it denies the change, or SOURCE_SLOW if it does not reply
   */
  async reject(): Promise<void> {
    for (const { name, value, isNeededAt } of REJECT_WRITES_SETTINGS) {
      const reply = await this.#query('CONFIG', 'GET', name);
      const setting = reply.type === 'array' ? reply.items[1] : undefined;
      if (setting === undefined) {
        throw new AdminError(
          'IMPORT',
          `the source ${this.#name} does not support ${name}, which a cut-over requires`,
        );
      }
      const now = getReplyText(setting) ?? '';
      if (!isNeededAt(now) || this.#originalValues.has(name)) continue;
      this.#originalValues.set(name, now);
      try {
        await this.#set(name, value);
      } catch (error) {
        if (isRejection(error)) this.#originalValues.delete(name);
        throw error;
      }
    }
  }

  /**
   * Tries once to restore the original settings.
   * @returns Instructions for restoring them manually, or `null` on success.
   */
  async allow(): Promise<string | null> {
    for (const [name, value] of this.#originalValues) {
      const isRestored = await this.#set(name, value).then(
        () => true,
        () => false,
      );
      if (isRestored) this.#originalValues.delete(name);
    }
    if (this.#originalValues.size === 0) return null;
    const commands = [...this.#originalValues].map(
      ([name, value]) => `"CONFIG SET ${name} ${value}"`,
    );
    return `the source ${this.#name} may reject all writes until you run ${commands.join(' and ')}`;
  }

  /** Unpauses clients, whose pending writes are then executed or rejected, and disconnects. */
  async close(): Promise<void> {
    await this.#probe.queryText('CLIENT', 'UNPAUSE');
    this.#probe.close();
  }

  async #set(name: string, value: string): Promise<void> {
    // An earlier CONFIG SET may still be in flight and would overwrite this one.
    if (this.#pendingClientId !== null)
      await this.#query('CLIENT', 'KILL', 'ID', this.#pendingClientId);
    this.#pendingClientId = getReplyText(await this.#query('CLIENT', 'ID'));
    await this.#query('CONFIG', 'SET', name, value);
    this.#pendingClientId = null;
  }

  #query(...args: readonly string[]): Promise<SourceReply> {
    return querySource(this.#name, this.#probe, ...args);
  }
}

/** Checks whether `querySource` failed with a permanent error reply, so that the command was not executed. */
function isRejection(error: unknown): boolean {
  return error instanceof AdminError && error.code === 'IMPORT';
}
