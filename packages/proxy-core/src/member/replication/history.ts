// The facts by which the data of two servers is compared after a restart. A history is a replication ID with an offset.
// The commit marker is a key that dates the data in an AOF, which records neither (see commit-marker.ts).
import { parseHistory as parseFields, type ReplicationHistory } from '@undermoon/cluster-meta';
import type { StoredMarker } from '../../protocol/commit-marker.ts';
import { findInfoField } from '../../protocol/info-field.ts';

/** A sample of a server's data set. */
export interface ServerContents {
  /**
   * The keys in all client databases. `null` if any part of the sample is unknown, for example while the server is
   * loading.
   */
  readonly keyCount: number | null;
  /** True while the server is loading its data set from disk. */
  readonly isLoading: boolean;
  /** Its replication IDs and offsets, or `null` if it reports none. */
  readonly history: ReplicationHistory | null;
  readonly hasAof: boolean;
  /** True if the commit marker was read, even if there is none. */
  readonly supportsMarker: boolean;
  /** Set if the server has too few databases to store the marker. */
  readonly lacksDatabase?: boolean;
  /** The commit marker, a key that dates the last writes and survives in an AOF. `null` if absent or not read. */
  readonly marker: StoredMarker | null;
}

export const UNKNOWN_CONTENTS: ServerContents = {
  keyCount: null,
  isLoading: false,
  history: null,
  hasAof: false,
  supportsMarker: false,
  marker: null,
};

const ID = /^[0-9a-f]{40}$/;

/** Parses the text of INFO. Returns `null` if it has no replication ID and offset that `UMCTL INFOREPL` can carry. */
export function parseHistory(info: string): ReplicationHistory | null {
  const history = parseFields({ get: (name) => findInfoField(info, name) });
  if (history === null || !ID.test(history.id)) return null;
  return history.older === null || ID.test(history.older.id)
    ? history
    : { ...history, older: null };
}

/**
 * Checks whether a server is ahead of the position at which a restarted master began. Returns `null` if that
 * is unknown, for example because the master had no history on disk.
 */
export function isAheadOf(server: ReplicationHistory, started: ReplicationHistory): boolean | null {
  // A master that starts from a snapshot continues under a new replication ID.
  const begun = started.older ?? started;
  const isCommon =
    begun.id === server.id ||
    (begun.id === server.older?.id && begun.offset <= server.older.offset);
  if (isCommon) return server.offset > begun.offset;
  // Offsets continue across promotions, resyncs and snapshots, so a lower one cannot be from a later history.
  return started.older !== null && server.offset <= begun.offset ? false : null;
}
