// Decides whether a client's next command may join those that it has in flight. Two things make it wait for their
// replies:
//
// - Its window is full. See `session/pipeline-window.ts`.
// - It belongs on the other queue. In the replicated modes, the replies on a connection wait for the replicas behind any
//   write, so reads have connections of their own. A read that follows a write in flight stays behind it.
//
// Invariant: `session.usesReadQueue` changes only while nothing is in flight, so a client's commands run in order.
import { argumentIs, COMMAND_FLAG, COMMAND_ID, hasFlag, isScript } from '@undermoon/commands';
import { containsWrite, needsAck } from '../backend/command-keys.ts';
import { parkForReplies } from '../forwarding/command-order.ts';
import type { Client } from '../request/context.ts';
import { type Session, SLOW_PATH } from '../session/session.ts';
import { isPeerProxy } from '../forwarding/escaped-errors.ts';
import { COMMON_KINDS, findWriteKind, UNCOMMON } from '../forwarding/write-kinds.ts';
import { WRITE_KIND } from '../session/write-order.ts';

/** The value of `readsSinceWrite` for reads that precede their pipeline's write. No window is that large. */
const WRITE_AHEAD = -(2 ** 30);
const { NONE, ORDERED } = WRITE_KIND;
const { SET } = COMMAND_ID;

/**
 * Chooses the queue for the command that was scanned last, or returns `false` if it has to wait.
 * @param inFlight The number of the client's commands that have been admitted and have no reply yet.
 * @param end The offset after the command. Further input follows up to `length`.
 * @param isByHead True if the scanner has only the arguments after the command's name.
 */
export function admitCommand(
  client: Client,
  id: number,
  inFlight: number,
  bytes: Buffer,
  end: number,
  length: number,
  isByHead: boolean,
): boolean {
  const { session, context } = client;
  if (inFlight > 0 && !hasRoom(session, id, inFlight)) return false;
  if (context.localReads !== null && !session.localReads.admit(id, inFlight === 0)) return false;
  let kind = id < 0 ? UNCOMMON : COMMON_KINDS[id]!;
  let isRead = kind === NONE;
  const keyIndex = isByHead ? 0 : 1;
  const { loop } = context;
  if (kind === UNCOMMON || (id === SET && loop.scanner.argc > keyIndex + 2)) {
    isRead = isReadCommand(client, id, bytes);
    kind = findWriteKind(id, isRead, bytes, loop.scanner, keyIndex);
  }
  if (inFlight > 0 && !admitToQueue(session, id, inFlight, isRead)) return false;
  // A queued command counts at its EXEC, and another proxy has ordered the writes of each of its clients itself.
  if (
    kind !== NONE &&
    ((session.transaction !== null && id !== COMMAND_ID.EXEC) || isPeerProxy(client))
  )
    kind = NONE;
  else if (kind === ORDERED && context.isStandalone && isReadingScript(client, id, bytes))
    kind = NONE;
  const { writeOrder } = session;
  if ((kind | writeOrder.kind) !== NONE || inFlight === 0) writeOrder.admit(kind, inFlight === 0);
  if (inFlight === 0) {
    const { table } = context;
    // A pipeline that is going to write starts with the writes, which saves it a round trip. With `replicated_strict`,
    // its first reads would then wait through an outage of the replicas.
    const looksAhead =
      isRead && end < length && session.mixesPipelines && table.config.durability === 'replicated';
    if (looksAhead) session.mixesPipelines = containsWrite(bytes, end, length, loop.sentDiscovered);
    const isBeforeWrite = looksAhead && session.mixesPipelines;
    session.usesReadQueue = isRead && !isBeforeWrite;
    session.readsSinceWrite = isBeforeWrite ? WRITE_AHEAD : 0;
  }
  return true;
}

function isReadCommand({ session, context: { loop } }: Client, id: number, bytes: Buffer): boolean {
  if (id === COMMAND_ID.EXEC) return session.transaction?.isWriting !== true;
  // Another proxy's questions share a connection with its clients' reads, which must not follow them to the writes.
  if (id === COMMAND_ID.UMCTL) return !argumentIs('TRANSACTION', bytes, loop.scanner, 1);
  return !needsAck(id, bytes, loop.scanner, loop.sentDiscovered);
}

/**
 * Checks whether a command calls a script that is known not to write. It then needs no place in the order of writes, which
 * would take the commit protocol for a pipeline across shards. It stays on the queue of the writes, because the proxy of
 * its shard may not know the script.
 */
function isReadingScript({ context, session }: Client, id: number, bytes: Buffer): boolean {
  if (id < 0 || !isScript(id)) return false;
  // Behind operations it joins their batch, since as a read it would have to wait for them.
  if ((session.slowPath & SLOW_PATH.OPERATIONS) !== 0) return false;
  return context.scripts.findCalled(id, bytes, context.loop.scanner)?.facts.onlyReadsKeys === true;
}

/** Checks whether a command may join the queue of those in flight. */
function admitToQueue(session: Session, id: number, inFlight: number, isRead: boolean): boolean {
  if (session.usesReadQueue) {
    session.mixesPipelines ||= !isRead;
    return isRead;
  }
  // A client that always has commands in flight returns to the reads once its writes have been answered.
  if (isRead && session.readsSinceWrite >= inFlight) return false;
  if (!isRead) session.readsSinceWrite = 0;
  // Queued commands and those that the proxy answers itself are not in flight.
  else if (session.transaction === null && id >= 0 && hasFlag(id, COMMAND_FLAG.READONLY))
    session.readsSinceWrite++;
  return true;
}

/** Like `admitCommand`, if reads have no connections of their own. Some may still be in flight on such connections. */
export function admitToOneQueue(session: Session, id: number, inFlight: number): boolean {
  if (session.writeOrder.kind !== NONE) session.writeOrder.admit(NONE, true);
  if (inFlight > 0) return hasRoom(session, id, inFlight) && !session.usesReadQueue;
  session.usesReadQueue = false;
  return true;
}

/** Checks the window. Transactions count as slow, but one of quick commands may instead count as that many of them. */
function hasRoom(
  { window, transaction, operations }: Session,
  id: number,
  inFlight: number,
): boolean {
  if (window.hasRoom(id, inFlight)) return true;
  // A quick write behind an operation joins its batch, so it does not have to grow a window of its own.
  if (operations?.isGated === true && id >= 0 && hasFlag(id, COMMAND_FLAG.FAST))
    return window.hasRoom(COMMAND_ID.SET, inFlight);
  const isQuick = id === COMMAND_ID.EXEC && transaction?.mayBeSlow === false;
  return isQuick && window.hasRoom(COMMAND_ID.MULTI, inFlight * transaction.count);
}

// Cold path: once per wait.
/** Parks a client whose command was not admitted. Returns `false` if it has no pending replies to wait for. */
export function parkForAdmission(client: Client, id: number): boolean {
  if (hasRoom(client.session, id, client.pendingReplies)) return parkForReplies(client);
  client.parkForWindow(id);
  return true;
}
