// The errors for commands that a server did not serve, and what they prove. They are recognized by their text,
// because they also arrive from other proxies.
import type { Buffer } from 'node:buffer';
import { errorReply, isError } from './replies.ts';

const UNREACHABLE = 'CLUSTERDOWN Hash slot not served: cannot reach';
const SERVER_FULL = 'ERR maxclients reached on Redis server';
const NO_REPLICA = 'NOREPLICAS the write was not sent to';
const LOST = 'ERR connection to';
const TIMEOUT = 'ERR no reply from';
/** Starts the errors for a client that needs more dedicated connections than the pool has left. */
export const POOL_EXHAUSTED = 'ERR max number of dedicated server connections reached';
/** Starts the errors for a command whose connection could not get its database or user. */
export const NOT_BOUND = 'ERR the command was not sent';

const UNSENT = `${UNREACHABLE}|${SERVER_FULL}|${NO_REPLICA}`;
const NOT_SERVING = 'CLUSTERDOWN|TRYAGAIN|LOADING|MASTERDOWN|BUSY|NOREPLICAS|READONLY|MISCONF';

/** The start of an error reply, up to this length, is enough to recognize it. */
export const ERROR_PREFIX_BYTES = 64;

/** Matches the errors that mean that the server was unavailable, whether or not the command was executed. */
export const UNAVAILABLE_ERROR: RegExp = matchPrefixes(
  UNSENT,
  LOST,
  TIMEOUT,
  POOL_EXHAUSTED,
  NOT_SERVING,
);
const UNSENT_ERROR = matchPrefixes(UNSENT, NOT_BOUND);
const NOT_EXECUTED_ERROR = matchPrefixes(UNSENT, NOT_BOUND, 'EXECABORT|CLUSTERDOWN|MOVED');

/** Encodes the error for a command that was not sent because its server is unreachable. */
export function unreachableReply(address: string): Buffer {
  return errorReply(`${UNREACHABLE} ${address}`);
}

/** Encodes the error for a command that was not executed because its server accepts no more connections. */
export function serverFullReply(address: string): Buffer {
  return errorReply(
    `${SERVER_FULL} ${address}, which rejects new connections; raise its maxclients, or stop clients that block, watch keys or connect to it directly`,
  );
}

/** Encodes the error for a write that was not sent because no replica would have acknowledged it. */
export function noReplicaReply(address: string): Buffer {
  return errorReply(
    `${NO_REPLICA} ${address}, because none of its replicas responds and the durability is replicated_strict`,
  );
}

/** The error for a read whose data has a write that the replicas have not confirmed in time. */
export const REPLY_UNCONFIRMED: Buffer = errorReply(
  'NOREPLICAS The data may include a write that no replica has confirmed; retry once the shard has a replica in sync',
);

/** Encodes the error for a command that was sent, but whose reply did not arrive. */
export function unknownOutcomeReply(address: string, loss: 'lost' | 'timeout'): Buffer {
  return errorReply(
    loss === 'lost'
      ? `${LOST} ${address} was lost, the command may have been executed`
      : `${TIMEOUT} ${address} for too long, the command may have been executed`,
  );
}

/** Checks whether a reply proves that the command never reached its server. */
export function isUnsent(reply: Buffer): boolean {
  return isError(reply) && UNSENT_ERROR.test(reply.toString('latin1', 0, ERROR_PREFIX_BYTES));
}

/** Checks whether a reply to EXEC proves that nothing ran, because the transaction was not sent or was rejected. */
export function isNotExecuted(reply: Buffer): boolean {
  return NOT_EXECUTED_ERROR.test(reply.toString('latin1', 0, ERROR_PREFIX_BYTES));
}

function matchPrefixes(...prefixes: readonly string[]): RegExp {
  return new RegExp(String.raw`^-(?:${prefixes.join('|')})\b`);
}
