import {
  COMMAND_FLAG,
  COMMAND_ID,
  findKeys,
  hasFlag,
  isArityOk,
  isForwarded,
  isScript,
  lookupCommand,
  slotOfKeys,
  wordAt,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { concernsValues } from '../protocol/compressed-arguments.ts';
import { scriptWrites } from './script-flags.ts';
import { SLOW_PATH } from '../session/session.ts';
import type { Client, AnsweredClient, Span } from '../request/proxy-context.ts';

// Cold path: only for READONLY and READWRITE.
/** Switches the mode for READONLY, READWRITE and RESET. It counts from the next command on. */
export function setReadonly(client: AnsweredClient, isReadonly: boolean): void {
  const { session, context } = client;
  const { port, isRedirected } = session;
  const usual = context.contextOf({ port, isRedirected, isReadonly: false, isToldMoves: false });
  // Clients of the plain port have no such mode.
  if (usual.isPlain) return;
  session.isReadonly = isReadonly;
  if (isReadonly) session.slowPath |= SLOW_PATH.READONLY;
  else session.slowPath &= ~SLOW_PATH.READONLY;
  client.context = context.contextOf(session);
}

/**
 * The fast path for a client in READONLY mode: the index of the server for the command's key; negative: the slow path
 * has to look.
 */
export function readonlyTarget(client: Client, scanner: RequestScanner, bytes: Buffer): number {
  if (client.session.slowPath !== SLOW_PATH.READONLY) return -1;
  const id = lookupCommand(bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  client.session.lastCommand = id;
  if (id < 0 || !isArityOk(id, scanner.argc) || !isForwarded(id) || isScript(id)) return -1;
  const { keys, slots, owners, compression } = client.context;
  if (compression !== null && concernsValues(id)) return -1;
  if (findKeys(id, bytes, scanner, keys) <= 0) return -1;
  const slot = slotOfKeys(bytes, scanner, keys);
  if (slot < 0) return -1;
  const target = slots[slot]!;
  return target >= owners.localNodes.length && hasFlag(id, COMMAND_FLAG.WRITE) ? -1 : target;
}

/**
 * Whether a command needs the master of its keys even in READONLY mode: it writes, or runs a script that declares
 * that it may write. A function counts as one that may write, because the proxy does not know its code.
 */
export function needsMaster(
  { context }: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  id: number,
): boolean {
  if (context.groups.length === context.owners.localNodes.length) return true;
  if (hasFlag(id, COMMAND_FLAG.WRITE)) return true;
  switch (id) {
    case COMMAND_ID.FCALL:
      return true;
    case COMMAND_ID.EVAL:
      return scriptWrites(bytes, scanner.argStart[1]!, scanner.argEnd[1]!);
    case COMMAND_ID.EVALSHA: {
      const body = context.scripts.bodyOf(wordAt(bytes, scanner, 1));
      return body !== null && scriptWrites(body, 0, body.length);
    }
    default:
      return false;
  }
}
