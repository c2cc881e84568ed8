// The exchanges that give a connection its binding. They are generators without I/O, so the handshake and `rebind.ts`
// share them.
//
// Another proxy gets the whole binding in one UMCTL BIND.
import { hashPassword } from '@undermoon/acl/internal';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import { omitEchoedArguments } from '@undermoon/resp/internal';
import { toServerDatabase } from '@undermoon/slots/internal';
import { limitToLogin } from '../lua/login-limits.ts';
import { buildMirrorRules, PROXY_COMMANDS } from '../lua/mirror-rules.ts';
import { type Binding, buildBindCommand, type Mirror } from '../protocol/binding.ts';
import { NOT_BOUND } from '../protocol/failure-replies.ts';
import { hideMirrorName } from '../protocol/script-user.ts';
import type { BackendKind } from '../routing/backend-kind.ts';

/**
 * Yields commands to send together, and is resumed with their replies. It returns `null` on success, or the error text.
 * That starts with `NOT_BOUND` unless another attempt may succeed.
 */
export type Steps = Generator<readonly (readonly string[])[], string | null, readonly RespValue[]>;

export interface BindTarget {
  readonly kind: BackendKind;
  /** True for an upstream server, which the proxy does not manage. */
  readonly isExternal?: boolean;
}

/** The ACL selector that every mirror has in addition to its own rules. */
const PROXY_SELECTOR = `(~* resetchannels +${PROXY_COMMANDS.join(' +')})`;
/** Errors that say nothing about the backend's support for a binding. */
const TRANSIENT = /^(?:BUSY|LOADING|MASTERDOWN|NOAUTH|ERR max number of clients) /;

/**
 * Returns the number of a client's database on a server. On a managed server, the numbers skip the database that has
 * the proxies' own keys.
 */
export function getServerDatabase(target: BindTarget, database: number): number {
  return target.isExternal === true ? database : toServerDatabase(database);
}

/** Binds a new connection, which is in database 0 as the proxy's own user. */
export function* bindConnection(target: BindTarget, binding: Binding): Steps {
  const error = yield* selectAndLogIn(target, binding);
  // Commands other than scripts use a mirror only while its last login has succeeded.
  if (binding.mirror !== null) binding.mirror.isConfirmed = error === null;
  return error;
}

function* selectAndLogIn(target: BindTarget, binding: Binding): Steps {
  const { database, mirror } = binding;
  if (target.kind.isProxy) return checkBind(findError(yield [buildBindCommand(binding)]));
  const serverDatabase = getServerDatabase(target, database);
  const error = database === 0 ? null : yield* selectDatabase(serverDatabase);
  if (error !== null || mirror === null) return error;
  // AUTH keeps the database. It is sent alone, because Redis 8 may not reply to one that fails in a pipeline.
  return (
    (yield* createMirror(target, mirror, serverDatabase)) ??
    findError(yield [['AUTH', mirror.name, mirror.password]])
  );
}

function* selectDatabase(serverDatabase: number): Steps {
  const replies = yield [
    ['SELECT', String(serverDatabase)],
    ['INFO', 'server'],
  ];
  // Kvrocks accepts SELECT, but stays in database 0.
  const isKvrocks = /^kvrocks_version:/m.test((replies[1] && getReplyText(replies[1])) ?? '');
  return isKvrocks
    ? `${NOT_BOUND}: Kvrocks has only database 0`
    : checkSelect(findError(replies), serverDatabase);
}

/**
 * Creates a mirror, or gives it the same rules again. A server rejects a rule for a command or category that it does
 * not have, so each name is first tried on a disabled user. The result is never remembered: it can change with a
 * restart.
 */
