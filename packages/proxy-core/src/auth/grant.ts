import { type AclUser, compileUser, formatDefinition, parseDefinition } from '@undermoon/acl';
import { validateUserName } from '@undermoon/acl/internal';
import { err, findUnknownOption, ok, type Outcome } from '@undermoon/runtime';
import { findPrefixError, type Tenant } from '../protocol/tenant.ts';
import { DEFAULT_USER } from './user-table.ts';

/**
 * What a connection may do. It needs at least one of `user`, `rules` and `keyPrefix`.
 * @typeParam Data The type of `data`.
 */
export interface Grant<Data = unknown> {
  /**
   * Without `rules`, the name of an existing ACL user, whose current rules and limits apply. With `rules`, only a
   * label for `ACL WHOAMI`, `CLIENT LIST` and `ACL LOG`. Names that start with "undermoon" are reserved. Default:
   * "default".
   */
  readonly user?: string | undefined;
  /**
   * Permissions in the syntax of `ACL SETUSER`, such as `"~cache:* &* +@read"`, without passwords. Patterns are
   * relative to the prefixes. Default: those of `user`, or all permissions if there is only a `keyPrefix`.
   */
  readonly rules?: string | undefined;
  /**
   * Makes the client a tenant: the proxy adds this prefix to its keys, such as `"acme:"`, and denies commands that
   * concern the whole server. It has at most 128 ASCII letters, digits and `_-.:/@|=+`, and optionally one `{hash
   * tag}`. It ends with a colon, and has as many colons as the option `prefixSegments` says (default: one). The cluster
   * port does not support it.
   */
  readonly keyPrefix?: string | undefined;
  /** The prefix of the tenant's Pub/Sub channels, in the same format. It requires `keyPrefix`. Default: `keyPrefix`. */
  readonly channelPrefix?: string | undefined;
  /**
   * When the proxy closes the connection unless it has logged in again, as a date or in milliseconds since the Unix
   * epoch. Default: never.
   */
  readonly expiresAt?: number | Date | undefined;
  /** Becomes `ClientInfo.data`. With several threads, the result of `authenticate` must support `structuredClone`. */
  readonly data?: Data | undefined;
}

/** A validated grant. It is plain data, so it can be sent to another thread. */
export interface ParsedGrant {
  readonly user: string;
  /** A canonical ACL definition, or `null` if the rules are those of the ACL user. */
  readonly rules: string | null;
  /** The prefixes of the client's keys and channels, or `null` if it has none. */
  readonly tenant: Tenant | null;
  /** `Infinity` if the grant never expires. */
  readonly expiresAtMs: number;
  readonly data: unknown;
}

const FIELDS = Object.keys({
  user: 0,
  rules: 0,
  keyPrefix: 0,
  channelPrefix: 0,
  expiresAt: 0,
  data: 0,
} satisfies Record<keyof Grant, 0>);

const ALL_PERMISSIONS = '~* &* +@all';
/**
 * As milliseconds this is in 1973, and as seconds in the year 5138. A smaller `expiresAt` was given in seconds by
 * mistake.
 */
const EXPIRY_MS_MIN = 1e11;
const COMPILED_RULES_MAX = 1000;

/** Caches compiled rules by their text, least recently used first. */
const compiled = new Map<string, AclUser>();

/** Validates a grant from an application. An error message names the field, and never contains a password. */
export function parseGrant(
  input: unknown,
  prefixSegments: number,
): Outcome<ParsedGrant, 'INVALID'> {
  if (typeof input !== 'object' || input === null) return err('INVALID', 'expected an object');
  const error = findUnknownOption(input, FIELDS) ?? findFieldError(input, prefixSegments);
  if (error !== null) return err('INVALID', error);
  const { user, keyPrefix, channelPrefix, expiresAt, data, ...grant }: Grant = input;
  // A grant with only a key prefix may do everything within it. `null` uses the rules of the named user.
  const text = grant.rules ?? (user === undefined ? ALL_PERMISSIONS : null);
  const rules = text === null ? ok(null) : parseRules(text);
  if (!rules.ok) return rules;
  return ok({
    user: user ?? DEFAULT_USER,
    rules: rules.value,
    tenant:
      keyPrefix === undefined ? null : { keyPrefix, channelPrefix: channelPrefix ?? keyPrefix },
    expiresAtMs: Number(expiresAt ?? Infinity),
    data,
  });
}

/** Compiles the `rules` of a parsed grant. The most recently used results are cached. */
export function compileRules(definition: string): AclUser {
  const acl = compiled.get(definition) ?? compileUser(definition);
  compiled.delete(definition);
  compiled.set(definition, acl);
  if (compiled.size > COMPILED_RULES_MAX) {
    const [oldest = ''] = compiled.keys();
    compiled.delete(oldest);
  }
  return acl;
}

function findFieldError(grant: Grant, prefixSegments: number): string | null {
  const { user, rules, keyPrefix, channelPrefix, expiresAt } = grant;
  for (const [name, value] of Object.entries({ user, rules, keyPrefix, channelPrefix })) {
    if (value === undefined) continue;
    if (typeof value !== 'string') return `${name} must be a string`;
    const error = name.endsWith('Prefix') ? findPrefixError(value, prefixSegments) : null;
    if (error !== null) return `${name} ${error}`;
  }
  // Otherwise a missing claim in a token could turn into a grant of everything.
  if ((user ?? rules ?? keyPrefix) === undefined) return 'expected user, rules or keyPrefix';
  if (channelPrefix !== undefined && keyPrefix === undefined) {
    return 'channelPrefix requires keyPrefix';
  }
  const nameError = user === undefined ? null : validateUserName(user);
  if (nameError !== null) return `user: ${nameError}`;
  const isTime = typeof expiresAt === 'number' || typeof expiresAt === 'object';
  return expiresAt === undefined || (isTime && Number(expiresAt) >= EXPIRY_MS_MIN)
    ? null
    : 'expiresAt must be a Date, or milliseconds (not seconds) since the Unix epoch';
}

function parseRules(text: string): Outcome<string, 'INVALID'> {
  const parsed = parseDefinition(text.trim().replaceAll(/[\t-\r ]+/g, ' '));
  if (!parsed.ok) return err('INVALID', `rules: ${parsed.message}`);
  if (parsed.value.passwordHashes.size > 0) return err('INVALID', 'rules cannot have passwords');
  return ok(formatDefinition({ ...parsed.value, isEnabled: true }));
}
