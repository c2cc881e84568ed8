import type { Buffer } from 'node:buffer';
import { argumentIs, COMMAND_ID, type CommandFrame, lookupCommand } from '@undermoon/commands';

const SECOND_MS = 1000;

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
  const id = lookupCommand(bytes, frame.argStart[0] ?? 0, frame.argEnd[0] ?? 0);
  const last = frame.argc - 1;
  if (SECONDS_LAST.has(id)) return parseTimeoutArg(bytes, frame, last, SECOND_MS);
  if (SECONDS_FIRST.has(id)) return parseTimeoutArg(bytes, frame, 1, SECOND_MS);
  if (MILLISECONDS_LAST.has(id)) return parseTimeoutArg(bytes, frame, last, 1);
  if (!BLOCK_OPTION.has(id)) return null;
  for (let i = 1; i < last; i++) {
    if (argumentIs('STREAMS', bytes, frame, i)) break;
    if (argumentIs('BLOCK', bytes, frame, i)) return parseTimeoutArg(bytes, frame, i + 1, 1);
  }
  return null;
}

function parseTimeoutArg(
  bytes: Buffer,
  frame: CommandFrame,
  index: number,
  unitMs: number,
): number | null {
  const ms = Number(bytes.toString('latin1', frame.argStart[index], frame.argEnd[index])) * unitMs;
  if (Number.isNaN(ms) || ms < 0) return 0;
  return ms === 0 || ms === Number.POSITIVE_INFINITY ? null : ms;
}
