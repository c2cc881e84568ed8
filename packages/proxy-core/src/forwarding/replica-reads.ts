// Reads from replicas, for the reader port and for `upstreamReadFrom`.
//
// Invariant: while a client has a read in flight on a replica, it has only reads in flight. So in a pipeline, a read
// neither misses an earlier write nor sees a later one, and it can always be repeated on the master.
//
// Two bits of `session.slowPath` track this. `READ_POLICY` means that the client may read from replicas at all, and
// `ONLY_READS` that its current command may go to one.
import { COMMAND_FLAG, COMMAND_ID, hasFlag, isFannedOut, isScript } from '@undermoon/commands';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Client } from '../request/context.ts';
import { usesLocalReads } from '../request/routes.ts';
import { SLOW_PATH } from '../session/session.ts';
import { parkForReplies } from './command-order.ts';

/** Cursors and access times are valid on one server only. Commands on a whole database use masters too. */
const MASTER_READS: ReadonlySet<number> = new Set([
  COMMAND_ID.HSCAN,
  COMMAND_ID.SSCAN,
  COMMAND_ID.ZSCAN,
  COMMAND_ID.TOUCH,
  COMMAND_ID.OBJECT_FREQ,
  COMMAND_ID.OBJECT_IDLETIME,
]);

/**
 * Decides whether a command may use a replica. Parks the client and returns `true` if it must wait for earlier reads.
 */
export function parkForReplicaReads(client: Client, id: number): boolean {
  const { session } = client;
  if ((session.slowPath & SLOW_PATH.READ_POLICY) === 0) return false;
  if (isReplicaRead(client, id)) {
    // A command in flight could be a write, except on the reader port. A read behind it stays on the master.
    if (client.pendingReplies === 0 || session.isReader) session.slowPath |= SLOW_PATH.ONLY_READS;
    return false;
  }
  if ((session.slowPath & SLOW_PATH.ONLY_READS) !== 0 && parkForReplies(client)) return true;
  session.slowPath &= ~SLOW_PATH.ONLY_READS;
  return false;
}

/**
 * Returns the replica that runs the current command in place of `master`, or `null`.
 * @param slot The command's slot. Without it, only the replicas of an upstream are found.
 */
export function findReadReplica(
  client: Client,
  master: BackendGroup,
  slot = -1,
): BackendGroup | null {
  const { slowPath, id } = client.session;
  // With local reads, a replica is used only where it is provably current.
  if ((slowPath & SLOW_PATH.ONLY_READS) === 0 || usesLocalReads(client.context)) return null;
  // `readerGroups` lists, by slot, the proxies that serve it from a replica.
  const { readerGroups, compression } = client.context;
  // A command for a local master has been prepared for compressed values, which another proxy does not return.
  const mayUseProxy = slot >= 0 && (compression === null || master.isProxy);
  const replicas = (mayUseProxy ? readerGroups[slot] : null) ?? master.replicas;
  if (replicas.length === 0) return null;
  // A client stays with one replica, because another may be further behind.
  const replica = replicas[id % replicas.length] ?? master;
  const { isFailing, state } = client.getBackend(replica, slot);
  // Use the master while the connection to the replica has failed and is not established again.
  return isFailing && state !== 'ready' ? null : replica;
}

/** Checks for a simple read that depends on no state of the master's connection, such as MULTI, WATCH or tracking. */
function isReplicaRead({ session, watching, tracking }: Client, id: number): boolean {
  if (id < 0 || session.transaction !== null || watching !== null || tracking !== null)
    return false;
  if (isScript(id) || isFannedOut(id) || hasFlag(id, COMMAND_FLAG.BLOCKING)) return false;
  return hasFlag(id, COMMAND_FLAG.READONLY) && !MASTER_READS.has(id);
}
