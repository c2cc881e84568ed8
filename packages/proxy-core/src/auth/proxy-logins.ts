// The credentials with which a proxy logs in to other proxies. It always logs in as a system user, even without a
// password, because the default user may be disabled or restricted at any time.
import { type AuthOptions, CONTROL_USER, PEER_USER } from './principal.ts';

interface Login {
  /** `null` sends AUTH with only a password. */
  readonly username: string | null;
  readonly password: string;
  /** If all logins are optional, the connection is used even when all of them are rejected. */
  readonly isOptional?: boolean;
}

/** Returns the logins for a connection that carries admin commands. The last one that succeeds applies. */
export function getControlLogins(options: AuthOptions): readonly Login[] {
  return getLogins(options, CONTROL_USER);
}

/** Returns the logins for a connection that carries client commands. The last one that succeeds applies. */
export function getPeerLogins(options: AuthOptions): readonly Login[] {
  return getLogins(options, PEER_USER);
}

function getLogins(options: AuthOptions, username: string): readonly Login[] {
  // The settings `password` and `control_password`, each `null` if unset.
  const { client, control } = options.secrets;
  // undermoon 0.6 has no system users: it needs no login, or else `password`.
  if (client === null) return [{ username, password: control?.current ?? '', isOptional: true }];
  if (!options.allowUnauthenticatedControl) return [{ username, password: control?.current ?? '' }];
  // The other proxy may run 0.6, which accepts only the first login. A newer one also accepts the second.
  const password = client.current;
  return [
    { username: null, password },
    { username, password },
  ];
}
