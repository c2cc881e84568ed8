import { type Buffer, isUtf8 } from 'node:buffer';
import { accept, type Outcome, refuse } from '@undermoon/runtime';

/** The passwords with which clients may log in. Null: none is needed; an empty list: nobody gets in. */
export type Passwords = readonly string[] | null;

/** The passwords at this moment, for one thread. */
export interface ClientPasswords {
  all: Passwords;
}

/** Rights that the only user has anyway. */
const RIGHTS: ReadonlySet<string> = new Set([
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
 * Applies the rules of ACL SETUSER for the default user: all of them, or none. `hashOf`: the SHA-256 of a password in
 * hexadecimal.
 */
export function changePasswords(
  now: Passwords,
  rules: readonly Buffer[],
  hashOf: (password: string) => string,
): Outcome<Passwords, 'ERR'> {
  let passwords = now;
  for (const rule of rules) {
    const text = isUtf8(rule) ? rule.toString() : '';
    const changed = changedBy(passwords, text, hashOf);
    if (typeof changed === 'string') {
      // A password must not get into logs of errors.
      const shown = /^[<>]/.test(text) ? `${text[0]}...` : rule.toString('latin1');
      return refuse('ERR', `Error in ACL SETUSER modifier '${shown}': ${changed}`);
    }
    passwords = changed;
  }
  return accept(passwords);
}

/** The passwords after one rule, or what is wrong with it. */
function changedBy(
  passwords: Passwords,
  rule: string,
  hashOf: (password: string) => string,
): Passwords | string {
  const known = passwords ?? [];
  const word = rule.toLowerCase();
  if (RIGHTS.has(word)) return passwords;
  if (word === 'nopass') return null;
  if (word === 'resetpass') return [];
  const given = rule.slice(1);
  if (rule.startsWith('>')) {
    if (known.includes(given)) return known;
    if (known.length < PASSWORDS_MAX) return [...known, given];
    return `There may be ${PASSWORDS_MAX} passwords`;
  }
  if (rule.startsWith('<') || rule.startsWith('!')) {
    const isGone = (password: string): boolean =>
      (rule.startsWith('<') ? password : hashOf(password)) === given;
    if (known.some(isGone)) return known.filter((password) => !isGone(password));
    return 'The password you are trying to remove from the user does not exist';
  }
  if (rule.startsWith('#')) {
    return 'Give the password itself (>password): this proxy logs in to the others with it';
  }
  return 'The only user has all rights, and only its passwords can be changed';
}
