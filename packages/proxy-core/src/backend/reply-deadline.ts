// Applies the reply timeouts of `BackendTimeouts` to one connection. A backend that `isAlwaysResponsive` is another
// proxy, which answers PING even while a command is slow. A Redis server does not.

import type { BackendConnection } from './backend-connection.ts';

/**
 * Fails a connection if its handshake or oldest request has timed out. Called on every tick.
 * @param extraMs Additional time for which the server may block the request.
 * @returns `true` if a reply is overdue and the server should be probed on another connection.
 */
export function checkDeadline(connection: BackendConnection, extraMs = 0): boolean {
  const { timeouts, kind, isDedicated } = connection.options;
  const idleMs = connection.measureIdleMs();
  if (idleMs < timeouts.overdueMs) return false;
  if (idleMs >= timeouts.getConnectionMs(kind) + extraMs) {
    // Reads are not resent to a Redis server, because one of them may be the slow command.
    connection.abort('timeout', kind.isAlwaysResponsive);
    return false;
  }
  // Stop writing to an overdue proxy. Commands that were never written can be rerouted after a failover, and holding
  // them costs little, because their replies could not overtake the overdue one.
  if (kind.isAlwaysResponsive && !isDedicated) connection.holdUntilReply();
  return true;
}

/** Like `checkDeadline`, for a backend that has lost its slots. */
export function checkSlotless(connection: BackendConnection): boolean {
  const { kind, gate, timeouts, isExternal } = connection.options;
  // Another proxy may be waiting for a switchover, and a master that was just demoted may still deliver the replies
  // that its replicas confirm. Both keep the normal deadline.
  if (kind.isAlwaysResponsive || gate?.isInDemotionGrace === true) return checkDeadline(connection);
  // An upstream server (`isExternal`) gets just `backend_timeout`, and a managed one at least the failure timeout.
  failIfSilent(connection, isExternal === true ? timeouts.replyMs : timeouts.slotlessMs);
  return false;
}

/**
 * Fails a connection if a reply has been awaited for `limitMs`.
 * @param canRepeatReads Allows resending the reads that may already have run.
 */
export function failIfSilent(
  connection: BackendConnection,
  limitMs: number,
  canRepeatReads = true,
): void {
  if (connection.measureIdleMs() >= limitMs) connection.abort('timeout', canRepeatReads);
}
