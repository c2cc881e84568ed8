// The one place that decides whether a client's principal may run a command.
//
// Invariant: a client's command is authorized with the arguments that the client sent, before it is prefixed, paused,
// queued, split or forwarded. A command inside UMFORWARD or UMCTL TRANSACTION is authorized again when it is unwrapped,
// a queued one at EXEC, and a paused one when it resumes. What the proxy then sends on its behalf is not checked.
//
// The fast path skips `authorize` only where the result is known: the principal has `PERMISSION.DATA` (otherwise
// `SLOW_PATH.AUTHORIZE` is set), the command has a single key, that key is not reserved, and the user's rules allow the
// command on that key with any arguments.
//
// In a cluster that is not a primary, `SLOW_PATH.ROLE` sends every command here.
//
// A client that shares the upstream's login has no rules here. See `serving/inherited-login.ts`.
//
// A reserved key is one of the proxy's internal keys. `session.acl` is `null` if there are no rules to enforce.
import type { AclDenial, AclUser } from '@undermoon/acl';
import {
  copyArgs,
  COMMAND_FLAG,
  COMMAND_ID,
  commandName,
  hasFlag,
  isArityOk,
  lookupCommand,
  resolveCommand,
  UNKNOWN_SUBCOMMAND,
} from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import {
  findDenial,
  getRequiredPermissions,
  isReportQuery,
  isServiceProbe,
} from '../auth/authorize.ts';
import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import { isTenantCommand } from '../auth/tenant-commands.ts';
import { checkDiscoveredRules, checkUserRules } from '../auth/user-rules.ts';
import { recordDenial } from '../commands/local/acl-log.ts';
import { reportDenial } from '../commands/local/report-denial.ts';
import { findDiscoveredCommand, getDiscoveryName } from '../forwarding/discovered-lookup.ts';
import { isDiscoveredArityOk } from '../protocol/discovered-command.ts';
import {
  arityReply,
  errorReply,
  unknownCommandReply,
  unknownSubcommandReply,
} from '../protocol/replies.ts';
import { isReservedKey } from '../protocol/reserved-names.ts';
import { hasUnsafeShebang } from '../lua/script-shebang.ts';
import type { Client } from '../request/context.ts';
import { checkDatabaseSelected } from '../request/refused-select.ts';
import { SLOW_PATH } from '../session/session.ts';
import type { Transaction } from '../session/transaction.ts';
import { checkClusterRole } from './cluster-role.ts';
import { checkReaderCommand } from './reader-port.ts';

const RULES_CHANGED = errorReply(
  "NOPERM the user's rules changed between MULTI and EXEC, so the transaction was not run",
);

const UNSAFE_SHEBANG = errorReply(
  'ERR the shebang line of a script cannot contain backslashes or carriage returns',
);

/** Commands that start a stream of data, and may wait for a server first. */
const STREAMING_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND_ID.CLIENT_TRACKING,
  COMMAND_ID.MONITOR,
  COMMAND_ID.PSUBSCRIBE,
  COMMAND_ID.SSUBSCRIBE,
  COMMAND_ID.SUBSCRIBE,
  COMMAND_ID.SYNC,
]);

/** The fast path's check of a command whose only key is `bytes[start, end)`. After `false`, `authorize` decides. */
export function isKeyAllowed(
  { session }: Client,
  id: number,
  bytes: Buffer,
  start: number,
  end: number,
): boolean {
  if (isReservedKey(bytes, start, end) && !hasPermissions(session.principal, PERMISSION.INTERNAL))
    return false;
  const { acl } = session;
  if (acl === null) return true;
  return (
    (session.tenant === null || isTenantCommand(id)) && acl.allowsSingleKey(id, bytes, start, end)
  );
}

/** Checks the command that the scanner has just read, without side effects. */
export function isAllowed(client: Client, scanner: RequestScanner, bytes: Buffer): boolean {
  const id = resolveCommand(bytes, scanner);
  const required = getPermissions(client, id, scanner, bytes);
  const { principal } = client.session;
  if (!hasPermissions(principal, required) || hasUnsafeShebang(id, bytes, scanner)) return false;
  return (
    checkUser(client, id, scanner, bytes) === null && checkDatabaseSelected(client, id) === null
  );
}

/**
 * Authorizes the command that the scanner has just read, and keeps what is needed to authorize it again later.
 * @returns The error reply, or `null` if the command may continue.
 */
export function authorize(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  id: number = resolveCommand(bytes, scanner),
): Buffer | null {
  const { session } = client;
  const { transaction, acl } = session;
  const error = findError(client, id, scanner, bytes);
  if (error !== null) return error;
  // Keep the arguments of a command that CLIENT PAUSE or a server may delay, in case the rules change meanwhile.
  const isDelayable = (session.slowPath & SLOW_PATH.PAUSE) !== 0 || mayWait(id);
  session.delayedCommand = isDelayable ? copyArgs(scanner, bytes) : null;
  // EXEC authorizes the queued commands again.
  if (transaction !== null) {
    transaction.permissions |= getPermissions(client, id, scanner, bytes);
    if (acl !== null) transaction.keepOriginal(copyArgs(scanner, bytes));
  }
  return null;
}

/**
 * Authorizes a command again, with the rights of this moment. It uses `context.secondScanner`.
 * @param args The command as the client sent it.
 */
export function reauthorize(client: Client, args: readonly (Buffer | string)[]): Buffer | null {
  const { secondScanner: scanner } = client.context;
  const bytes = encodeCommand(args);
  scanner.scan(bytes, 0, bytes.length);
  return findError(client, resolveCommand(bytes, scanner), scanner, bytes, true);
}

