import { argumentIs, integerArgument } from './command-argument.ts';
import type { CommandFrame } from './command-lookup.ts';
import { COMMAND_ID } from './command-table.generated.ts';

const COUNT_NOT_INTEGER = -21;
const BLOCK_NOT_INTEGER = -22;
const BLOCK_NEGATIVE = -23;
/** The number of IDs differs from the number of streams. */
const STREAMS_UNBALANCED = -24;
const GROUP_IN_XREAD = -25;
const NOACK_IN_XREAD = -26;
/** An unknown option. Same value as KEYS_SYNTAX. */
const UNKNOWN_OPTION = -5;

/** Returns the number of values that follow an option of XREAD or XREADGROUP, or -1 if the argument is no option. */
export function countOptionValues(bytes: Uint8Array, frame: CommandFrame, index: number): number {
  if (
    argumentIs('BLOCK', bytes, frame, index) ||
    argumentIs('COUNT', bytes, frame, index) ||
    argumentIs('CLAIM', bytes, frame, index)
  ) {
    return 1;
  }
  if (argumentIs('GROUP', bytes, frame, index)) return 2;
  return argumentIs('NOACK', bytes, frame, index) ? 0 : -1;
}

/**
 * Checks whether an XREAD or XREADGROUP lists streams where Redis Cluster expects them: after the options, with one
 * ID each. Otherwise the command has no keys, and any node can report the error.
 */
export function hasValidStreams(bytes: Uint8Array, frame: CommandFrame): boolean {
  for (let i = 1; i < frame.argc; i++) {
    if (argumentIs('STREAMS', bytes, frame, i)) {
      const left = frame.argc - i - 1;
      return left > 0 && left % 2 === 0;
    }
    const values = countOptionValues(bytes, frame, i);
    if (values < 0) return false;
    i += values;
  }
  return false;
}

/** Returns the error code of an invalid XREAD or XREADGROUP. Like Redis, it reports the leftmost error. */
export function findStreamReadError(id: number, bytes: Uint8Array, frame: CommandFrame): number {
  const isGroup = id === COMMAND_ID.XREADGROUP;
  for (let i = 1; i < frame.argc; i++) {
    const left = frame.argc - i - 1;
    if (left > 0 && argumentIs('BLOCK', bytes, frame, i)) {
      const time = integerArgument(bytes, frame, ++i);
      if (Number.isNaN(time)) return BLOCK_NOT_INTEGER;
      if (time < 0) return BLOCK_NEGATIVE;
    } else if (left > 0 && argumentIs('COUNT', bytes, frame, i)) {
      if (Number.isNaN(integerArgument(bytes, frame, ++i))) return COUNT_NOT_INTEGER;
    } else if (left > 0 && argumentIs('STREAMS', bytes, frame, i)) {
      return left % 2 === 0 ? UNKNOWN_OPTION : STREAMS_UNBALANCED;
    } else if (left > 1 && argumentIs('GROUP', bytes, frame, i)) {
      if (!isGroup) return GROUP_IN_XREAD;
      i += 2;
    } else if (argumentIs('NOACK', bytes, frame, i)) {
      if (!isGroup) return NOACK_IN_XREAD;
    } else if (isGroup && argumentIs('CLAIM', bytes, frame, i)) i++;
    else return UNKNOWN_OPTION;
  }
  return UNKNOWN_OPTION;
}

/** Returns the Redis error text for a code, without the '-', or '' for a generic syntax error. */
export function formatStreamReadError(name: string, code: number): string {
  switch (code) {
    case COUNT_NOT_INTEGER:
      return 'ERR value is not an integer or out of range';
    case BLOCK_NOT_INTEGER:
      return 'ERR timeout is not an integer or out of range';
    case BLOCK_NEGATIVE:
      return 'ERR timeout is negative';
    case STREAMS_UNBALANCED: {
      const id = name === 'xread' ? '$' : '>';
      return `ERR Unbalanced '${name}' list of streams: for each stream key an ID or '${id}' must be specified.`;
    }
    case GROUP_IN_XREAD:
      return 'ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.';
    case NOACK_IN_XREAD:
      return 'ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.';
    default:
      return '';
  }
}
