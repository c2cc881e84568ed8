import type { RoutingTable } from '../routing/routing-table.ts';
import type { TrackingOptions } from '../session/tracking-options.ts';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Reservation, ReservationHolder } from '../backend/dedicated-pool.ts';
import { hasLostSlots } from '../routing/held-slots.ts';

/**
 * The additional state of a client that tracks keys. It has connections of its own, so that each server knows what it
 * has read.
 */
export interface ClientTracking {
  readonly options: TrackingOptions;
  /** Whether CLIENT CACHING was sent for the present command or the next one. */
  isCaching: boolean;
  /** Whether the client that should have got the invalidations was gone. */
  readonly isRedirectBroken: boolean;
  /**
   * The connection for commands to a server. If CLIENT CACHING was sent for the present command, the server is told
   * first.
   */
  connectionOf(group: BackendGroup): BackendConnection;
  /** Tells the server about CLIENT CACHING before the present command is sent over this connection. */
  announceCaching(connection: BackendConnection): void;
  /** Lends the connection to a command that cannot share one, until `takeBack`. Null: there is none. */
  lend(group: BackendGroup, holder: ReservationHolder): Reservation | null;
  /** `isBroken`: the connection is closed, which also ends what the server does for it. */
  takeBack(holder: ReservationHolder, isBroken: boolean): void;
  /** Changes the protocol. No reply may be owed. */
  speak(protocol: 2 | 3): void;
  /** Keeps invalidations back, because the reply that they follow is still being put together. */
  hold(): void;
  /** The reply was sent, so invalidations may follow. */
  release(): void;
  /** The routing table has changed. `isLosing`: whether slots of the first table are served elsewhere by the second. */
  onTableChange(isLosing: (from: RoutingTable, to: RoutingTable) => boolean): void;
  onTick(): void;
  /** Closes the connections. No reply may be owed, unless the client is gone. */
  end(): void;
}

/** The clients of one event loop that track keys. */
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
    // All clients of a port have the same tables, so this is computed only once for them.
    const known = new Map<RoutingTable, boolean>();
    const isLosing = (from: RoutingTable, to: RoutingTable): boolean => {
      const answer = known.get(from) ?? hasLostSlots(from, to);
      known.set(from, answer);
      return answer;
    };
    for (const tracking of this.#all) tracking.onTableChange(isLosing);
  }

  tick(): void {
    for (const tracking of this.#all) tracking.onTick();
  }
}
