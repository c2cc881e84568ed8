// Slows down password guessing. While an address has many failed logins, each of its logins waits before the password
// is checked. Delaying only the failures would not help: a guesser does not have to wait for an error.
//
// System users never wait. A guesser on the same host must not delay lease renewals and health checks, and a
// coordinator with a wrong password must get its error in time, or it reports this proxy as down.
import type { Buffer } from 'node:buffer';
import { argumentIs, COMMAND_ID, type CommandFrame, resolveCommand } from '@undermoon/commands';
import { CONTROL_USER, isSystemUser, type Principal } from '../auth/principal.ts';
import { DEFAULT_USER } from '../auth/user-table.ts';
import { captureClientInfo } from './client-info.ts';
import type { Client, LocalClient } from './context.ts';

/** Sessions whose next login has already waited. */
const waited = new WeakSet<object>();
/** Sessions of the control user whose login has been reported. */
const reported = new WeakSet<object>();
/** The commands that health checks and coordinators send all the time. See `reportOperatorLogin`. */
const MONITORING: ReadonlySet<number> = new Set([
  COMMAND_ID.AUTH,
  COMMAND_ID.CLUSTER_INFO,
  COMMAND_ID.CLUSTER_NODES,
  COMMAND_ID.CLUSTER_SHARDS,
  COMMAND_ID.CLUSTER_SLOTS,
  COMMAND_ID.HELLO,
  COMMAND_ID.INFO,
  COMMAND_ID.PING,
  COMMAND_ID.UMCTL,
]);

/** Parks the client and returns `true` if its command is a login that has to wait. It is then dispatched again. */
export function parkForLogin(client: Client, frame: CommandFrame, bytes: Buffer): boolean {
  const { session, context } = client;
  // No failures are on record, or this connection has had so many that its login is refused without a check.
  if (context.loginThrottle.isEmpty || context.loginThrottle.mustClose(session)) return false;
  const user = findLoginUser(frame, bytes);
  if (user === null || isSystemLogin(client, user) || waited.has(session)) return false;
  const delayMs = context.loginThrottle.getDelayMs(getHost(client));
  if (delayMs === 0) return false;
  waited.add(session);
  client.park();
  context.clock.after(delayMs, () => {
    client.unpark();
    context.loop.output.flush();
  });
  return true;
}

/**
 * Returns whether the password may be checked now, and uses up the wait from `parkForLogin`. It is `false` if the
 * connection has failed too often, or if a delay is due but the login has not waited, as within a transaction.
 */
export function takeLoginTurn(client: LocalClient, user: string): boolean {
  const { session, context } = client;
  if (context.loginThrottle.mustClose(session)) return false;
  if (isSystemLogin(client, user)) return true;
  return waited.delete(session) || context.loginThrottle.getDelayMs(getHost(client)) === 0;
}

/** Counts a failed login, and disconnects a client that has had too many once it has received the error. */
export function recordFailedLogin(client: LocalClient): void {
  const { session, context, underlying } = client;
  if (context.loginThrottle.mustClose(session)) return;
  context.loginThrottle.recordFailure(getHost(client), session);
  if (!context.loginThrottle.mustClose(session)) return;
  // The caller has not queued the error yet.
  queueMicrotask(() => {
    if (!underlying.isClosed) underlying.endAfterReplies();
  });
}

/** Logs a client in whose credentials are correct. Returns the error text, or `null` on success. */
export function completeLogin(
  { session, context, underlying }: LocalClient,
  principal: Principal,
): string | null {
  context.loginThrottle.recordSuccess(session);
  const error = session.tryLogIn(principal);
  // Monitoring and other proxies log in all the time. See `reportOperatorLogin`.
  if (error === null && !session.isSystemUser)
    context.plugins.onLogin(() => captureClientInfo(underlying));
  return error;
}

/** Reports the login of the control user once the connection sends a command that monitoring does not. */
export function reportOperatorLogin(client: Client, id: number): void {
  const { session, context } = client;
  if (session.principal.user !== CONTROL_USER || reported.has(session)) return;
  if (MONITORING.has(id)) return;
  reported.add(session);
  context.plugins.onLogin(() => captureClientInfo(client));
}

/** Returns the start of the user name if the command is a login, otherwise `null`. */
function findLoginUser(frame: CommandFrame, bytes: Buffer): string | null {
  const read = (index: number): string => {
    const start = frame.argStart[index] ?? 0;
    return bytes.toString('latin1', start, Math.min(frame.argEnd[index] ?? 0, start + 64));
  };
  const id = resolveCommand(bytes, frame);
  if (id === COMMAND_ID.AUTH) return frame.argc === 3 ? read(1) : DEFAULT_USER;
  if (id !== COMMAND_ID.HELLO) return null;
  // The syntax is `HELLO protover [AUTH username password] [SETNAME name]`, with the options in any order.
  for (let i = 2; i + 2 < frame.argc; i += 2)
    if (argumentIs('AUTH', bytes, frame, i)) return read(i + 1);
  return null;
}

/** Upstream mode has no system users, but the upstream's user can have such a name. */
function isSystemLogin({ context }: LocalClient, user: string): boolean {
  return isSystemUser(user) && context.options.upstream === null;
}

function getHost({ underlying: { peer } }: LocalClient): string {
  return peer.slice(0, peer.lastIndexOf(':'));
}
