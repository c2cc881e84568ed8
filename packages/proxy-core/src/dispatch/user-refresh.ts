// Applies changes to the ACL users to open connections.
import { Buffer } from 'node:buffer';
import type { AclUser } from '@undermoon/acl';
import { getAnonymousPrincipal, type Principal, refreshPrincipal } from '../auth/principal.ts';
import { type Tenant, toClientChannel } from '../protocol/tenant.ts';
import type { Client } from '../request/context.ts';
import type { Subscriptions } from '../session/subscriptions.ts';
import { reauthorize, reauthorizeOrReport } from './authorize-command.ts';

/**
 * Gives a client the current rights of its user, and ends whatever they no longer allow.
 * @param before The login to refresh. Pass it if `Session.logIn` may have logged the client out since.
 */
export function refreshClient(client: Client, before: Principal = client.session.principal): void {
  const { session, context } = client;
  const { acl, tenant } = session;
  // The client's login with its current permissions, or `null` if that login is no longer valid.
  const principal = refreshPrincipal(context.options, before);
  session.logIn(principal ?? getAnonymousPrincipal(context.options));
  const isUnchanged = principal !== null && principal.user === before.user && session.acl === acl;
  // Even an unchanged user is checked, because the client may have started to listen as another one.
  if (!mayKeepListening(client)) client.destroy();
  // A command that waits for earlier replies must not run without its tenant's key prefix.
  else if (tenant !== null && session.tenant === null) client.destroy();
  // The reply to a blocking command such as BLPOP may never come, so do not wait for it.
  else if (principal === null && client.blocked !== null) client.destroy();
  // The client may be waiting for the reply to the command that deleted its own user.
  else if (principal === null) client.endAfterReplies();
  else if (!isUnchanged) revokeBlocked(client);
}

/** Checks whether the user's rules still allow the client's subscriptions, MONITOR and key tracking. */
function mayKeepListening(client: Client): boolean {
  const { session, tracking } = client;
  const { acl, subscriptions } = session;
  if (subscriptions !== null) {
    if (!session.isAuthenticated) return false;
    if (acl !== null && !allowsSubscriptions(acl, subscriptions, session.tenant)) return false;
  }
  if (client.context.monitor.has(client) && reauthorize(client, ['MONITOR']) !== null) return false;
  if (tracking === null) return true;
  const { isBroadcast, prefixes } = tracking.options;
  const options = prefixes.flatMap((prefix) => ['PREFIX', Buffer.from(prefix, 'latin1')]);
  const command = ['CLIENT', 'TRACKING', 'ON', ...(isBroadcast ? ['BCAST', ...options] : [])];
  return reauthorize(client, command) === null;
}

/** Checks every subscription by the name that the client used, without its tenant's prefix. */
function allowsSubscriptions(
  acl: AclUser,
  { channel, shard, pattern }: Subscriptions,
  tenant: Tenant | null,
): boolean {
  const allows = (names: Iterable<string>, isPattern: boolean): boolean =>
    [...names].every((name) =>
      acl.allowsChannel(Buffer.from(toClientChannel(tenant, name), 'latin1'), isPattern),
    );
  return allows(channel, false) && allows(shard, false) && allows(pattern, true);
}

/** Ends a waiting command that is no longer allowed. A paused command is authorized when it resumes. */
function revokeBlocked(client: Client): void {
  const { delayedCommand } = client.session;
  // `delayedCommand` is the last command, if it could wait. It has finished if the client accepts commands again.
  if (delayedCommand === null || client.isAccepting || client.isPaused) return;
  const error = reauthorizeOrReport(client, delayedCommand);
  if (error === null) return;
  // Not every waiting command can be ended with an error reply.
  if (client.blocked?.fail === undefined) client.destroy();
  else client.blocked.fail(error);
}
