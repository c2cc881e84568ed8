// Decides whether a client's next command may join those that it has in flight. Two things make it wait for their
// replies:
//
// - Its window is full. See `session/pipeline-window.ts`.
// - It is a write, and the others are on the connections for reads. With `replicated_strict`, writes can wait for a
//   replica for a long time, so reads have connections of their own. A read that follows a write in flight stays behind
//   it.
//
// Invariant: `session.usesReadQueue` changes only while nothing is in flight, so a client's commands run in order.
import { COMMAND_ID } from '@undermoon/commands';
import { needsAck } from '../backend/unacked-replies.ts';
import { parkForReplies } from '../forwarding/command-order.ts';
import type { Client } from '../request/context.ts';
import type { Session } from '../session/session.ts';

/**
 * Chooses the queue for a command, or returns `false` if it has to wait.
 * @param inFlight The number of the client's commands that have been admitted and have no reply yet.
 * @param separatesReads True if reads have backend connections of their own.
 */
export function admitCommand(
  session: Session,
  id: number,
  inFlight: number,
  separatesReads: boolean,
): boolean {
  // A read is whatever needs no replica's acknowledgement. EXEC may run queued writes.
  const isRead = separatesReads && id !== COMMAND_ID.EXEC && !needsAck(id);
  if (inFlight > 0)
    return session.window.hasRoom(id, inFlight) && (isRead || !session.usesReadQueue);
  session.usesReadQueue = isRead;
  return true;
}

// Cold path: once per wait.
/** Parks a client whose command was not admitted. Returns `false` if it has no pending replies to wait for. */
export function parkForAdmission(client: Client, id: number): boolean {
  const { session, pendingReplies, context } = client;
  if (!session.window.hasRoom(id, pendingReplies))
    session.window.markFull(id, pendingReplies, context.clock.monotonicMs());
  return parkForReplies(client);
}
