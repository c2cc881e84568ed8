// Moves a client between bindings. See `protocol/binding.ts`.
//
// A client switches to a mirror when it sends a script. Each switch waits for the pending replies, so the client stays
// there as long as its commands are forwarded unchanged and the mirror may run them. Everything that the proxy emulates
// runs as the proxy's own user.
//
// `Session.boundUser` is set if the client is another proxy (a peer), which has named the user of its scripts.
import { COMMAND_ID, isScript, singleKeyIndex } from '@undermoon/commands';
import { formatScriptRules } from '../backend/mirrored-users.ts';
import { getBinding, type MirrorKind, type ScriptUser } from '../protocol/binding.ts';
import type { Client } from '../request/context.ts';
import { type Session, SLOW_PATH } from '../session/session.ts';
import { parkForReplies } from './command-order.ts';

/** Commands that the proxy answers itself, so any binding will do. A transaction chooses its binding later. */
const NEUTRAL: ReadonlySet<number> = new Set([
  COMMAND_ID.CLIENT_CACHING,
  COMMAND_ID.ECHO,
  COMMAND_ID.MULTI,
  COMMAND_ID.PING,
]);

/** The fast path's check that a command may use the client's current binding. */
export function mayStayBound({ binding: { mirror } }: Session, id: number): boolean {
  // A mirror is confirmed if the last login as it succeeded. `commands` has a 1 for each command that it may run.
  return mirror === null || (mirror.isConfirmed && mirror.commands[id] === 1);
}

/**
 * Checks whether a script can be sent with the client's current binding.
 * @param kind The mirror that it needs, or `null` for the proxy's own user. A peer's `boundUser` takes precedence.
 */
export function isBoundFor(session: Session, kind: MirrorKind | null): boolean {
  const { binding, boundUser, slowPath } = session;
  const { mirror } = binding;
  if (mirror === null) return kind === null && boundUser === null;
  // A retired mirror is about to be deleted. `REBIND` means that the client's user or its rules have changed.
  const isCurrent = !mirror.isRetired && (slowPath & SLOW_PATH.REBIND) === 0;
  return isCurrent && (boundUser !== null || mirror.user.kind === kind);
}

/**
 * Gives the client the binding for a script outside a transaction. See `isBoundFor`.
 * @returns `null` if the script may be sent, 'parked' if it will be dispatched again, or the error reply.
 */
export function bindForScript(client: Client, kind: MirrorKind | null): Buffer | 'parked' | null {
  if (isBoundFor(client.session, kind)) return null;
  const user = getScriptUser(client.session, kind);
  // Fails if mirrors are disabled.
  const error = user === null ? null : client.context.mirrors.check();
  if (error !== null) return error;
  if (parkForReplies(client)) return 'parked';
  bindToUser(client, user);
  return null;
}

/** Returns whose mirror runs the client's scripts now, or `null` for the proxy's own user. See `isBoundFor`. */
export function getScriptUser(session: Session, kind: MirrorKind | null): ScriptUser | null {
  const { acl, boundUser, principal, tenant } = session;
  if (boundUser !== null || kind === null) return boundUser;
  // Users with all rights share a mirror, and so do logins to which the application's `authenticate` has granted the
  // same rules, whatever their user names.
  if (acl === null) return { kind, name: 'default', rules: null, tenant };
  const name = (principal.grant?.rules ?? null) === null ? (principal.user ?? '') : 'grant';
  return { kind, name, rules: formatScriptRules(acl), tenant };
}

/**
 * Binds the client to the mirror of `user`, or to the proxy's own user if that is `null`. No replies may be pending.
 */
export function bindToUser({ context, session }: Client, user: ScriptUser | null): void {
  const { database } = session;
  session.bind(user === null ? getBinding(database) : context.mirrors.getBinding(database, user));
}

/**
 * Returns the client to the proxy's own user if a command in the slow path needs that. Parks the client and returns
 * `true` if it must first wait for its replies.
 */
export function parkToLeaveMirror(client: Client, id: number): boolean {
  const { session } = client;
  const { mirror } = session.binding;
  if (mirror === null) return false;
  // With `ONLY_READS`, the command may go to a replica, and the replicas of an upstream get no mirrors.
  const mustLeave = (session.slowPath & (SLOW_PATH.REBIND | SLOW_PATH.ONLY_READS)) !== 0;
  if (!mustLeave && !mirror.isRetired && mayStay(session, id)) return false;
  if (parkForReplies(client)) return true;
  bindToUser(client, null);
  return false;
}

/** Checks whether a command on the slow path can run while the client is bound to a mirror. */
function mayStay(session: Session, id: number): boolean {
  // A transaction gets its binding at EXEC.
  if (session.transaction !== null || NEUTRAL.has(id)) return true;
  // Once a peer has named a user for its connection, its UMCTL is either safe to run as that mirror, or goes to no
  // server.
  if (id === COMMAND_ID.UMCTL) return session.boundUser !== null;
  // The script that replaces VADD runs commands that the user may lack.
  if (id === COMMAND_ID.VADD) return false;
  return id >= 0 && (isScript(id) || (singleKeyIndex(id) > 0 && mayStayBound(session, id)));
}
