// Runs prepared parts on a local master, in one transaction with the change of their records (run-with-record).
import { formatTransactionKey } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { toServerDatabase } from '@undermoon/slots/internal';
import * as scripts from '../../protocol/commit-scripts.ts';
import { isError } from '../../protocol/replies.ts';
import { EXEC, findError, MULTI, readExec } from './exchange.ts';
import type { MemoryLimit } from './memory-limit.ts';
import { EMPTY, joinBuffers, type Response, splitBulks, splitReplies } from './messages.ts';
import { pinExpiries } from './pin-expiries.ts';
import type { PartRun } from './ports.ts';
import {
  connect,
  enclose,
  encodeCall,
  encodeInfo,
  encodeScript,
  SELECT_0,
  SELECT_RECORDS,
  type Server as BareServer,
  toArgument,
  TRANSIENT,
} from './server-calls.ts';

type Server = BareServer & { readonly limit: MemoryLimit };

/** The position of the guard's reply, and the number of commands up to MULTI. */
const GUARD_AT = 2;
const QUEUE_AT = 4;
const EVAL = Buffer.from('\r\nEVAL');
const MSET = /^\*\d+\r\n\$4\r\nMSET\r/i;

export function startsWithMset(commands: Buffer): boolean {
  return MSET.test(commands.toString('latin1', 0, 24));
}

/** Returns a number that the parts of one MULTI have in common, or `null` for one that runs alone. */
export function findRunKind({ info, commands, mayLackRecordUntilMs }: PartRun): number | null {
  // A restore replays the whole MULTI of a part with a script, which the proxy may also have put in place of a command.
  const hasScripts = info.hasScripts === true || commands.includes(EVAL);
  return hasScripts || mayLackRecordUntilMs !== undefined ? null : info.protocol;
}

/** A part's commands in the MULTI. Those for its record come first, and tell a reader of the log whose writes follow. */
interface Queued {
  readonly before: Buffer[];
  readonly given: Buffer[];
  readonly own: Buffer[];
  readonly after: Buffer[];
}

function listQueued(run: PartRun, nowMs: number): Queued {
  const { info, redo, atMs, hasSavedKeys, mayLackRecordUntilMs } = run;
  const record = toArgument(formatTransactionKey(info));
  const database = toServerDatabase(info.database);
  const before = [SELECT_RECORDS, encodeCommand(['HDEL', record, 'part'])];
  if (mayLackRecordUntilMs !== undefined)
    before.push(encodeCommand(['HSETNX', record, 'info', encodeInfo(info)]));
  if (redo !== undefined) before.push(encodeCommand(['HSET', record, 'redo', redo, 'at', atMs]));
  // This changes nothing, but a full server rejects it, and would otherwise stop a script at its first write.
  if (info.hasScripts === true)
    before.push(encodeCommand(['SETRANGE', `${formatTransactionKey(info)}:`, 0, '']));
  before.push(database === 0 ? SELECT_0 : encodeCommand(['SELECT', database]));
  const given = splitReplies(run.commands);
  const all = run.back.length === 0 ? given : [...given, ...splitReplies(run.back)];
  const { commands: own, pins } = pinExpiries(all, { atMs, nowMs });
  const after = own.splice(given.length);
  if (hasSavedKeys) {
    before.push(encodeCall(scripts.REVIVE_KEYS, info, info.keys, [database, atMs]));
    after.push(encodeCall(scripts.EXPIRE_REVIVED, info, info.keys, [database]));
  }
  for (const { key, ttlMs, expiresAtMs } of pins)
    after.push(encodeCall(scripts.PIN_EXPIRY, info, [key], [ttlMs, expiresAtMs]));
  return { before, given, own, after };
}

/**
 * See `ShardStore.runPart`. Anything but `committed` and `refused` calls for another attempt.
 * @param runs All of one kind. If they cannot run together, each runs alone.
 */
