import type { NodeAddress } from '@undermoon/cluster-meta';
import type { SharedSource } from '@undermoon/migration';
import type { RespValue } from '@undermoon/resp';
import type { ControlCredentials } from '@undermoon/resp/node';
import type { Logger } from '@undermoon/runtime';
import type { SlotRanges } from '@undermoon/slots';
import type { TaskEnd } from './task-end.ts';
import type { RecordStore, ServerAccess } from './record-store.ts';

/** How long clients wait to learn who owns slots. After that they get errors until it is known. */
export const DOUBT_MS_MAX = 5000;

/** Describes which keys to delete: those of these slots, as long as `isWanted` returns true. */
export interface Sweep {
  readonly ranges: SlotRanges;
  readonly isWanted: () => boolean;
  /** For which share of the time the server may be busy with this, up to 1. */
  readonly busyShare: number;
  /** The ticket of the copy that this prepares; null: there is none, and any later copy ends it. */
  readonly ticket: string | null;
}

/** What all migrations of a proxy share. */
export interface MigrationContext extends ServerAccess {
  readonly logger: Logger;
  /** The login for other proxies that have to take slots. */
  readonly controlCredentials?: ControlCredentials | null;
  /** Whether this server should have a replica. */
  hasReplica(server: NodeAddress): boolean;
  /** The proxies beside the replicas of this server. */
  partnersOf(server: NodeAddress): readonly NodeAddress[];
  /** Turns the reply of a destination into the one that counts: see `OldDestination`. Null: there is none. */
  relay(
    end: TaskEnd,
    verb: 'claim' | 'prepare' | 'take',
    word: string,
    reply: RespValue | null,
  ): Promise<RespValue | null>;
  /** The process of this server whose data counts, see `ServerRuns`; undefined: any. */
  runOf(server: NodeAddress): string | null | undefined;
  storeOf(server: NodeAddress): RecordStore;
  sharedOf(source: NodeAddress): SharedSource;
  /**
   * Resolves when no event loop uses an earlier routing table any more, and this server has answered everything that
   * clients sent before. False: that is not sure.
   */
  settle(server: NodeAddress | null): Promise<boolean>;
  /** The slots that are served here have changed. */
  onRoutes(): void;
  /**
   * Closes the connections through which earlier copies write to a server, and through which others delete what is left
   * of slots. Even if the server answers late, nothing of them is executed any more. False: that is not sure.
   * `spared`: finds the tickets of copies that go on, besides those to this proxy; null: they are not known.
   */
  endCopies(
    server: NodeAddress,
    spared?: () => Promise<readonly string[] | null>,
  ): Promise<boolean>;
  /** Deletes keys. False: some may be left. */
  sweep(server: NodeAddress, sweep: Sweep): Promise<boolean>;
  /** A migration was given up that may just have written to the record of this server. */
  onGivenUp(server: NodeAddress): void;
  /** Logs why a migration does not go on, once for each reason. */
  complain(end: TaskEnd, reason: string): void;
}

export function pause({ clock }: ServerAccess, ms: number): Promise<void> {
  return new Promise((resolve) => {
    clock.after(ms, resolve);
  });
}
