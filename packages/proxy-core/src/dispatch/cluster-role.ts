// Keeps clients from writing to a cluster that is not a primary. A fenced or demoted one serves reads until it is
// superseded. From then on, like a standby, it answers only the commands that set up a connection or describe the proxy.
import { isSuperseded } from '@undermoon/cluster-meta';
import {
  COMMAND_FLAG,
  COMMAND_ID,
  commandName,
  hasFlag,
  isWritingScript,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { errorReply } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';
import { checkReaderCommand } from './reader-port.ts';

const STANDBY = errorReply(
  'CLUSTERDOWN This cluster is a standby, and serves no clients until it is promoted',
);
const DEMOTED = errorReply(
  'READONLY This cluster has been demoted, and takes no writes. Connect to the new primary',
);
const SUPERSEDED = errorReply(
  'CLUSTERDOWN A standby has taken over from this cluster. Connect to the new primary',
);

const STANDBY_COMMANDS = /^(?:ping|info|command|client|acl\|whoami)\b/;

/** Returns the error for a command that the cluster's role forbids, or else `null`. */
export function checkClusterRole(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): Buffer | null {
  const { config } = client.context.table;
  const { role } = config;
  // The commands that UMCTL and UMFORWARD wrap are authorized when they are unwrapped.
  if (role === undefined || id === COMMAND_ID.UMCTL || id === COMMAND_ID.UMFORWARD) return null;
  const name = id < 0 ? '' : commandName(id);
  const isOpen = id >= 0 && (hasFlag(id, COMMAND_FLAG.NO_AUTH) || STANDBY_COMMANDS.test(name));
  if (role === 'standby') return isOpen ? null : STANDBY;
  const isWrite = isWritingScript(name) || checkReaderCommand(client, id, scanner, bytes) !== null;
  if (isWrite) return DEMOTED;
  return isOpen || !isSuperseded(config) ? null : SUPERSEDED;
}

/**
 * Checks whether a client is disconnected after this error. One that has reconnected to a superseded cluster before its
 * DNS name has moved would otherwise never look it up again.
 */
export function endsConnection(client: Client, error: Buffer): boolean {
  return (error === DEMOTED || error === SUPERSEDED) && isSuperseded(client.context.table.config);
}
