// A transfer is one attempt to copy the keys of migrating slots, and its ticket is the ID that the destination has
// issued for it. A server's record is a key on that server with the state of its migrations.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { SharedSource, SlotSweep } from '@undermoon/migration';
import type { Logger } from '@undermoon/runtime';
import type { KeyPlacement, SlotRanges } from '@undermoon/slots';
import type { MemberDeadlines } from '../../control/member-deadlines.ts';
import type { TaskEnd } from './task-end.ts';
import type { RecordStore, ServerAccess } from './record-store.ts';

/** A request to delete the keys in some slots. It is abandoned once `isNeeded` returns false. */
export interface Sweep {
  readonly ranges: SlotRanges;
  readonly isNeeded: () => boolean;
  /**
   * The ticket of the transfer that this sweep prepares, or `null` if there is none. In that case any later
   * transfer ends the sweep.
   */
  readonly ticket: string | null;
}

/** The services shared by all migrations of a proxy. */
export interface MigrationContext extends ServerAccess {
  readonly logger: Logger;
  readonly deadlines: MemberDeadlines;
  /** Lists the replicas that the metadata assigns to a local master. */
  listReplicas(server: NodeAddress): readonly NodeAddress[];
  /** Lists those of them that the broker may consider in sync. It is empty for a solo or unmanaged master. */
  listNeededReplicas(server: NodeAddress): readonly NodeAddress[];
  /** Checks whether this master has a permit to serve. Without one, another server may have taken its place. */
  isServing(server: NodeAddress): boolean;
  /**
   * Returns the run ID of the server process whose data is trusted, `null` if none is, or `undefined` if any is.
   * See `ServerRuns`.
   */
  getRunId(server: NodeAddress): string | null | undefined;
  /** Returns the cluster's rules for the slot of a key, which do not change during a migration. */
  getPlacement(): KeyPlacement;
  /** Returns the reader and writer of a server's record. */
  getStore(server: NodeAddress): RecordStore;
  /** Returns the state that all transfers from one server share. */
  getSharedSource(source: NodeAddress): SharedSource;
  /**
   * Waits until no event loop uses an older routing table and the server has replied to all commands sent before.
   * With `null`, waits only for the table. Resolves to false if that could not be confirmed.
   */
  settle(server: NodeAddress | null): Promise<boolean>;
  /** Resolves with `true` once the server's AOF, if it has one, has all earlier writes on disk. */
  syncDisk(server: NodeAddress): Promise<boolean>;
  /** Publishes the routing table again, after a change in which slots are served or blocked, or have leftover keys. */
  onRoutes(): void;
  /** Called when the broker can commit a migration to this proxy. */
  onFinished(): void;
  /**
   * Kills the server's connections from earlier transfers and sweeps, so that none of their commands can execute
   * late.
   * @returns False if that could not be confirmed.
   */
  endTransfers(server: NodeAddress): Promise<boolean>;
  /** Deletes keys. Some may remain if it fails, or if it is no longer needed when it ends. */
  sweep(server: NodeAddress, sweep: Sweep): SlotSweep;
  /** Called when a migration was aborted that may just have written to this server's record. */
  onAborted(server: NodeAddress): void;
  /** Shows why a migration is stalled in its status, and logs the reason unless it is unchanged. */
  reportStall(end: TaskEnd, reason: string): void;
  /** Called when a migration makes progress. */
  clearStall(end: TaskEnd): void;
}
