// Logs clients in with grants, which come from `authenticate` or `ProxyServer.handle`.
//
// The pinned principal is the one to which RESET returns. A login can fail as REJECTED (wrong or expired), LOADING (the
// cluster's users have not arrived), FAILED (`authenticate` gave no answer) or INVALID (the grant is unusable).
import { isUtf8 } from 'node:buffer';
import { err, ok, type Outcome } from '@undermoon/runtime';
import type { ParsedGrant } from '../../auth/grant.ts';
import { createGrantedPrincipal, type Principal, USERS_LOADING } from '../../auth/principal.ts';
import type { ClientInfo } from '../../client-info.ts';
import { errorReply } from '../../protocol/replies.ts';
import { isSameTenant } from '../../protocol/tenant.ts';
import { getClientInfo } from '../../request/client-info.ts';
import { failClient } from '../../request/fail-client.ts';
import { completeLogin, recordFailedLogin } from '../../request/login-delay.ts';
import type { Client, LocalClient } from '../../request/context.ts';
import { seesClusterMode } from '../../request/routes.ts';
import type { LoginResult } from '../../session/authenticator.ts';
import { recordDeniedLogin } from './acl-log.ts';
import { endListening } from './connection-commands.ts';

const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.';
const NOT_VERIFIED = 'TRYAGAIN the proxy could not verify the login; try again';
const NOT_IN_CLUSTER =
  'keyPrefix is not supported for cluster clients, which compute slots from key names; use the standalone port';
const LOGGED_OUT: Principal = { user: null, permissions: 0 };
/** How long a connection whose grant has expired may take to receive its pending replies. */
const EXPIRY_GRACE_MS = 1000;

/**
 * Logs in a new connection that the application has authenticated itself. RESET returns to this grant, and no password
 * but one that `authenticate` accepts can replace it. Call it before the connection's input is read.
 * If the grant cannot be used now, for example because it has just expired, the client gets an error and is closed.
 */
export function applyGrant(client: Client, grant: ParsedGrant): void {
  const principal = admit(client, grant);
  let error: string | null;
  if (principal.ok) error = switchPrincipal(client, principal.value);
  else if (principal.code === 'LOADING') error = USERS_LOADING;
  else error = `ERR invalid grant: ${principal.message}`;
  if (principal.ok && error === null) client.session.login.pinned = principal.value;
  if (error === null) return;
  client.reply(errorReply(error));
  client.endAfterReplies();
}

/**
 * Passes credentials to `authenticate`, and logs the client in with the grant. No replies may be pending. Unless the
 * client disconnects, one of the callbacks is called, possibly synchronously.
 * @param done Receives the error text, or `null` on success.
 * @param reject Called if the credentials are wrong.
 */
export function verifyLogin(
  client: Client,
  { user, password }: { readonly user: Buffer; readonly password: Buffer },
  done: (error: string | null) => void,
  reject: () => void,
): void {
  const { session, context } = client;
  const { authenticator, unauthenticatedBytesMax } = context.options;
  const isTooLong = user.length + password.length > unauthenticatedBytesMax;
  // Decoding would map different invalid sequences to the same string.
  if (authenticator === null || isTooLong || !isUtf8(user) || !isUtf8(password)) {
    reject();
    return;
  }
  const finish = (result: LoginResult): void => {
    const principal = result.ok ? admit(client, result.value) : result;
    if (principal.ok) {
      const error = switchPrincipal(client, principal.value);
      // RESET returns to the pinned principal. It must not bring back the grant that this login has replaced.
      if (error === null && session.login.pinned !== null) session.login.pinned = LOGGED_OUT;
      done(error);
    } else if (principal.code === 'REJECTED') reject();
    else if (principal.code === 'LOADING') done(USERS_LOADING);
    else {
      // A callback may throw for a forged token, which must not allow guessing at full speed.
      recordFailedLogin(client);
      done(principal.code === 'FAILED' ? NOT_VERIFIED : `ERR invalid grant: ${principal.message}`);
    }
  };
  const login = { username: user.toString(), password: password.toString() };
  // Closing the session calls `abortLogin`, which cancels the verification.
  session.login.abort = authenticator.verify(login, describeClient(client), (result) => {
    session.login.abort = null;
    try {
      finish(result);
    } catch (error) {
      failClient(client, error);
    }
  });
}

/** Records a login with wrong credentials, and returns the error text. `command` is AUTH or HELLO. */
export function rejectLogin(
  client: LocalClient,
  command: Buffer | undefined,
  user: Buffer,
): string {
  recordFailedLogin(client);
  recordDeniedLogin(client, command, user);
  return WRONG_PASSWORD;
}

/**
 * Logs in, and leaves nothing of another tenant on the connection. Only the reply to the login may be pending.
 * @returns The error text, or `null` on success.
 */
export function switchPrincipal(client: Client, principal: Principal): string | null {
  const { session, context } = client;
  const { tenant } = session;
  const error = completeLogin(client, principal);
  if (error !== null) return error;
  if (!isSameTenant(tenant, session.tenant)) endListening(client);
  // A refreshed token may grant less than the one with which the client has subscribed. `refresh` then closes the
  // client.
  else if (principal.grant !== undefined) context.refresh(client);
  return null;
}

/** Closes the connections whose grants have expired. `nowMs` is a Unix time. */
export function closeExpired(clients: Iterable<Client>, nowMs: number): void {
  for (const client of clients) {
    const lateMs = nowMs - (client.session.principal.grant?.expiresAtMs ?? Infinity);
    if (lateMs < 0) continue;
    // A client that can run commands gets its pending replies first. One that is waiting, as in BLPOP, is closed at
    // once.
    if (client.isAccepting) client.endAfterReplies();
    else if (!client.isEnding || lateMs > EXPIRY_GRACE_MS) client.destroy();
  }
}

/** With several threads, the application gets a snapshot, whichever thread serves the client. */
function describeClient(client: Client): ClientInfo {
  const { loops, options } = client.context;
  if (options.threads === 1) return getClientInfo(client);
  const { id, address, user, keyPrefix, name, database, data } = getClientInfo(client);
  const close = (): void => loops.query({ kind: 'end', client: id }, () => undefined);
  return { id, address, user, keyPrefix, name, database, data, close };
}

/** Checks a valid grant against the port, the time and the current users. */
function admit(
  client: Client,
  grant: ParsedGrant,
): Outcome<Principal, 'INVALID' | 'REJECTED' | 'LOADING'> {
  const { clock, options } = client.context;
  if (grant.tenant !== null && seesClusterMode(client)) return err('INVALID', NOT_IN_CLUSTER);
  if (grant.expiresAtMs <= clock.now()) return err('REJECTED', 'expiresAt is in the past');
  // A grant without rules of its own names an ACL user. `undefined`: none is needed; `null`: it does not exist.
  const user = grant.rules === null ? options.users.get(grant.user) : undefined;
  if (user === null) {
    // Without a realm (a source of users), the proxy is in no cluster yet, and the user may still arrive.
    const code = options.users.realm === null ? 'LOADING' : 'INVALID';
    return err(code, `there is no ACL user "${grant.user}"; add rules if the name is only a label`);
  }
  if (user?.acl.isEnabled === false) return err('REJECTED', `user "${grant.user}" is disabled`);
  return ok(createGrantedPrincipal(grant));
}
