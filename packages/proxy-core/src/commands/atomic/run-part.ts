// Runs a prepared part on a local master, in one transaction with the change of its record (run-with-record).
import { formatTransactionKey } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { toServerDatabase } from '@undermoon/slots/internal';
import * as scripts from '../../protocol/commit-scripts.ts';
import { isError } from '../../protocol/replies.ts';
import { EXEC, findError, MULTI, readExec } from './exchange.ts';
import type { MemoryLimit } from './memory-limit.ts';
import { type Response, splitBulks, splitReplies } from './messages.ts';
import { pinExpiries } from './pin-expiries.ts';
import type { PartRun } from './ports.ts';
import {
  connect,
  enclose,
  encodeCall,
  encodeInfo,
  SELECT_0,
  SELECT_RECORDS,
  type Server,
  TRANSIENT,
} from './server-calls.ts';

/** The position of the guard's reply, and the number of commands up to MULTI. */
const GUARD_AT = 2;
const QUEUE_AT = 4;

export function startsWithMset(commands: Buffer): boolean {
  return /^\*\d+\r\n\$4\r\nMSET\r/i.test(commands.toString('latin1', 0, 24));
}

/** Returns the queued commands that precede and follow those of the client and the home. */
function encodeFrame(run: PartRun): { before: Buffer[]; after: Buffer[] } {
  const { info, redo, atMs, hasSavedKeys, mayLackRecordUntilMs } = run;
  const record = formatTransactionKey(info);
  const database = toServerDatabase(info.database);
  const before = [encodeCommand(['HDEL', record, 'part'])];
  if (redo !== undefined || mayLackRecordUntilMs !== undefined) {
    const fields = ['info', mayLackRecordUntilMs === undefined ? '' : encodeInfo(info)];
    const kept = redo === undefined ? [] : ['redo', redo, 'at', atMs];
    before.push(encodeCall(scripts.UPDATE_RECORD, info, [], [...fields, ...kept]));
  }
  // This changes nothing, but a full server rejects it, and would otherwise stop a script at its first write.
  if (info.hasScripts === true) before.push(encodeCommand(['SETRANGE', `${record}:`, 0, '']));
  before.push(encodeCommand(['SELECT', database]));
  if (!hasSavedKeys) return { before, after: [] };
  before.push(encodeCall(scripts.REVIVE_KEYS, info, info.keys, [database, atMs]));
  return { before, after: [encodeCall(scripts.EXPIRE_REVIVED, info, info.keys, [database])] };
}

/** See `ShardStore.runPart`. Anything but `committed` and `refused` calls for another attempt. */
export async function runPart(
  server: Server & { readonly limit: MemoryLimit },
  run: PartRun,
): Promise<Response> {
  const { info } = run;
  const given = splitReplies(run.commands);
  const { commands: pinned, pins } = pinExpiries([...given, ...splitReplies(run.back)], {
    atMs: run.atMs,
    nowMs: Date.now(),
  });
  const [own, back] = [pinned.slice(0, given.length), pinned.slice(given.length)];
  const enclosed = await enclose(server, info, Buffer.concat(own));
  if ('status' in enclosed) return enclosed;
  const { before, after } = encodeFrame(run);
  const head = [
    SELECT_RECORDS,
    encodeCommand(['WATCH', formatTransactionKey(info)]),
    encodeCall(scripts.GUARD_PART, info, [], [run.mayLackRecordUntilMs ?? 0]),
    MULTI,
    ...before,
  ];
  const adjustments = pins.map(({ key, ttlMs, expiresAtMs }) =>
    encodeCall(scripts.PIN_EXPIRY, info, [key], [ttlMs, expiresAtMs]),
  );
  const tail = [...back, ...after, ...adjustments, EXEC, SELECT_0];
  const count = head.length + own.length + 2 * enclosed.extraCount + tail.length;
  const connection = connect(server, info.protocol);
  const commands = [...head, ...enclosed.commands, ...tail];
  const all = await server.limit.exchangeWhenFull(connection, commands, count, -2);
  if (!Array.isArray(all)) return all;
  const first = before.length + enclosed.extraCount;
  const elements = readExec(all, -2);
  if (elements !== null) {
    const replies = elements.splice(first, own.length);
    const error = findError(elements)?.toString('latin1');
    return { status: 'committed', body: Buffer.concat(replies), error };
  }
  const guard = requireDefined(all[GUARD_AT]);
  const [state, at] = isError(guard) ? [] : splitBulks(guard).map(String);
  if (state === 'committed') return { status: state };
  if (state === 'missing') return { status: 'refused', atMs: Number(at) };
  const queued = all.slice(QUEUE_AT + first).slice(0, own.length);
  const error = findError(all);
  // The client of a plain MSET may have its `OK` already, so the part waits until the server allows it again.
  const mayFailAlone =
    findError(queued) !== undefined && !given.every((each) => startsWithMset(each));
  if (error === undefined || TRANSIENT.test(String(error)) || !mayFailAlone)
    return { status: 'later', error: error?.toString('latin1') };
  // The server lacks a command, or denies it. The others are committed, so it fails alone, like an error at run time.
  const accepted = given.filter((_, i) => !isError(requireDefined(queued[i])));
  const rest = await runPart(server, { ...run, commands: Buffer.concat(accepted) });
  if (rest.body === undefined) return rest;
  const replies = splitReplies(rest.body);
  const merged = queued.map((each) => (isError(each) ? each : requireDefined(replies.shift())));
  return { ...rest, body: Buffer.concat(merged) };
}
