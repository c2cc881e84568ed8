// System users are those as which other proxies (`PEER_USER`) and the control plane log in.
import type { Buffer } from 'node:buffer';
import { getAnonymousPrincipal, isSystemUser, PEER_USER } from '../../auth/principal.ts';
import type { LocalClient } from '../../request/context.ts';
import { rejectLogin } from './grant-login.ts';

const NOT_CONTROL_PORT =
  'WRONGPASS system users can log in only on the control port, which is the cluster port + 10000';
const NOT_CLIENT_PORT = 'WRONGPASS this is the control port, where only system users can log in';
const TOO_MANY_PEERS =
  'ERR max number of clients reached for commands from other proxies; raise control_connections_max';

/**
 * Keeps system users and clients each to their own ports, except next to undermoon 0.6, which has only one. It runs
 * before the password is checked, so that the control password cannot be guessed on a client port.
 * @returns The error text, or `null` if the login may be attempted.
 */
export function checkLoginPort(
  client: LocalClient,
  command: Buffer | undefined,
  user: Buffer,
): string | null {
  const { session, context } = client;
  const { options } = context;
  // One byte more than the longest system user's name, so that a longer name cannot match.
  const name = user.toString('latin1', 0, PEER_USER.length + 1);
  const isControlPort = session.port === 'control';
  // `allowUnauthenticatedControl` is the setting for running next to 0.6. Upstream mode has no system users.
  const isSeparated = !options.allowUnauthenticatedControl && options.upstream === null;
  if (isSeparated && isControlPort !== isSystemUser(name)) {
    // Counts as a failed login, for throttling and in ACL LOG. But without a control password, other components try the
    // cluster port whenever the control port has refused them, as it does while this proxy starts.
    if (isControlPort || options.secrets.control !== null) rejectLogin(client, command, user);
    return isControlPort ? NOT_CLIENT_PORT : NOT_CONTROL_PORT;
  }
  if (!isControlPort || name !== PEER_USER || context.controlBudget.hasRoomForPeer()) return null;
  // The other proxy may ignore a failed login. This makes its next command fail and close the connection.
  session.logIn({ ...getAnonymousPrincipal(options), permissions: 0, loginError: TOO_MANY_PEERS });
  return TOO_MANY_PEERS;
}
