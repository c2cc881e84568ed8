import {
  findKeys,
  isArityOk,
  isForwarded,
  lookupCommand,
  singleKeyIndex,
  slotOfKeys,
} from '@undermoon/commands';
import {
  encodeCommand,
  isHttpCommand,
  MALFORMED,
  type RequestScanner,
  splitInline,
  UNBALANCED_QUOTES_TEXT,
} from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { concernsValues } from '../protocol/compressed-arguments.ts';
import { errorReply } from '../protocol/replies.ts';
import { isReservedKey } from '../protocol/reserved-names.ts';
import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import { SLOT_HELD } from '../routing/routing-table.ts';
import { forwardRun } from '../forwarding/forward-run.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';
import { hasDatabases, inDatabase } from './databases.ts';
import { authorize } from './gate.ts';
import { answerOther, deny } from './slow-path.ts';
import type { Client, Span } from '../request/proxy-context.ts';
import { readonlyTarget } from '../forwarding/readonly-mode.ts';
import { isScriptThere } from '../commands/scripts/script-calls.ts';

/**
 * Finds the commands in `bytes[start, length)` and sends each to its server. Consecutive commands for one server are
 * sent as one piece of the original bytes. Returns the offset of the first byte that was not used: there an
 * unfinished command begins, or the client has to wait.
 */
export function dispatch(client: Client, bytes: Buffer, start: number, length: number): number {
  const { signal, loop, monitor } = client.context;
  if (signal.word[0] !== signal.seen) signal.take();
  const { scanner, heads } = loop;
  let pos = start;
  let runStart = start;
  let runCount = 0;
  let runTarget = -1;
  let end = 0;
  /** Whether the last command was known by its head. All others are noted at the session where they are looked up. */
  let isByHead = false;
  let isUsual = isUnobserved(client);
  let isAccepting = client.isAccepting;
  while (pos < length && isAccepting) {
    let target = -1;
    const rest = isUsual ? heads.find(bytes, pos, length) : -1;
    if (rest >= 0) {
      end = scanner.scanRest(bytes, rest, length, heads.argsLeft);
      if (end >= 0) target = ownerOf(client, bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
    }
    if (target >= 0) isByHead = true;
    else {
      end = scanner.scan(bytes, pos, length);
      if (end < 0) break;
      isByHead = false;
      target = localTarget(client, scanner, bytes, pos);
    }
    if (isUsual && target >= 0 && target === runTarget) {
      runCount++;
      pos = end;
      continue;
    }
    // An inline command comes here once more in the usual form, and is shown then.
    const line = monitor.isOn && !scanner.isInline ? monitor.lineOf(client, scanner, bytes) : null;
    if (target < 0 || target !== runTarget) {
      if (runCount > 0) forwardRun(client, bytes, runStart, pos, runTarget, runCount);
      runStart = pos;
      runCount = 0;
      runTarget = target;
    }
    if (target >= 0) runCount++;
    else if (target === SLOT_HELD) {
      client.context.park(client);
      break;
    } else if (!dispatchOther(client, scanner, { bytes, start: pos, end })) break;
    if (line !== null) monitor.show(client, line);
    pos = end;
    isUsual = isUnobserved(client);
    isAccepting = client.isAccepting;
  }
  if (runCount > 0) forwardRun(client, bytes, runStart, pos, runTarget, runCount);
  if (isByHead) client.session.lastCommand = heads.id;
  if (end === MALFORMED) failProtocol(client, scanner.errorText);
  return pos;
}

/** Reports a protocol error after all replies that are owed, and closes the connection. */
export function failProtocol(client: Client, text: string): void {
  client.reply(errorReply(`ERR ${text}`));
  client.endAfterReplies();
}

/** Whether only the key of a command matters, so that consecutive commands may be sent together. */
function isUnobserved({ session, context }: Client): boolean {
  return session.slowPath === 0 && context.compression === null && !context.monitor.isOn;
}

/** The server of a command's only key. Negative: the slow path decides, which includes the gate for a reserved key. */
function ownerOf(client: Client, bytes: Buffer, keyStart: number, keyEnd: number): number {
  const isReserved = isReservedKey(bytes, keyStart, keyEnd);
  if (isReserved && !hasPermissions(client.session.principal, PERMISSION.INTERNAL)) return -1;
  return client.context.slots[keySlot(bytes, keyStart, keyEnd)]!;
}

/** The fast path: the index of the local server that serves the command's key; negative: the slow path has to look. */
function localTarget(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  start: number,
): number {
  if (scanner.argc === 0) return -1;
  if (client.session.slowPath !== 0) {
    const target = readonlyTarget(client, scanner, bytes);
    return target < 0 || authorize(client, scanner, bytes) === null ? target : -1;
  }
  const id = lookupCommand(bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  client.session.lastCommand = id;
  if (id < 0 || !isArityOk(id, scanner.argc)) return -1;
  const keyIndex = singleKeyIndex(id);
  const { slots, compression, loop } = client.context;
  if (compression !== null && concernsValues(id)) return -1;
  if (keyIndex > 0) {
    if (keyIndex === 1) loop.heads.learn(bytes, start, headEnd(scanner), scanner.argc, id);
    return ownerOf(client, bytes, scanner.argStart[keyIndex]!, scanner.argEnd[keyIndex]!);
  }
  if (keyIndex === 0 || !isForwarded(id)) return -1;
  const { keys } = client.context;
  if (findKeys(id, bytes, scanner, keys) <= 0) return -1;
  const slot = slotOfKeys(bytes, scanner, keys);
  const target = slot < 0 ? -1 : slots[slot]!;
  if (target < 0) return target;
  if (authorize(client, scanner, bytes) !== null) return -1;
  return isScriptThere(client, id, scanner, bytes, target) ? target : -1;
}

/** The offset where the first argument after the name begins, with its length. */
function headEnd({ argEnd }: RequestScanner): number {
  return argEnd[0]! + 2;
}

/** False: the client has to wait, and the command comes again later. */
function dispatchOther(client: Client, scanner: RequestScanner, span: Span): boolean {
  if (scanner.isInline) return dispatchInline(client, span);
  if (scanner.argc === 0) return true;
  const { counters } = client.context;
  counters[COMMANDS_PROCESSED]!++;
  const denial = authorize(client, scanner, span.bytes);
  if (denial !== null) {
    deny(client, scanner, span, denial);
    return true;
  }
  const meant = hasDatabases(client) ? inDatabase(client, scanner, span) : span;
  if (meant !== null && answerOther(client, scanner, meant) !== 'parked') return true;
  counters[COMMANDS_PROCESSED]!--;
  return false;
}

/** Rewrites an inline command in the usual form, which all later steps expect. */
function dispatchInline(client: Client, span: Span): boolean {
  const words = splitInline(span.bytes, span.start, span.end);
  if (words === null) {
    failProtocol(client, UNBALANCED_QUOTES_TEXT);
    return true;
  }
  if (words.length === 0) return true;
  if (isHttpCommand(words[0]!)) {
    client.context.logger.warn({ client: client.peer }, 'HTTP request refused');
    client.destroy();
    return true;
  }
  const command = encodeCommand(words);
  return dispatch(client, command, 0, command.length) > 0;
}
