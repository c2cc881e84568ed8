import { RESERVED_KEY_PREFIX } from './reserved-names.ts';

/**
 * A group of clients whose keys and channels are stored under prefixes that they never see. Both prefixes have passed
 * `findPrefixError`, so they have no character that is special in a pattern or an ACL rule.
 */
export interface Tenant {
  readonly keyPrefix: string;
  readonly channelPrefix: string;
}

const PREFIX_LENGTH_MAX = 128;
const CHARACTERS = /^[\w.:/@|=+{}-]*$/;
const AT_MOST_ONE_HASH_TAG = /^[^{}]*(?:\{[^{}]+\}[^{}]*)?$/;
const RESERVED = /^(?:undermoon|__)/i;

/**
 * Validates a prefix. All prefixes end with a colon and have the same number of colons, so none can start with
 * another, whatever text an application builds them from.
 * @returns The reason why the prefix is invalid, or `null`.
 */
export function findPrefixError(prefix: string, segments: number): string | null {
  if (prefix.length > PREFIX_LENGTH_MAX) return `is longer than ${PREFIX_LENGTH_MAX} characters`;
  if (!CHARACTERS.test(prefix)) return 'may contain only ASCII letters, digits and _-.:/@|=+{}';
  if (!AT_MOST_ONE_HASH_TAG.test(prefix)) return 'may contain braces only as one hash tag';
  if (RESERVED.test(prefix)) return 'must not start with "undermoon" or "__"';
  if (!prefix.endsWith(':')) return 'must end with ":"';
  const found = prefix.split(':').slice(0, -1);
  if (found.includes('')) return 'has an empty segment';
  return found.length === segments
    ? null
    : `has ${found.length} segments, but the option prefixSegments is ${segments}`;
}

export function isSameTenant(a: Tenant | null, b: Tenant | null): boolean {
  return a?.keyPrefix === b?.keyPrefix && a?.channelPrefix === b?.channelPrefix;
}

/** Returns the name that a client uses for a stored key, or `null` if the key is internal or not the tenant's. */
export function toClientKey(tenant: Tenant | null, stored: string): string | null {
  if (tenant === null) return stored.startsWith(RESERVED_KEY_PREFIX) ? null : stored;
  return stored.startsWith(tenant.keyPrefix) ? stored.slice(tenant.keyPrefix.length) : null;
}

/** Removes a tenant's prefix from one of its channels or patterns. Without a tenant, the name is unchanged. */
export function toClientChannel(tenant: Tenant | null, stored: string): string {
  return tenant === null ? stored : stored.slice(tenant.channelPrefix.length);
}
