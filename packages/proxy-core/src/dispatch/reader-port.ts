// Keeps the clients of the reader port from changing anything. Any of their commands may run on a master, so this cannot
// be left to the replicas.
import {
  argumentIs,
  COMMAND_ID,
  commandName,
  getArgViews,
  isArityOk,
  isScript,
  isWritingScript,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { isServiceProbe } from '../auth/authorize.ts';
import { isDiscoveredReaderCommand, isReaderCommand } from '../auth/reader-commands.ts';
import { findCachedCommand } from '../forwarding/discovered-lookup.ts';
import { isDiscoveredArityOk } from '../protocol/discovered-command.ts';
import { errorReply, isError, REPLY_READONLY, splitElements } from '../protocol/replies.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';

/** The commands that a replica rejects with another error than READONLY. */
const ERRORS: ReadonlyMap<number, Buffer> = new Map([
  [COMMAND_ID.WAIT, errorReply('ERR WAIT cannot be used with replica instances.')],
  [COMMAND_ID.WAITAOF, errorReply('ERR WAITAOF cannot be used with replica instances.')],
]);

/** The errors of a server for a script that writes although it was called in its `_RO` form. */
const SCRIPT_WRITE =
  /^-ERR (?:Write commands are not allowed from read-only scripts|Can not execute a script with write flag using \*_ro command)\.?/;
const ARRAY_MARKER = 0x2a;

/** Returns the error for a command that the reader port does not run, or else `null`. */
export function checkReaderCommand(
  { context }: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): Buffer | null {
  if (id >= 0) {
    // A wrong arity gets its own error later. UMCTL PROBE is a health check, which this port answers too.
    if (!isArityOk(id, scanner.argc) || isServiceProbe(id, bytes, scanner)) return null;
    const isReset =
      id === COMMAND_ID.ACL_LOG && scanner.argc > 2 && argumentIs('RESET', bytes, scanner, 2);
    return isReaderCommand(id) && !isReset ? null : (ERRORS.get(id) ?? REPLY_READONLY);
  }
  // The command table lacks this command. If no server has described it yet, it is checked again after the lookup.
  const command = findCachedCommand(context, scanner, bytes);
  if (!command || !isDiscoveredArityOk(command, scanner.argc)) return null;
  return isDiscoveredReaderCommand(command) ? null : REPLY_READONLY;
}

/**
 * Returns EVAL, EVALSHA or FCALL in its `_RO` form, with `scanner` positioned on it, or `null` for any other command.
 */
export function toReadOnlyCall(id: number, scanner: RequestScanner, span: Span): Span | null {
  if (id < 0 || !isWritingScript(commandName(id)) || !isArityOk(id, scanner.argc)) return null;
  const [, ...args] = getArgViews(scanner, span.bytes);
  const bytes = encodeCommand([`${commandName(id)}_ro`, ...args]);
  return { bytes, start: 0, end: scanner.scan(bytes, 0, bytes.length) };
}

type Transform = (reply: Buffer) => Buffer;

/** Extends the transform of a reply, so that a script which tries to write fails with READONLY, as on a replica. */
export function addReadonlyErrors(
  { session: { transaction } }: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  inner: Transform | null,
): Transform | null {
  const id = resolveCommand(bytes, scanner);
  const runsScripts =
    transaction === null
      ? id >= 0 && isScript(id)
      : id === COMMAND_ID.EXEC && transaction.hasScripts;
  return runsScripts ? (reply) => translateErrors(inner?.(reply) ?? reply) : inner;
}

/** Applies `translateError` to a reply, or to each element of an array such as the reply to EXEC. */
function translateErrors(reply: Buffer): Buffer {
  if (reply[0] !== ARRAY_MARKER || !reply.includes('-ERR ')) return translateError(reply);
  const header = reply.subarray(0, reply.indexOf('\n') + 1);
  return Buffer.concat([header, ...splitElements(reply).map(translateError)]);
}

/** Replaces the error for a write in a read-only script with READONLY. Other replies stay as they are. */
function translateError(reply: Buffer): Buffer {
  if (!isError(reply)) return reply;
  const text = reply.toString('latin1').replace(SCRIPT_WRITE, String(REPLY_READONLY).trimEnd());
  return Buffer.from(text, 'latin1');
}
