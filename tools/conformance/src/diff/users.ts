import type { ProxyServerOptions } from '@undermoon/proxy-core';

export const USERS = ['default', 'acl', 'tenant'] as const;
/** The kind of user that the connections log in as. The reference has an ACL user with the same rights. */
export type User = (typeof USERS)[number];

export const TENANT_PREFIX = 'acme:';
/** The login of the ACL user and of the tenant. */
export const LOGIN = ['AUTH', 'app', 'secret'] as const;
export const ADMIN_LOGIN = ['AUTH', 'default', 'any'] as const;

/** Denies some commands of each shape, and writes to a quarter of the generated keys: those that end with 3. */
const RULES = '+@all -strlen -hsetnx -sdiff -touch -object|freq allchannels %R~* ~*[^3]';

/** What the proxy denies to every tenant, whatever its rules. See docs/libraries/multi-tenancy.md. */
const TENANT_DENIALS = `-@admin -acl -asking -client|help -cluster -config -function -latency -memory -module
  -object|help -pubsub|help -readonly -readwrite -script -slowlog -xgroup|help -xinfo|help
  +acl|whoami +client|list +memory|usage +script|exists +script|load`;

/** These scan the keys of all servers, which a tenant cannot do in a transaction. */
export const TENANT_SCANS: ReadonlySet<string> = new Set(['flushall', 'flushdb', 'randomkey']);

/** Returns the ACL SETUSER command that gives a server a user with the rights of `user`. */
export function buildSetUser(user: Exclude<User, 'default'>): string[] {
  const rules = user === 'tenant' ? `${RULES} ${TENANT_DENIALS}` : RULES;
  return ['ACL', 'SETUSER', LOGIN[1], 'on', `>${LOGIN[2]}`, ...rules.split(/\s+/)];
}

/** The options of a proxy on which `LOGIN` makes a client a tenant. */
export const TENANT_OPTIONS: ProxyServerOptions = {
  controlPassword: 'control-secret',
  authenticate: ({ username }) =>
    username === LOGIN[1]
      ? { user: username, keyPrefix: TENANT_PREFIX, rules: RULES }
      : { user: 'default' },
};

/** Returns the commands that cannot be compared for a user. */
export function listExcludedCommands(user: User, isValkey: boolean): readonly string[] {
  if (user === 'default') return [];
  // The first three can change the user. ACL LIST prints the rules in an order that depends on the server.
  const names = ['auth', 'hello', 'reset', 'acl|list'];
  // Unlike the proxy, Valkey 9.1 lets HGETEX change a key that the user may only read.
  if (isValkey) names.push('hgetex');
  // A tenant's DBSIZE omits expired keys.
  return user === 'tenant' ? [...names, 'dbsize'] : names;
}
