// Reads the timeout argument of a blocking command, and shortens it when the command is resent to another server.
import { Buffer } from 'node:buffer';
import {
  argumentIs,
  COMMAND_ID,
  type CommandFrame,
  copyArgs,
  lookupCommand,
} from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';

const SECOND_MS = 1000;
/** The shortest timeout that is resent. Redis 7.0 rounds 0.001 s down to 0, which blocks forever. */
const TIMEOUT_MS_MIN = 10;

/** Commands whose last argument is the timeout in seconds. */
const SECONDS_LAST: ReadonlySet<number> = new Set([
  COMMAND_ID.BLPOP,
  COMMAND_ID.BRPOP,
  COMMAND_ID.BRPOPLPUSH,
  COMMAND_ID.BLMOVE,
  COMMAND_ID.BZPOPMIN,
  COMMAND_ID.BZPOPMAX,
]);
const SECONDS_FIRST: ReadonlySet<number> = new Set([COMMAND_ID.BLMPOP, COMMAND_ID.BZMPOP]);
const MILLISECONDS_LAST: ReadonlySet<number> = new Set([COMMAND_ID.WAIT, COMMAND_ID.WAITAOF]);
const BLOCK_OPTION: ReadonlySet<number> = new Set([COMMAND_ID.XREAD, COMMAND_ID.XREADGROUP]);

/**
 * Returns the timeout of a blocking command in milliseconds, or `null` if it may block forever. An invalid timeout,
 * such as a negative one, counts as 0 because the server rejects it immediately.
 */
export function parseBlockingTimeoutMs(bytes: Buffer, frame: CommandFrame): number | null {
  const timeout = findTimeout(bytes, frame);
  if (timeout === null) return null;
  const { index, unitMs } = timeout;
  const ms = Number(bytes.toString('latin1', frame.argStart[index], frame.argEnd[index])) * unitMs;
  if (Number.isNaN(ms) || ms < 0) return 0;
  return ms === 0 || ms === Number.POSITIVE_INFINITY ? null : ms;
}

/** Returns the command with what is left of its timeout after `elapsedMs`. One without a valid timeout is unchanged. */
export function shortenTimeout(command: Buffer, frame: CommandFrame, elapsedMs: number): Buffer {
  const timeout = findTimeout(command, frame);
  const timeoutMs = parseBlockingTimeoutMs(command, frame) ?? 0;
  if (timeout === null || timeoutMs === 0) return command;
  const leftMs = Math.max(TIMEOUT_MS_MIN, Math.ceil(timeoutMs - elapsedMs));
  const left = Buffer.from(String(leftMs / timeout.unitMs));
  return encodeCommand(copyArgs(frame, command).with(timeout.index, left));
}

/** Returns the index and the unit of the timeout argument, or `null` if the command has none. */
function findTimeout(bytes: Buffer, frame: CommandFrame): { index: number; unitMs: number } | null {
  const id = lookupCommand(bytes, frame.argStart[0] ?? 0, frame.argEnd[0] ?? 0);
  const last = frame.argc - 1;
  if (SECONDS_LAST.has(id)) return { index: last, unitMs: SECOND_MS };
  if (SECONDS_FIRST.has(id)) return { index: 1, unitMs: SECOND_MS };
  if (MILLISECONDS_LAST.has(id)) return { index: last, unitMs: 1 };
  if (!BLOCK_OPTION.has(id)) return null;
  for (let i = 1; i < last && !argumentIs('STREAMS', bytes, frame, i); i++) {
    if (argumentIs('BLOCK', bytes, frame, i)) return { index: i + 1, unitMs: 1 };
    // The group or the consumer may be named "block".
    if (argumentIs('GROUP', bytes, frame, i)) i += 2;
  }
  return null;
}