export function* createMirror(
  target: BindTarget,
  { user, name, password }: Mirror,
  database: number,
): Steps {
  const limit = target.isExternal === true ? yield* readLoginLimits() : null;
  if (typeof limit === 'string') return limit;
  const rules = [...buildMirrorRules(user, database), PROXY_SELECTOR];
  // Split the rules into ACL selectors: first the root rules, then each group in parentheses. On an upstream, each
  // selector is reduced to the rights of the proxy's own login.
  const selectors = [
    rules.filter((rule) => !rule.startsWith('(')),
    ...rules.filter((rule) => rule.startsWith('(')).map((rule) => rule.slice(1, -1).split(' ')),
  ].map((selector) => limit?.(selector) ?? selector);
  const names = [...new Set(selectors.flat().flatMap((rule) => getName(rule) ?? []))];
  const probe = `${name}:probe`;
  const probes = names.map((each) => ['ACL', 'SETUSER', probe, 'reset', `+${each}`]);
  const replies = yield [...probes, ['ACL', 'DELUSER', probe]];
  const unknown = new Set(names.filter((_, i) => isUnknownName(replies[i])));
  // Put the rules together again, without the names that the server has rejected.
  const known = selectors.flatMap((selector, index) => {
    const kept = selector.filter((rule) => !unknown.has(getName(rule) ?? ''));
    return index === 0 ? kept : `(${kept.join(' ')})`;
  });
  const login = ['reset', 'on', `#${hashPassword(password)}`];
  return explain(
    findError(yield [['ACL', 'SETUSER', name, ...login, ...known]]),
    'scripts need a server on which the proxy can create ACL users, but ACL SETUSER failed',
  );
}

/** Returns how to limit a mirror to the rights of the connection's user, or the error text. */
function* readLoginLimits(): Generator<
  readonly (readonly string[])[],
  NonNullable<ReturnType<typeof limitToLogin>> | string,
  readonly RespValue[]
> {
  const [whoami] = yield [['ACL', 'WHOAMI']];
  const [reply] =
    whoami?.type === 'error' ? [whoami] : yield [['ACL', 'GETUSER', getReplyText(whoami) ?? '']];
  if (reply?.type === 'error') {
    const reason = 'scripts need an upstream login that may run ACL WHOAMI and ACL GETUSER';
    return explain(omitEchoedArguments(reply.value), reason) ?? reason;
  }
  const values = reply?.type === 'map' ? reply.entries.flat() : getReplyItems(reply);
  const items = values.map((value) => getReplyText(value) ?? '');
  // `items` alternates between field names and values.
  const get = (field: string): string =>
    items.find((_, i) => i % 2 === 1 && items[i - 1] === field) ?? '';
  return (
    limitToLogin({ commands: get('commands'), keys: get('keys'), channels: get('channels') }) ??
    `${NOT_BOUND}: upstream_script_users needs an upstream login with access to all keys (~*); restrict the keys of the clients' users instead`
  );
}

/** Explains the error of UMCTL BIND, if there is one. */
export function checkBind(error: string | null): string | null {
  return explain(error, 'the proxy that serves it rejected the database or the user');
}

/** Explains the error of SELECT, if there is one. */
export function checkSelect(error: string | null, serverDatabase: number): string | null {
  const needed = `the server must allow SELECT and have "databases ${serverDatabase + 1}" or more`;
  return explain(error, needed);
}

/** Marks an error as permanent and adds the reason. Success (`null`) and transient errors stay as they are. */
function explain(error: string | null, reason: string): string | null {
  return error === null || TRANSIENT.test(error) ? error : `${NOT_BOUND}: ${reason}: ${error}`;
}

/** Returns `null` if the first reply is OK, or else an error text that is safe to show to a client. */
function findError([reply]: readonly RespValue[]): string | null {
  if (reply?.type === 'error') return hideMirrorName(omitEchoedArguments(reply.value));
  return reply?.type === 'simple' && reply.value === 'OK' ? null : 'unexpected reply';
}

/** Returns the command or category of a rule such as `+get` or `-@admin`, or `null` for any other rule. */
function getName(rule: string): string | null {
  return /^[+-]/.test(rule) ? rule.slice(1) : null;
}

function isUnknownName(reply: RespValue | undefined): boolean {
  return reply?.type === 'error' && reply.value.endsWith('Unknown command or category name in ACL');
}
