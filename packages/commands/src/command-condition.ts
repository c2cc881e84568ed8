import { argumentIs, integerArgument } from './command-argument.ts';
import type { CommandFrame } from './command-lookup.ts';
import { COMMAND_ID } from './command-table.generated.ts';

/** All options are supported. */
const CONDITION_OK = 0;
/** XREAD and XREADGROUP with BLOCK. They may wait, so they need a connection of their own. */
export const BLOCKS = -11;
/** SORT with a BY pattern. It may lead to keys on other nodes, and Redis Cluster refuses it, too. */
export const SORT_BY_PATTERN = -12;
/** SORT with a GET pattern, for the same reason. */
export const SORT_GET = -13;
/** Whether the code is about patterns of SORT, which lead to keys that may be anywhere. */
export function hasPatterns(code: number): boolean {
  return code === SORT_BY_PATTERN || code === SORT_GET;
}

/** COPY with another database than 0. */
export const OTHER_DATABASE = -14;
/** COPY with a database that no server has unless it is configured to. */
export const NO_SUCH_DATABASE = -15;

/** The number of databases that Redis has by default. */
const DATABASES = 16;

/**
 * Whether the code is about an option. Redis Cluster reports such a fault only after it has checked where the keys
 * are.
 */
export function isOptionFault(code: number): boolean {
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
    // All other faults are left to the server, which then copies nothing.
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
    if (argumentIs('COUNT', bytes, frame, i)) i++;
    else if (argumentIs('GROUP', bytes, frame, i)) i += 2;
    else if (!argumentIs('NOACK', bytes, frame, i)) return CONDITION_OK;
  }
  return CONDITION_OK;
}