export async function runParts(server: Server, runs: readonly PartRun[]): Promise<Response[]> {
  const [run] = runs;
  if (run === undefined) return [];
  const { info } = run;
  const nowMs = Date.now();
  const parts = runs.map((each) => listQueued(each, nowMs));
  const { before, given, own } = requireDefined(parts[0]);
  const enclosed = info.hasScripts === true ? await enclose(server, info, joinBuffers(own)) : null;
  if (enclosed !== null && 'status' in enclosed) return [enclosed];
  const extraCount = enclosed?.extraCount ?? 0;
  const records = runs.map((each) => formatTransactionKey(each.info));
  const commands = [
    SELECT_RECORDS,
    encodeCommand(['WATCH', ...records.map(toArgument)]),
    encodeScript(scripts.GUARD_PARTS, records, [run.mayLackRecordUntilMs ?? 0]),
    MULTI,
  ];
  let count = commands.length + 2;
  for (const part of parts) {
    for (const each of [part.before, enclosed?.commands ?? part.own, part.after])
      for (const command of each) commands.push(command);
    count += part.before.length + part.own.length + 2 * extraCount + part.after.length;
  }
  commands.push(EXEC, SELECT_0);
  const connection = connect(server, info.protocol);
  const all = await server.limit.exchangeWhenFull(connection, commands, count, {
    execAt: -2,
    clientCount: runs.length,
  });
  if (!Array.isArray(all)) return runs.map(() => all);
  const elements = readExec(all, -2);
  if (elements !== null) return readResults(parts, elements, extraCount);
  if (runs.length > 1)
    return (await Promise.all(runs.map((each) => runParts(server, [each])))).flat();
  const queued = all.slice(QUEUE_AT + before.length + extraCount).slice(0, given.length);
  return [await handleRefusal(server, run, { all, queued, given })];
}

/** Divides the reply to EXEC among the parts. */
function readResults(
  parts: readonly Queued[],
  elements: readonly Buffer[],
  extraCount: number,
): Response[] {
  const hasError = findError(elements) !== undefined;
  let at = 0;
  return parts.map(({ before, own, after }) => {
    const [start, first] = [at, at + before.length + extraCount];
    const last = first + own.length;
    at = last + extraCount + after.length;
    const error = hasError
      ? findError([...elements.slice(start, first), ...elements.slice(last, at)])
      : undefined;
    const body = joinBuffers(elements.slice(first, last));
    return { status: 'committed', body, error: error?.toString('latin1') };
  });
}

/** Finds out why a part has not run. `queued` has the replies to its `given` commands. */
async function handleRefusal(
  server: Server,
  run: PartRun,
  { all, queued, given }: Readonly<Record<'all' | 'queued' | 'given', readonly Buffer[]>>,
): Promise<Response> {
  const guard = all[GUARD_AT] ?? EMPTY;
  const [state, at] = isError(guard) ? [] : splitBulks(guard).map(String);
  if (state === 'committed') return { status: state };
  if (state === 'missing') return { status: 'refused', atMs: Number(at) };
  const error = findError(all);
  // The client of a plain MSET may have its `OK` already, so the part waits until the server allows it again.
  const mayFailAlone =
    findError(queued) !== undefined && !given.every((each) => startsWithMset(each));
  if (error === undefined || TRANSIENT.test(String(error)) || !mayFailAlone)
    return { status: 'later', error: error?.toString('latin1') };
  // The server lacks a command, or denies it. The others are committed, so it fails alone, like an error at run time.
  const accepted = given.filter((_, i) => !isError(requireDefined(queued[i])));
  const [result] = await runParts(server, [{ ...run, commands: Buffer.concat(accepted) }]);
  const rest = requireDefined(result);
  if (rest.body === undefined) return rest;
  const replies = splitReplies(rest.body);
  const merged = queued.map((each) => (isError(each) ? each : requireDefined(replies.shift())));
  return { ...rest, body: Buffer.concat(merged) };
}
