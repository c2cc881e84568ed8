import { argumentIs, integerArgument } from './command-argument.ts';
import type { CommandFrame } from './command-lookup.ts';
import { COMMAND_ID } from './command-table.generated.ts';
import { countOptionValues } from './stream-read-error.ts';

/** All options are supported. */
const CONDITION_OK = 0;
/** XREAD or XREADGROUP with BLOCK, which needs a dedicated connection. */
export const BLOCKS = -11;
/** SORT with a BY pattern. It can access keys on other nodes, so Redis Cluster rejects it too. */
export const SORT_BY_PATTERN = -12;
/** SORT with a GET pattern, for the same reason. */
export const SORT_GET = -13;
/** Checks whether the code reports a SORT pattern, which can access keys in any slot. */
export function hasPatterns(code: number): boolean {
  return code === SORT_BY_PATTERN || code === SORT_GET;
}

/** COPY to a database other than 0. */
export const OTHER_DATABASE = -14;
/** COPY to a database index outside the default range of Redis. */
export const NO_SUCH_DATABASE = -15;

/** The number of databases that Redis has by default. */
const DATABASES = 16;

/**
 * Checks whether the code reports an unsupported option. Redis Cluster reports these errors only after it has
 * checked the slots of the keys.
 */
export function isOptionError(code: number): boolean {
  return code <= SORT_BY_PATTERN && code >= NO_SUCH_DATABASE;
}

/**
 * Checks the options of a command with the flag HAS_CONDITION. Returns CONDITION_OK, or a code for an option that is
 * not supported here.
 */
export function checkCondition(id: number, bytes: Uint8Array, frame: CommandFrame): number {
  switch (id) {
    case COMMAND_ID.COPY:
      return checkCopy(bytes, frame);
    case COMMAND_ID.SORT:
    case COMMAND_ID.SORT_RO:
      return checkSort(bytes, frame);
    case COMMAND_ID.XREAD:
    case COMMAND_ID.XREADGROUP:
      return checkStreamRead(bytes, frame);
    default:
      return CONDITION_OK;
  }
}

function checkCopy(bytes: Uint8Array, frame: CommandFrame): number {
  let isOther = false;
  for (let i = 3; i < frame.argc; i++) {
    if (argumentIs('REPLACE', bytes, frame, i)) continue;
    // Leave all other errors to the server, which rejects the command without copying.
    if (!argumentIs('DB', bytes, frame, i) || i + 1 === frame.argc) return CONDITION_OK;
    i++;
    const database = integerArgument(bytes, frame, i);
    if (Number.isNaN(database) || (database | 0) !== database) return CONDITION_OK;
    if (database < 0 || database >= DATABASES) return NO_SUCH_DATABASE;
    isOther = database !== 0;
  }
  return isOther ? OTHER_DATABASE : CONDITION_OK;
}

function checkSort(bytes: Uint8Array, frame: CommandFrame): number {
  for (let i = 2; i + 1 < frame.argc; i++) {
    if (argumentIs('GET', bytes, frame, i)) return SORT_GET;
    if (argumentIs('BY', bytes, frame, i)) {
      i++;
      // A BY pattern without an asterisk only means "do not sort".
      if (hasAsterisk(bytes, frame, i)) return SORT_BY_PATTERN;
    } else if (argumentIs('LIMIT', bytes, frame, i)) i += 2;
    else if (argumentIs('STORE', bytes, frame, i)) i++;
  }
  return CONDITION_OK;
}

function hasAsterisk(bytes: Uint8Array, frame: CommandFrame, index: number): boolean {
  const end = frame.argEnd[index] ?? 0;
  for (let i = frame.argStart[index] ?? 0; i < end; i++) if (bytes[i] === 42) return true;
  return false;
}

function checkStreamRead(bytes: Uint8Array, frame: CommandFrame): number {
  for (let i = 1; i < frame.argc; i++) {
    if (argumentIs('BLOCK', bytes, frame, i)) return BLOCKS;
    const values = countOptionValues(bytes, frame, i);
    if (values < 0) return CONDITION_OK;
    i += values;
  }
  return CONDITION_OK;
}
