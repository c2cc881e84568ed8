import { iterateSnapshot } from '@undermoon/runtime';
import type { RoutingTable } from '../routing/routing-table.ts';
import type { TrackingOptions } from '../session/tracking-options.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { DedicatedConnection, DedicatedConnectionHolder } from '../backend/dedicated-pool.ts';
import { hasLostSlots } from '../routing/blocked-slots.ts';

/**
 * The state of a client with CLIENT TRACKING enabled. It uses dedicated connections, so that each server can track
 * the keys that it reads.
 */
export interface ClientTracking {
  readonly options: TrackingOptions;
  /** True if CLIENT CACHING applies to the current or next command. */
  isCaching: boolean;
  /** True if the REDIRECT target for invalidations has disconnected. */
  readonly isRedirectBroken: boolean;
  /** Returns the connection to a server, after sending CLIENT CACHING on it if that applies to the current command. */
  getConnection(group: BackendGroup): BackendConnection;
  /** Sends CLIENT CACHING on this connection ahead of the current command, if it applies. */
  announceCaching(connection: BackendConnection): void;
  /**
   * Calls `send`, whose reads on that server are tracked even with OPTIN or OPTOUT. CLIENT CACHING cannot follow a
   * redirect: it and ASKING each apply only to the next command, and the client may have moved on. An extra
   * invalidation is harmless, unlike a missing one.
   */
  trackAll<T>(group: BackendGroup, send: () => T): T;
  /**
   * Lends the connection to a command that needs a dedicated one, until `takeBack`. Returns `null` if none is
   * available.
   */
  lend(group: BackendGroup, holder: DedicatedConnectionHolder): DedicatedConnection | null;
  /** Ends the loan. With `isBroken`, closes the connection, which also cancels its blocking command or WATCH. */
  takeBack(holder: DedicatedConnectionHolder, isBroken: boolean): void;
  /** Switches the RESP version. No replies may be pending. */
  setProtocol(protocol: 2 | 3): void;
  /** Delays invalidations while the reply that they must follow is still being assembled. */
  hold(): void;
  /** Resumes invalidations after that reply has been sent. */
  release(): void;
  /**
   * Called when the routing table changes. `isLosing` checks whether any slot of `from` is served elsewhere in
   * `to`.
   */
  onTableChange(isLosing: (from: RoutingTable, to: RoutingTable) => boolean): void;
  /**
   * Called when invalidations may have been missed. Invalidates all keys, after the pending replies of `source` if that
   * is set.
   */
  onGap(source: BackendConnection | null): void;
  /** Called periodically to reopen lost connections. */
  onTick(): void;
  /** Closes the connections. No replies may be pending unless the client has disconnected. */
  end(): void;
}

/** The clients of one event loop that have CLIENT TRACKING enabled. */
export class TrackingClients {
  readonly #all = new Set<ClientTracking>();

  get count(): number {
    return this.#all.size;
  }

  add(tracking: ClientTracking): void {
    this.#all.add(tracking);
  }

  delete(tracking: ClientTracking): void {
    this.#all.delete(tracking);
  }

  onTableChange(): void {
    // All clients of a port share their tables, so the result is cached.
    const cache = new Map<RoutingTable, boolean>();
    const isLosing = (from: RoutingTable, to: RoutingTable): boolean => {
      const result = cache.get(from) ?? hasLostSlots(from, to);
      cache.set(from, result);
      return result;
    };
    for (const tracking of iterateSnapshot(this.#all)) tracking.onTableChange(isLosing);
  }

  tick(): void {
    for (const tracking of iterateSnapshot(this.#all)) tracking.onTick();
  }
}
