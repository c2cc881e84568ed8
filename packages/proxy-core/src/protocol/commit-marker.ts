// An AOF does not record its replication offset, so a master that has loaded one cannot be compared with its replica.
// The proxy therefore follows writes with a commit marker, like the commit record of a write-ahead log. The marker is
// ordinary data, so every AOF and every replica has the marker that belongs to its last complete round of writes.
//
// It is a stream with one entry, because Redis gives each entry a higher ID than the last, whichever thread or proxy
// process adds it. The IDs start at the server's time, so they also keep increasing after the key has been evicted.

import {
  COMMIT_KEY,
  type CommitMarker,
  type NodeAddress,
  parseNodeAddress,
} from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';

/** Checks for the marker without counting as a keyspace miss. */
export const PROBE_MARKER: readonly string[] = ['MEMORY', 'USAGE', COMMIT_KEY];

/** A marker as a server stores it. */
export interface StoredMarker extends CommitMarker {
  /** True if it was written with `async`, so it follows every write that was acknowledged in a replicated mode. */
  readonly isAsync?: boolean;
}

/** Reads the marker. `BOOKKEEPING_DATABASE`, the server database for the proxies' own keys, must be selected. */
export const READ_MARKER: readonly string[] = ['XREVRANGE', COMMIT_KEY, '+', '-', 'COUNT', '1'];

/**
 * Builds the command that advances the marker. `BOOKKEEPING_DATABASE` must be selected. `version` is that of the
 * shard's record in the metadata.
 */
export function buildMarkerCommand(
  master: NodeAddress,
  version: number,
  isAsync = false,
): readonly string[] {
  return [
    'XADD',
    COMMIT_KEY,
    'MAXLEN',
    '1',
    '*',
    master,
    `${version}`,
    ...(isAsync ? ['async', '1'] : []),
  ];
}

/** Parses the reply to `READ_MARKER`. Returns `null` if there is no valid marker. */
export function parseMarker(reply: RespValue | undefined): StoredMarker | null {
  const [id, fields] = getReplyItems(getReplyItems(reply)[0]);
  const [address, version, flag] = getReplyItems(fields).map(getReplyText);
  const master = parseNodeAddress(address);
  const numbers = /^(\d{1,15})-(\d{1,15}) (\d{1,15})$/.exec(`${id && getReplyText(id)} ${version}`);
  if (master === null || numbers === null) return null;
  const [, timeMs = 0, sequence = 0, shardVersion = 0] = numbers.map(Number);
  return { master, version: shardVersion, timeMs, sequence, isAsync: flag === 'async' };
}
