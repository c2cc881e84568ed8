// Ends a blocking command such as BLPOP early, from another connection to the same server.

import type { DedicatedPool, DedicatedConnection } from './dedicated-pool.ts';
import { sendTextCommand, type TextCallback } from './reply-text.ts';

/** Checks whether a master has ended a blocking command to become a replica. It then closes the connection. */
export function isForcedUnblock(reply: string): boolean {
  return reply.startsWith('-UNBLOCKED force ');
}

/**
 * Sends CLIENT UNBLOCK for a dedicated connection once its client ID is known. `callback` receives the reply, or
 * the loss 'unreachable' if the command could not be sent.
 */
export function unblockClient(
  pool: DedicatedPool,
  dedicated: DedicatedConnection,
  reason: 'TIMEOUT' | 'ERROR',
  callback: TextCallback,
): void {
  // Another CLIENT UNBLOCK is already waiting for the ID. Reply with "not unblocked", so that this caller may try
  // again.
  if (dedicated.isIdAwaited) return callback(':0');
  dedicated.onceClientId((serverId) => {
    // The upstream's address now leads to another server, so only an open connection still reaches the old one.
    const hasMoved = dedicated.connection.options.canMove === true && pool.isReplaced(dedicated);
    // On the new server, the ID belongs to another client.
    const isOutOfReach = hasMoved && pool.control(dedicated.address).state !== 'ready';
    // An ID of 0 means that CLIENT ID has failed.
    if (serverId === 0 || dedicated.isLost || isOutOfReach) callback(null, 'unreachable');
    else {
      const args = ['CLIENT', 'UNBLOCK', String(serverId), reason];
      sendTextCommand(pool.control(dedicated.address), args, callback);
    }
  });
}

/** Asks whether the server has blocked the command of a dedicated connection. `callback` gets `false` if it does not say. */
export function checkBlocked(
  pool: DedicatedPool,
  dedicated: DedicatedConnection,
  callback: (isBlocked: boolean) => void,
): void {
  const { serverId, address } = dedicated;
  if (serverId === null) return callback(false);
  sendTextCommand(pool.control(address), ['CLIENT', 'LIST', 'ID', String(serverId)], (text) =>
    callback(/ flags=\w*b/.test(text ?? '')),
  );
}
