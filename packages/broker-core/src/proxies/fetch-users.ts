import {
  isUnknownSubcommand,
  NO_USERS,
  parseUserSet,
  parseUsersInfo,
  type DocumentUsers,
  type NodeAddress,
  type UsersInfo,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { explainRejection, sendProxyCommand, type ProxyAccess } from './proxy-command.ts';

/**
 * Fetches the version of a proxy's ACL users. Resolves to `unsupported` for a proxy of undermoon 0.6.2, to `rejecting`
 * if the login or the TLS handshake fails, and to `null` if the proxy does not respond.
 */
export async function fetchUsersInfo(
  proxy: NodeAddress,
  access: ProxyAccess,
): Promise<UsersInfo | 'unsupported' | 'rejecting' | null> {
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'INFOUSERS'], access);
  if (!reply.ok && explainRejection(reply) !== null) return 'rejecting';
  if (!reply.ok) return isUnknownSubcommand(reply.message) ? 'unsupported' : null;
  const info = parseUsersInfo(getReplyText(reply.value) ?? '');
  return info.ok ? info.value : null;
}

/** Fetches a proxy's ACL users, as described by `ReportedRoles.users`. Resolves to `null` if it does not respond. */
export async function fetchUsers(
  proxy: NodeAddress,
  access: ProxyAccess,
): Promise<DocumentUsers | null> {
  const info = await fetchUsersInfo(proxy, access);
  if (info === null || info === 'rejecting') return null;
  if (info === 'unsupported' || info.cluster === null) return undefined;
  if (info.version === 0) return NO_USERS;
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'GETUSERS'], access);
  const users = parseUserSet(reply.ok ? (getReplyText(reply.value) ?? '') : '');
  return users.ok ? users.value : 'redacted';
}
