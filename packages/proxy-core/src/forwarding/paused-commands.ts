// Applies CLIENT PAUSE in the proxy: decides which commands count as writes, and delays those that the pause covers.

import { copyArgs, COMMAND_FLAG, COMMAND_ID, hasFlag, readLowerCaseArg } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { sendTextCommand } from '../backend/reply-text.ts';
import { SLOW_PATH } from '../session/session.ts';
import { isReadOnlyFunction, isReadOnlyScript } from '../lua/script-flags.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';

// Commands that Redis flags as "may replicate": they can write although they lack the write flag.
const MAY_WRITE: ReadonlySet<number> = new Set([
  COMMAND_ID.EVAL,
  COMMAND_ID.EVALSHA,
  COMMAND_ID.FCALL,
  COMMAND_ID.PFCOUNT,
  COMMAND_ID.PUBLISH,
  COMMAND_ID.SPUBLISH,
]);
// Coordinators and other proxies use these to log in, and for health checks and admin commands.
const NEVER_PAUSED: ReadonlySet<number> = new Set([
  COMMAND_ID.AUTH,
  COMMAND_ID.PING,
  COMMAND_ID.UMCTL,
]);

const EMPTY = Buffer.alloc(0);

/** Runs a command that was delayed by CLIENT PAUSE. */
export type Rerun = (client: Client, command: Buffer) => void;

/** Checks whether CLIENT PAUSE WRITE applies to a command. */
export function mayWrite(client: Client, id: number, span: Span): boolean {
  return (
    hasFlag(id, COMMAND_FLAG.WRITE) || (MAY_WRITE.has(id) && !runsReadOnlyScript(client, id, span))
  );
}

/**
 * Delays a command while clients are paused, and passes it to `rerun` afterwards. Returns `false` if no pause
 * applies.
 */
export function deferIfPaused(
  client: Client,
  id: number,
  { bytes, start, end }: Span,
  rerun: Rerun,
): boolean {
  if ((client.session.slowPath & SLOW_PATH.PAUSE) === 0 || NEVER_PAUSED.has(id)) return false;
  const { transaction } = client.session;
  // A packed transaction (one that another proxy has sent as a single request) is delayed as a unit, at its EXEC.
  if (id !== COMMAND_ID.EXEC && transaction?.isPacked === true) return false;
  const command = Buffer.from(bytes.subarray(start, end));
  const isWrite =
    id === COMMAND_ID.EXEC
      ? transaction?.isWriting === true
      : mayWrite(client, id, { bytes: command, start: 0, end: command.length });
  // Shared with `resumeIfReadOnly`, which may replace the command until it has been resumed (`isOver`).
  const paused = { command, isOver: false };
  const isPaused = client.context.directory.deferIfPaused(client, isWrite, () => {
    paused.isOver = true;
    rerun(client, paused.command);
  });
  if (isPaused && id === COMMAND_ID.FCALL && transaction === null) resumeIfReadOnly(client, paused);
  return isPaused;
}

/**
 * Resumes a paused FCALL if the server reports that its function is read-only. The command is rewritten to
 * FCALL_RO, so the server rejects it if the function has been replaced with one that writes.
 */
function resumeIfReadOnly(client: Client, paused: { command: Buffer; isOver: boolean }): void {
  const { secondScanner, servers, dedicated, directory } = client.context;
  const [server] = servers;
  if (server === undefined) return;
  secondScanner.scan(paused.command, 0, paused.command.length);
  const [, name = EMPTY, ...rest] = copyArgs(secondScanner, paused.command);
  sendTextCommand(dedicated.control(server.address), ['FUNCTION', 'LIST'], (libraries) => {
    const isReading = isReadOnlyFunction(Buffer.from(`${libraries}\r\n`, 'latin1'), name);
    if (!isReading || paused.isOver) return;
    paused.command = encodeCommand(['FCALL_RO', name, ...rest]);
    directory.release(client);
  });
}

/** Checks whether the command runs a script that declares itself read-only. */
function runsReadOnlyScript({ context }: Client, id: number, span: Span): boolean {
  if (id !== COMMAND_ID.EVAL && id !== COMMAND_ID.EVALSHA) return false;
  const { secondScanner, scripts } = context;
  const { bytes } = span;
  secondScanner.scan(bytes, span.start, span.end);
  const [start = 0, end = 0] = [secondScanner.argStart[1], secondScanner.argEnd[1]];
  if (id === COMMAND_ID.EVAL) return isReadOnlyScript(bytes, start, end);
  const body = scripts.getBody(readLowerCaseArg(bytes, secondScanner, 1));
  return body !== null && isReadOnlyScript(body, 0, body.length);
}

/** Ends CLIENT REPLY SKIP once the skipped reply has arrived. */
export function endSkipAfterReplies(client: Client): void {
  client.afterReplies(() => client.endSkip());
}
