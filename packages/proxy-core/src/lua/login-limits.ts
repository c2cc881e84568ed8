// The proxy's login on an upstream server can be a boundary for all clients, so a mirror must not exceed it. ACL rules
// have no intersection. Instead, each selector gets the login's denials, and then those commands again that both allow.
//
// See `mirror-rules.ts` for the rules of mirrors.
import { parseDefinition, type SelectorDescription } from '@undermoon/acl';
import { COMMAND_FLAG, COMMAND_NAMES, commandName, hasFlag } from '@undermoon/commands';
import { compileNameCheck } from './allowed-commands.ts';

/** The fields of a reply to `ACL GETUSER`. Selectors only add rights, so they are left out. */
export type LoginRules = SelectorDescription;

/**
 * Returns a function that limits the rules of a selector to the commands of a login, or `null` if the login lacks
 * access to some keys. Key patterns cannot be intersected.
 */
export function limitToLogin(
  login: LoginRules,
): ((rules: readonly string[]) => readonly string[]) | null {
  if (login.keys !== '~*') return null;
  const loginRules = login.commands.split(' ');
  if (login.channels !== '&*') loginRules.push('-publish', '-spublish');
  const denials = loginRules.filter((rule) => rule.startsWith('-'));
  if (denials.length === 0) return (rules) => rules;
  const byLogin = listAllowed(loginRules);
  return (rules) => {
    const remaining = listAllowed([...rules, ...denials]);
    const restored = [...listAllowed(rules)].filter((id) => byLogin.has(id) && !remaining.has(id));
    return [...rules, ...denials, ...restored.map((id) => `+${commandName(id)}`)];
  };
}

/**
 * Returns the commands of the command table that `rules` allow. Rules for names that only the server knows have no
 * effect on them.
 */
function listAllowed(rules: readonly string[]): ReadonlySet<number> {
  const known = rules.filter((rule) => /^[+-]/.test(rule) && parseDefinition(rule).ok);
  const isAllowed = compileNameCheck(known.join(' '));
  const ids = COMMAND_NAMES.map((_, id) => id);
  // Allowing a container such as CLIENT would allow all its subcommands.
  return new Set(ids.filter((id) => !hasFlag(id, COMMAND_FLAG.HAS_SUBCOMMANDS) && isAllowed(id)));
}
