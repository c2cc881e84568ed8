// The authorization gate.
//
// Invariant: a client's command passes the gate with the arguments that the client sent, before it is prefixed, paused,
// queued, split or forwarded. A command inside UMFORWARD or UMCTL TRANSACTION passes it again when it is unwrapped.
//
// The fast path skips the gate only where the result is known: the principal has `PERMISSION.DATA` (otherwise
// `SLOW_PATH.AUTHORIZE` is set), the command has a single key, and that key is not reserved.
import {
  copyArgs,
  COMMAND_ID,
  commandName,
  isArityOk,
  resolveCommand,
  UNKNOWN_SUBCOMMAND,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { findDenial, getRequiredPermissions } from '../auth/authorize.ts';
import { arityReply, unknownCommandReply, unknownSubcommandReply } from '../protocol/replies.ts';
import type { Client } from '../request/proxy-context.ts';

/**
 * Authorizes the command that the scanner has just read.
 * @returns The error reply, or `null` if the command may continue.
 */
export function authorize(
  { session }: Client,
  scanner: RequestScanner,
  bytes: Buffer,
): Buffer | null {
  const { principal, transaction } = session;
  const id = resolveCommand(bytes, scanner);
  let required = getRequiredPermissions(id, bytes, scanner);
  // EXEC is authorized for everything that it runs, with the permissions of that moment.
  if (id === COMMAND_ID.EXEC && transaction !== null) required |= transaction.permissions;
  const denial = findDenial(principal, required);
  if (denial === null) {
    if (transaction !== null) transaction.permissions |= required;
    return null;
  }
  // Redis reports a wrong name or arity before a missing login.
  if (id >= 0) return isArityOk(id, scanner.argc) ? denial : arityReply(commandName(id));
  if (session.isAuthenticated) return denial;
  const args = copyArgs(scanner, bytes);
  return id === UNKNOWN_SUBCOMMAND ? unknownSubcommandReply(args) : unknownCommandReply(args);
}
