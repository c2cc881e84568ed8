// The syntax of ACL SETUSER. The functions that apply a rule return an error text, or `null` on success.
import { Buffer, isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { SUBCOMMAND_COUNT } from '@undermoon/commands';
import { err, ok, type Outcome } from '@undermoon/runtime';
import { findCommandId, isCategory, isDiscoverableCommand } from './command-names.ts';
import {
  createDefinition,
  createSelector,
  formatDefinition,
  READ,
  READ_WRITE,
  type Selector,
  type UserDefinition,
  WRITE,
} from './definition.ts';

const NAME_BYTES_MAX = 128;
const DEFINITION_BYTES_MAX = 32 * 1024;
const RULE_BYTES_MAX = 512;
const RULES_MAX = 16 * 1024;
const PASSWORDS_MAX = 16;
const SELECTORS_MAX = 32;
const PATTERNS_MAX = 1024;
const COMMAND_RULES_MAX = 512;

const SYNTAX = 'Syntax error';
const UNKNOWN_NAME = 'Unknown command or category name in ACL';
const TOO_LARGE = `The rules of a user are limited to ${DEFINITION_BYTES_MAX} bytes`;

/** Characters that would not survive the canonical text: ASCII white space, NUL and unpaired surrogates. */
const UNPRINTABLE = /[\t-\r \0\p{Surrogate}]/u;

/**
 * Applies ACL SETUSER rules to a user, either all of them or none.
 * @param definition The canonical text that ACL LIST prints after the name, or `null` for a new user.
 * @param rules One rule per element; a selector may span several. Only passwords may be bytes that are not UTF-8.
 * @returns The new definition, which has password hashes only, or the error message of Redis without its `ERR`.
 */
export function applyRules(
  definition: string | null,
  rules: readonly (string | Uint8Array)[],
): Outcome<string, 'ERR'> {
  if (typeof rules !== 'object')
    throw new TypeError("rules: expected an array, such as ['on', '~*']");
  const parsed = parseDefinition(definition ?? '');
  if (!parsed.ok) return parsed;
  const error = applyAll(parsed.value, rules);
  if (error !== null) return err('ERR', error);
  const text = formatDefinition(parsed.value);
  return Buffer.byteLength(text) > DEFINITION_BYTES_MAX ? err('ERR', TOO_LARGE) : ok(text);
}

/** Parses a definition, or any other list of rules separated by spaces. The caller owns the result. */
export function parseDefinition(definition: string): Outcome<UserDefinition, 'ERR'> {
  if (definition.length > DEFINITION_BYTES_MAX) return err('ERR', TOO_LARGE);
  const user = createDefinition();
  const error = applyAll(user, definition.split(' '));
  return error === null ? ok(user) : err('ERR', error);
}

/** Returns the reason why `name` cannot be the name of a user, or `null` if it can. */
export function validateUserName(name: string): string | null {
  if (UNPRINTABLE.test(name)) return "Usernames can't contain spaces or null characters";
  if (/[\p{Control}\uFFFD]/u.test(name)) return 'Usernames must be printable UTF-8 text';
  if (name === '' || Buffer.byteLength(name) > NAME_BYTES_MAX) {
    return `Usernames must be 1 to ${NAME_BYTES_MAX} bytes long`;
  }
  return /^undermoon/i.test(name) ? "Usernames that start with 'undermoon' are reserved" : null;
}

/** Returns the SHA-256 digest of a password in hexadecimal, as it follows the `#` of a rule. */
export function hashPassword(password: string | Uint8Array): string {
  return createHash('sha256').update(password).digest('hex');
}

function applyAll(user: UserDefinition, rules: readonly (string | Uint8Array)[]): string | null {
  if (rules.length > RULES_MAX) return TOO_LARGE;
  const merged: string[] = [];
  let open: string[] = [];
  for (const rule of rules.map(decodeRule)) {
    if (open.length === 0 && !rule.startsWith('(')) {
      merged.push(rule);
      continue;
    }
    open.push(rule);
    if (!rule.endsWith(')')) continue;
    merged.push(open.join(' '));
    open = [];
  }
  if (open[0] !== undefined) {
    return `Unmatched parenthesis in acl selector starting at '${redact(open[0])}'.`;
  }
  for (const rule of merged) {
    const error = applyUserRule(user, rule);
    if (error !== null) return `Error in ACL SETUSER modifier '${redact(rule)}': ${error}`;
  }
  return null;
}

/** Replaces a binary password with its hash. Any other binary rule gets a NUL, which makes it a syntax error. */
function decodeRule(rule: string | Uint8Array): string {
  if (typeof rule === 'string') return rule;
  const text = Buffer.from(rule).toString();
  if (isUtf8(rule)) return text;
  if (text.startsWith('>')) return `#${hashPassword(rule.subarray(1))}`;
  return text.startsWith('<') ? `!${hashPassword(rule.subarray(1))}` : `\0${text}`;
}

/** Prepares a rule for an error message, which is a single line that clients may log. */
function redact(rule: string): string {
  return rule
    .slice(0, RULE_BYTES_MAX)
    .replace(/(^|[\s(])([<>]).*/s, '$1$2...')
    .replaceAll(/\p{Control}/gu, ' ');
}

function applyUserRule(user: UserDefinition, rule: string): string | null {
  if (/^[<>#!]/.test(rule)) return applyPasswordRule(user, rule);
  if (rule.startsWith('(')) return addSelector(user, rule.slice(1, -1));
  const keyword = toLowerAscii(rule);
  switch (keyword) {
    case '':
      return null;
    case 'on':
    case 'off':
      user.isEnabled = keyword === 'on';
      return null;
    case 'sanitize-payload':
    case 'skip-sanitize-payload':
      user.payloadFlag = keyword;
      return null;
    case 'nopass':
    case 'resetpass':
      user.hasNoPassword = keyword === 'nopass';
      user.passwordHashes.clear();
      return null;
    case 'clearselectors':
      user.selectors = [];
      return null;
    case 'reset':
      Object.assign(user, createDefinition(), { payloadFlag: 'sanitize-payload' });
      return null;
    default:
      return applySelectorRule(user.root, rule);
  }
}

function applyPasswordRule(user: UserDefinition, rule: string): string | null {
  const isHash = /^[#!]/.test(rule);
  const hash = isHash ? rule.slice(1) : hashPassword(rule.slice(1));
  if (!/^[\da-f]{64}$/.test(hash)) {
    return 'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters';
  }
  if (/^[<!]/.test(rule)) {
    return user.passwordHashes.delete(hash)
      ? null
      : 'The password you are trying to remove from the user does not exist';
  }
  user.hasNoPassword = false;
  user.passwordHashes.add(hash);
  return checkLimit(user.passwordHashes.size, PASSWORDS_MAX, 'passwords');
}

function addSelector(user: UserDefinition, text: string): string | null {
  if (text.length > DEFINITION_BYTES_MAX) return TOO_LARGE;
  const selector = createSelector();
  for (const rule of text.split(/[\t-\r ]+/)) {
    if (rule === '') continue;
    // Either would change the meaning of the canonical text: Redis removes quotes in a selector, and a parenthesis
    // would end the selector early and grant its remaining rules to the user.
    if (/["']|\)$/.test(rule)) return SYNTAX;
    const error = applySelectorRule(selector, rule);
    if (error !== null) return error;
  }
  return checkLimit(user.selectors.push(selector), SELECTORS_MAX, 'selectors');
}

function applySelectorRule(selector: Selector, rule: string): string | null {
  if (Buffer.byteLength(rule) > RULE_BYTES_MAX)
    return `Rules are limited to ${RULE_BYTES_MAX} bytes`;
  if (UNPRINTABLE.test(rule)) return SYNTAX;
  const keyword = toLowerAscii(rule);
  switch (keyword) {
    case 'allkeys':
    case '~*':
    case 'resetkeys':
      selector.allKeys = keyword !== 'resetkeys';
      selector.keyPatterns.clear();
      return null;
    case 'allchannels':
    case '&*':
    case 'resetchannels':
      selector.allChannels = keyword !== 'resetchannels';
      selector.channelPatterns.clear();
      return null;
    case 'allcommands':
    case '+@all':
    case 'nocommands':
    case '-@all':
      selector.allCommands = keyword === 'allcommands' || keyword === '+@all';
      selector.commandRules = [];
      return null;
    // Valkey lists this for every user, and its lines must be accepted as they are.
    case 'alldbs':
      return null;
    default:
      if (/^(?:db=|resetdbs$)/.test(keyword)) return 'Database permissions are not supported';
      if (/^[~%]/.test(rule)) return addKeyPattern(selector, rule);
      if (rule.startsWith('&')) return addChannelPattern(selector, rule.slice(1));
      if (!/^[+-]/.test(rule)) return SYNTAX;
      return addCommandRule(selector, keyword.slice(1), rule.startsWith('+'));
  }
}

function addKeyPattern(selector: Selector, rule: string): string | null {
  if (selector.allKeys) return formatPatternAfterAll('keys', 'patterns');
  const match = /^(?:~|%(RW?|WR?)(?:~|$))/i.exec(rule);
  if (match === null) return SYNTAX;
  const letters = match[1]?.toUpperCase();
  const access = letters === 'R' ? READ : letters === 'W' ? WRITE : READ_WRITE;
  const pattern = rule.slice(match[0].length);
  selector.keyPatterns.set(pattern, access | (selector.keyPatterns.get(pattern) ?? 0));
  return checkLimit(selector.keyPatterns.size, PATTERNS_MAX, 'key patterns');
}

function addChannelPattern(selector: Selector, pattern: string): string | null {
  if (selector.allChannels) return formatPatternAfterAll('channels', 'channels');
  selector.channelPatterns.add(pattern);
  return checkLimit(selector.channelPatterns.size, PATTERNS_MAX, 'channel patterns');
}

function formatPatternAfterAll(kind: string, items: string): string {
  return (
    `Adding a pattern after the * pattern (or the 'all${kind}' flag) is not valid and does not have any effect. ` +
    `Try 'reset${kind}' to start with an empty list of ${items}`
  );
}

function addCommandRule(selector: Selector, name: string, isAllowed: boolean): string | null {
  const error = validateCommandName(name, isAllowed);
  if (error !== null) return error;
  // The new rule overrides earlier ones for the same name and for its subcommands.
  const prefix = `${name}|`;
  selector.commandRules = selector.commandRules.filter(
    (rule) => rule.name !== name && !rule.name.startsWith(prefix),
  );
  const count = selector.commandRules.push({ isAllowed, name });
  return checkLimit(count, COMMAND_RULES_MAX, 'command rules');
}

function validateCommandName(name: string, isAllowed: boolean): string | null {
  if (name.startsWith('@')) return isCategory(name.slice(1)) ? null : UNKNOWN_NAME;
  if (findCommandId(name) >= 0 || isDiscoverableCommand(name)) return null;
  const bar = name.lastIndexOf('|');
  if (bar < 0) return UNKNOWN_NAME;
  const command = name.slice(0, bar);
  const argument = name.slice(bar + 1);
  if (!isDiscoverableCommand(command)) {
    const id = findCommandId(command);
    if (id < 0 || !isAllowed) return UNKNOWN_NAME;
    if (command.includes('|')) return 'Allowing first-arg of a subcommand is not supported';
    if (argument !== '' && SUBCOMMAND_COUNT[id] !== 0) return UNKNOWN_NAME;
  }
  // Redis accepts quotes here, and then crashes when it lists the user.
  return /^[!#-&(-~]+$/.test(argument) ? null : SYNTAX;
}

function checkLimit(count: number, limit: number, what: string): string | null {
  return count > limit ? `At most ${limit} ${what} are allowed` : null;
}

function toLowerAscii(text: string): string {
  return text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
