// The credentials with which a proxy logs in to other proxies.
import { type AuthOptions, CONTROL_USER, PEER_USER } from './principal.ts';

interface Login {
  readonly username: string | null;
  readonly password: string;
  readonly isOptional?: boolean;
}

/** Returns the logins for a connection that carries admin commands. */
export function getControlLogins(options: AuthOptions): readonly Login[] {
  const password = options.secrets.control?.current ?? null;
  return password === null ? getClientLogins(options) : [{ username: CONTROL_USER, password }];
}

/**
 * Returns the logins for a connection that carries client commands. The last one that succeeds applies. The peer user
 * is optional because undermoon 0.6 does not have it.
 */
export function getPeerLogins(
  options: AuthOptions & { readonly standaloneAddress: string | null },
): readonly Login[] {
  const { secrets, standaloneAddress } = options;
  const controlPassword = secrets.control?.current ?? null;
  const logins = getClientLogins(options);
  // Without a control password, only the standalone port's internal keys need more permissions than the default
  // user has.
  if (controlPassword === null && standaloneAddress === null) return logins;
  return [...logins, { username: PEER_USER, password: controlPassword ?? '', isOptional: true }];
}

/** While the client password is rotated, the other proxy may know only one of several. */
function getClientLogins({ passwords }: AuthOptions): readonly Login[] {
  return (passwords.all ?? []).map((password) => ({ username: null, password }));
}
