import { type Buffer, isUtf8 } from 'node:buffer';
import { ok, type Outcome, err } from '@undermoon/runtime';

/**
 * The passwords that clients can authenticate with. `null` means that none is required; an empty list rejects every
 * login.
 */
export type Passwords = readonly string[] | null;

/** A mutable holder of one thread's current passwords. */
export interface ClientPasswords {
  all: Passwords;
}

/** Rules that grant permissions the default user always has. They are accepted and ignored. */
const NO_OP_RULES: ReadonlySet<string> = new Set([
  'on',
  '~*',
  'allkeys',
  '&*',
  'allchannels',
  '+@all',
  'allcommands',
]);
const PASSWORDS_MAX = 16;

/**
 * Applies ACL SETUSER rules for the default user atomically.
 * @param hashPassword Returns the SHA-256 of a password in hexadecimal.
 */
export function changePasswords(
  current: Passwords,
  rules: readonly Buffer[],
  hashPassword: (password: string) => string,
): Outcome<Passwords, 'ERR'> {
  let passwords = current;
  for (const rule of rules) {
    const text = isUtf8(rule) ? rule.toString() : '';
    const changed = applyRule(passwords, text, hashPassword);
    if (typeof changed === 'string') {
      // Keep passwords out of error messages, which clients may log.
      const shown = /^[<>]/.test(text) ? `${text[0]}...` : rule.toString('latin1');
      return err('ERR', `Error in ACL SETUSER modifier '${shown}': ${changed}`);
    }
    passwords = changed;
  }
  return ok(passwords);
}

/** Returns the passwords after applying one rule, or an error message. */
function applyRule(
  passwords: Passwords,
  rule: string,
  hashPassword: (password: string) => string,
): Passwords | string {
  const existing = passwords ?? [];
  const keyword = rule.toLowerCase();
  if (NO_OP_RULES.has(keyword)) return passwords;
  if (keyword === 'nopass') return null;
  if (keyword === 'resetpass') return [];
  const given = rule.slice(1);
  if (rule.startsWith('>')) {
    if (existing.includes(given)) return existing;
    if (existing.length < PASSWORDS_MAX) return [...existing, given];
    return `At most ${PASSWORDS_MAX} passwords are allowed`;
  }
  if (rule.startsWith('<') || rule.startsWith('!')) {
    const isRemoved = (password: string): boolean =>
      (rule.startsWith('<') ? password : hashPassword(password)) === given;
    if (existing.some(isRemoved)) return existing.filter((password) => !isRemoved(password));
    return 'The password you are trying to remove from the user does not exist';
  }
  if (rule.startsWith('#')) {
    return 'Password hashes are not supported: use >password, which the proxy needs to authenticate with other proxies';
  }
  return 'Only password rules are supported: the default user always has all permissions';
}
