// The `aclfile` of Redis and Valkey. Invariant: no user gets a permission that the file does not give it.
import { isForwarded, SUBCOMMAND_COUNT } from '@undermoon/commands';
import { err, ok, type Outcome } from '@undermoon/runtime';
import { findCommandId } from './command-names.ts';
import { applyRules, validateUserName } from './rules.ts';

export interface AclFile {
  /** The definition of each user, by name. */
  readonly users: ReadonlyMap<string, string>;
  /** What was left out, with line numbers. */
  readonly warnings: readonly string[];
}

/** Parses an ACL file. A failure names the first invalid line. */
export function parseAclFile(text: string): Outcome<AclFile, 'ERR'> {
  const users = new Map<string, string>();
  const warnings: string[] = [];
  for (const [index, line] of text.split('\n').entries()) {
    const [keyword = '#', name, ...rules] = line.trimStart().match(/[^\t\r ]+/g) ?? [];
    if (keyword.startsWith('#')) continue;
    const where = `line ${index + 1}`;
    // Redis would make it a part of the word, and a password would then fail without a hint.
    const words = [keyword, ...rules.filter((rule) => rule.startsWith('>'))];
    if (words.some((word) => /[\s\p{Cf}]/u.test(word)))
      return err('ERR', `${where}: contains an invisible character; type it again`);
    if (keyword !== 'user' || name === undefined)
      return err('ERR', `${where}: expected "user", a name and its rules`);
    if (users.has(name)) return err('ERR', `${where}: duplicate user '${name}'`);
    // A server also saves the users that a proxy has created on it.
    const nameError = validateUserName(name);
    if (nameError !== null) {
      warnings.push(`${where}: skipped the user: ${nameError}`);
      continue;
    }
    const parsed = parseRules(rules, (rule) => warnings.push(`${where}: unknown rule '${rule}'`));
    if (!parsed.ok) return err('ERR', `${where}: ${hideBareWord(parsed.message, rules)}`);
    users.set(name, parsed.value);
  }
  return ok({ users, warnings });
}

/** A word that starts like no rule may be a password without its `>`, or the rest of one with a space. */
function hideBareWord(message: string, rules: readonly string[]): string {
  const at = rules.findIndex((rule) => !/^[-+~%&(#]/.test(rule) && message.includes(`'${rule}'`));
  if (at < 0) return message;
  return `word ${at + 3} is not a rule. A password starts with ">", and cannot contain spaces`;
}

function parseRules(
  rules: readonly string[],
  onSkipped: (rule: string) => void,
): Outcome<string, 'ERR'> {
  const kept: string[] = [];
  for (const text of rules) {
    const rule = text.replaceAll(/^\(|\)$/g, '');
    const isSkipped = isSafeToSkip(rule) && !applyRules(null, [rule]).ok;
    if (isSkipped) onSkipped(rule);
    kept.push(isSkipped ? text.replace(rule, '') : text);
  }
  return applyRules(null, kept);
}

/** Checks whether a rule only grants, or denies a subcommand that no server gets unless the command table has it. */
function isSafeToSkip(rule: string): boolean {
  if (rule.startsWith('+')) return true;
  const id = findCommandId(/^-(\w+)\|/.exec(rule)?.[1]?.toLowerCase() ?? '');
  return id >= 0 && SUBCOMMAND_COUNT[id] !== 0 && !isForwarded(id);
}