/** Like `reauthorize`, for a command that the client has sent. A denial is reported to plugins. */
export function reauthorizeOrReport(client: Client, args: readonly Buffer[]): Buffer | null {
  const error = reauthorize(client, args);
  if (error !== null) reportDenial(client, args, error);
  return error;
}

/**
 * Returns the `PERMISSION` bits that a command requires. Upstream mode has no control user, so the rules of the
 * client's user decide who may read reports.
 */
function getPermissions(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): number {
  const isOpen = isReportQuery(id, bytes, scanner) && client.context.options.upstream !== null;
  return isOpen ? PERMISSION.DATA : getRequiredPermissions(id, bytes, scanner);
}

/** Checks whether a command can wait for a server, during which time the user's rules may change. */
function mayWait(id: number): boolean {
  return id >= 0 && (hasFlag(id, COMMAND_FLAG.BLOCKING) || STREAMING_COMMANDS.has(id));
}

/**
 * Checks the principal's permissions, the user's ACL rules, the cluster's role and the restrictions of the port, in that order.
 * @param isAgain True if the command has been authorized before, and is now queued or waiting.
 * @returns The error reply, or `null` if the command is allowed.
 */
function findError(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
  isAgain = false,
): Buffer | null {
  const { session } = client;
  const { principal, transaction } = session;
  // In upstream mode, the commands between proxies do not exist, except for those that read reports.
  const isProxyCommand = id === COMMAND_ID.UMCTL || id === COMMAND_ID.UMFORWARD;
  if (
    isProxyCommand &&
    client.context.options.upstream !== null &&
    !isReportQuery(id, bytes, scanner)
  ) {
    return unknownCommandReply(copyArgs(scanner, bytes));
  }
  const required = getPermissions(client, id, scanner, bytes);
  const isExec = id === COMMAND_ID.EXEC && transaction !== null;
  // EXEC is authorized for everything that it runs, with the permissions of that moment.
  const error = findDenial(principal, isExec ? required | transaction.permissions : required);
  if (error === null) {
    const denial = checkUser(client, id, scanner, bytes, isAgain);
    if (denial !== null) return recordDenial(client, denial, bytes, scanner);
    // A server may quote the shebang in an error, where a line break would forge replies on a shared connection.
    if (hasUnsafeShebang(id, bytes, scanner)) return UNSAFE_SHEBANG;
    const roleError = checkClusterRole(client, id, scanner, bytes);
    if (roleError !== null) return roleError;
    const readerError = session.isReader ? checkReaderCommand(client, id, scanner, bytes) : null;
    if (readerError !== null) return readerError;
    // `checkDatabaseSelected` rejects data commands after a SELECT that the proxy has refused.
    return isExec ? reauthorizeQueued(client, transaction) : checkDatabaseSelected(client, id);
  }
  // Redis reports a wrong name or arity before a missing login.
  if (id >= 0 && !isArityOk(id, scanner.argc)) return arityReply(commandName(id));
  if (id >= 0 || session.isAuthenticated) return error;
  const args = copyArgs(scanner, bytes);
  return id === UNKNOWN_SUBCOMMAND ? unknownSubcommandReply(args) : unknownCommandReply(args);
}

/** Applies the user's rules. A command with a wrong name or arity passes, because it is rejected later. */
function checkUser(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
  isAgain = false,
): AclDenial | null {
  const { acl, principal, tenant } = client.session;
  // The health check UMCTL PROBE is exempt from all rules.
  if (acl === null || isServiceProbe(id, bytes, scanner)) return null;
  if (id < 0) return checkDiscovered(client, acl, scanner, bytes, isAgain);
  // Coordinators that have no password are the default user, whose rules must not lock them out.
  if (id === COMMAND_ID.UMCTL && hasPermissions(principal, PERMISSION.CONTROL)) return null;
  if (!isArityOk(id, scanner.argc)) return null;
  return tenant === null || isTenantCommand(id)
    ? checkUserRules(acl, id, bytes, scanner)
    : { reason: 'command', command: commandName(id), index: 0 };
}

/** Applies the user's rules to a command that is not in the command table. Returns `null` if it may continue. */
function checkDiscovered(
  { context }: Client,
  acl: AclUser,
  scanner: RequestScanner,
  bytes: Buffer,
  isAgain: boolean,
): AclDenial | null {
  const container = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  const name = getDiscoveryName(scanner, bytes, container);
  // No server is ever asked about such a name, so the command is rejected as unknown later.
  if (name === null) return null;
  const command = findDiscoveredCommand(context, name, scanner, bytes);
  // Without a description, the rules cannot be applied. A new command may continue, because it is authorized again
  // after the lookup. A command that is being reauthorized gets no further check, so it is denied.
  if (command === null || command === undefined) {
    return isAgain ? { reason: 'command', command: name, index: 0 } : null;
  }
  if (!isDiscoveredArityOk(command, scanner.argc)) return null;
  return checkDiscoveredRules(acl, command, bytes, scanner);
}

/** Unlike in Redis, one denied command discards the whole transaction, so that it never runs in part. */
function reauthorizeQueued(client: Client, transaction: Transaction): Buffer | null {
  const { acl } = client.session;
  if (acl === null || transaction.isAborted || !transaction.hasChangedRules) return null;
  for (let i = 0; i < transaction.count; i++) {
    const args = transaction.getOriginal(i);
    // The commands of a user with all rights are not kept, so they cannot be checked.
    const error = args === null ? RULES_CHANGED : reauthorize(client, args);
    if (error !== null) return error;
  }
  return null;
}
