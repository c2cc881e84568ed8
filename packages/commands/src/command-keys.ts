import type { KeyPlacement } from '@undermoon/slots';
import { argumentIs, integerArgument } from './command-argument.ts';
import {
  checkCondition,
  NO_SUCH_DATABASE,
  OTHER_DATABASE,
  SORT_BY_PATTERN,
  SORT_GET,
} from './command-condition.ts';
import { type CommandFrame, commandName, hasFlag, resolveSubcommand } from './command-lookup.ts';
import {
  COMMAND_ARITY,
  COMMAND_FLAG,
  COMMAND_FLAGS,
  COMMAND_ID,
  COMMAND_KEY_FINDER,
  FIRST_KEY,
  KEY_FINDER,
  KEY_SPEC_OFFSET,
  KEY_SPECS,
  KEY_STEP,
  KEY_SPEC_KEYWORDS,
  LAST_KEY,
  SINGLE_KEY,
} from './command-table.generated.ts';
import {
  countOptionValues,
  hasValidStreams,
  findStreamReadError,
  formatStreamReadError,
} from './stream-read-error.ts';

/** Result of `findKeys`: wrong number of arguments. */
export const BAD_ARITY = -1;
/** Result of `findKeys`: `numkeys` is not an integer. */
export const NUMKEYS_NOT_INTEGER = -2;
/** Result of `findKeys`: `numkeys` is negative, or zero although a key is required. */
export const NUMKEYS_TOO_SMALL = -3;
/** Result of `findKeys`: `numkeys` exceeds the number of arguments. */
export const NUMKEYS_TOO_LARGE = -4;
/** Result of `findKeys`: any other syntax error that prevents finding the keys. */
export const KEYS_SYNTAX = -5;
/** Result of `findKeys`: a script without keys, which can run on any server. */
export const SCRIPT_WITHOUT_KEYS = -6;

/** Result of `findCommonSlot`: there are no keys. */
export const SLOT_NONE = -1;
/** Result of `findCommonSlot`: the keys are in different slots. */
export const SLOTS_DIFFER = -2;

/** The indexes of the key arguments. `findKeys` fills it; reuse one instance for all commands. */
export class KeyPositions {
  /** Only the first `count` entries are valid. The array is replaced when it grows, so do not cache it. */
  indexes: Int32Array = new Int32Array(16);
  count = 0;

  /** Appends the argument index of a key. */
  add(index: number): void {
    if (this.count === this.indexes.length) {
      const larger = new Int32Array(this.count * 2);
      larger.set(this.indexes);
      this.indexes = larger;
    }
    this.indexes[this.count++] = index;
  }
}

/** Checks whether the command accepts `argc` arguments, including its name. */
export function isArityOk(id: number, argc: number): boolean {
  const arity = COMMAND_ARITY[id]!;
  return arity >= 0 ? argc === arity : argc >= -arity;
}

/**
 * Returns the index of the only key of a command, or 0 if it takes no keys. Returns -1 if `findKeys` is needed
 * because the command has multiple keys, movable keys or unsupported options, or is rejected.
 */
export function singleKeyIndex(id: number): number {
  return SINGLE_KEY[id]!;
}

/**
 * Finds the key arguments. For a container command, `id` must be that of the subcommand.
 * @returns The number of keys (0 only for commands that never take keys) or a negative code: BLOCKS,
 * SCRIPT_WITHOUT_KEYS, or an error that `keyErrorText` formats.
 */
export function findKeys(
  id: number,
  bytes: Uint8Array,
  frame: CommandFrame,
  out: KeyPositions,
): number {
  const count = locateKeys(id, bytes, frame, out);
  const isStreamRead = id === COMMAND_ID.XREAD || id === COMMAND_ID.XREADGROUP;
  if (isStreamRead && count !== BAD_ARITY && !hasValidStreams(bytes, frame)) {
    return findStreamReadError(id, bytes, frame);
  }
  if (count === 0 && hasOptionalKeys(id)) return SCRIPT_WITHOUT_KEYS;
  if (count <= 0 || (COMMAND_FLAGS[id]! & COMMAND_FLAG.HAS_CONDITION) === 0) return count;
  const code = checkCondition(id, bytes, frame);
  return code < 0 ? code : count;
}

/**
 * Finds the keys that a server uses when it runs the command. Unlike `findKeys`, it allows any command, any option, and
 * scripts without keys.
 */
export function locateKeys(
  id: number,
  bytes: Uint8Array,
  frame: CommandFrame,
  out: KeyPositions,
): number {
  out.count = 0;
  if (!isArityOk(id, frame.argc)) return BAD_ARITY;
  switch (id) {
    case COMMAND_ID.GEORADIUS:
    case COMMAND_ID.GEORADIUSBYMEMBER:
    case COMMAND_ID.SORT:
      return findSourceAndDestination(id, bytes, frame, out);
    case COMMAND_ID.XREAD:
    case COMMAND_ID.XREADGROUP:
      return findStreamKeys(bytes, frame, out);
    default:
      return locateReportedKeys(id, bytes, frame, out);
  }
}

/**
 * Finds the keys that COMMAND GETKEYS reports and that the ACL of a server checks. They differ from those of
 * `locateKeys` if a keyword is repeated or is the value of an option, so never route or rewrite a command by them.
 */
export function locateReportedKeys(
  id: number,
  bytes: Uint8Array,
  frame: CommandFrame,
  out: KeyPositions,
): number {
  out.count = 0;
  if (!isArityOk(id, frame.argc)) return BAD_ARITY;
  switch (COMMAND_KEY_FINDER[id]) {
    case KEY_FINDER.FIXED:
      out.add(FIRST_KEY[id]!);
      return 1;
    case KEY_FINDER.RANGE:
      return findRange(id, frame.argc, out);
    case KEY_FINDER.SPECS:
      return findBySpecs(id, bytes, frame, out);
    case KEY_FINDER.SORT:
      return findReportedSortKeys(bytes, frame, out);
    case KEY_FINDER.MIGRATE:
      return findMigrateKeys(bytes, frame, out);
    case KEY_FINDER.SUBCOMMAND: {
      const subcommand = resolveSubcommand(id, bytes, frame);
      return subcommand < 0 ? KEYS_SYNTAX : locateReportedKeys(subcommand, bytes, frame, out);
    }
    default:
      return 0;
  }
}

/**
 * Formats a negative result of `findKeys` as an error reply without the '-', using the text of Redis where it has
 * one. Set `isStandalone` for clients that see a non-cluster server with a single database.
 */
export function keyErrorText(id: number, code: number, isStandalone = false): string {
  const name = commandName(id);
  switch (code) {
    case BAD_ARITY:
      return `ERR wrong number of arguments for '${name}' command`;
    case NUMKEYS_NOT_INTEGER:
      if (id === COMMAND_ID.MSETEX) return INVALID_NUMKEYS;
      if (id === COMMAND_ID.FCALL || id === COMMAND_ID.FCALL_RO)
        return 'ERR Bad number of keys provided';
      return requiresPositiveNumKeys(id)
        ? NOT_POSITIVE
        : 'ERR value is not an integer or out of range';
    case NUMKEYS_TOO_SMALL:
      if (id === COMMAND_ID.MSETEX) return INVALID_NUMKEYS;
      if (hasOptionalKeys(id)) return "ERR Number of keys can't be negative";
      if (requiresPositiveNumKeys(id)) return NOT_POSITIVE;
      return `ERR at least 1 input key is needed for '${name}' command`;
    case NUMKEYS_TOO_LARGE:
      return hasOptionalKeys(id) || id === COMMAND_ID.SINTERCARD ? MORE_KEYS_THAN_ARGS : SYNTAX;
    case SORT_BY_PATTERN:
      return 'ERR BY option of SORT denied in Cluster mode.';
    case SORT_GET:
      return 'ERR GET option of SORT denied in Cluster mode.';
    case NO_SUCH_DATABASE:
      return NO_SUCH_DATABASE_TEXT;
    case OTHER_DATABASE:
      return isStandalone
        ? NO_SUCH_DATABASE_TEXT
        : 'ERR Copying to another database is not allowed in cluster mode';
    default:
      return formatStreamReadError(name, code) || SYNTAX;
  }
}

const SYNTAX = 'ERR syntax error';
const NO_SUCH_DATABASE_TEXT = 'ERR DB index is out of range';
const NOT_POSITIVE = 'ERR numkeys should be greater than 0';
const INVALID_NUMKEYS = 'ERR invalid numkeys value or out of range';
const MORE_KEYS_THAN_ARGS = "ERR Number of keys can't be greater than number of args";

function requiresPositiveNumKeys(id: number): boolean {
  switch (id) {
    case COMMAND_ID.SINTERCARD:
    case COMMAND_ID.LMPOP:
    case COMMAND_ID.ZMPOP:
    case COMMAND_ID.BLMPOP:
    case COMMAND_ID.BZMPOP:
      return true;
    default:
      return false;
  }
}

/** Returns the slot that all keys share in a cluster with this placement, SLOT_NONE or SLOTS_DIFFER. */
export function findCommonSlot(
  bytes: Uint8Array,
  frame: CommandFrame,
  keys: KeyPositions,
  placement: KeyPlacement,
): number {
  const { indexes, count } = keys;
  let slot = SLOT_NONE;
  for (let i = 0; i < count; i++) {
    const argument = indexes[i]!;
    const next = placement.getSlot(bytes, frame.argStart[argument]!, frame.argEnd[argument]!);
    if (slot >= 0 && next !== slot) return SLOTS_DIFFER;
    slot = next;
  }
  return slot;
}

function findRange(id: number, argc: number, out: KeyPositions): number {
  const lastKey = LAST_KEY[id]!;
  const last = lastKey < 0 ? argc + lastKey : lastKey;
  const step = KEY_STEP[id]!;
  for (let i = FIRST_KEY[id]!; i <= last; i += step) out.add(i);
  return out.count;
}

const SPEC_SIZE = 7;
const BEGIN_KEYWORD = 1;
const FIND_KEYNUM = 1;

function findBySpecs(
  id: number,
  bytes: Uint8Array,
  frame: CommandFrame,
  out: KeyPositions,
): number {
  const end = KEY_SPEC_OFFSET[id + 1]! * SPEC_SIZE;
  for (let at = KEY_SPEC_OFFSET[id]! * SPEC_SIZE; at < end; at += SPEC_SIZE) {
    let first = KEY_SPECS[at + 1]!;
    if (KEY_SPECS[at] === BEGIN_KEYWORD) {
      first = findKeyword(KEY_SPEC_KEYWORDS[KEY_SPECS[at + 2]!]!, first, bytes, frame);
      if (first < 0) continue;
    }
    let code = 0;
    if (KEY_SPECS[at + 3] === FIND_KEYNUM) {
      const count = readNumKeys(id, first + KEY_SPECS[at + 4]!, bytes, frame);
      if (count < 0) return count;
      code = addCounted(first + KEY_SPECS[at + 5]!, count, KEY_SPECS[at + 6]!, frame.argc, out);
    } else code = addRange(first, at, frame.argc, out);
    if (code < 0) return code;
  }
  return out.count > 0 || hasOptionalKeys(id) ? out.count : KEYS_SYNTAX;
}

/** Returns the index of the argument after the keyword, or -1. The last argument never matches. */
function findKeyword(
  keyword: string,
  from: number,
  bytes: Uint8Array,
  frame: CommandFrame,
): number {
  for (let i = from; i < frame.argc - 1; i++) {
    if (argumentIs(keyword, bytes, frame, i)) return i + 1;
  }
  return -1;
}

function addRange(first: number, at: number, argc: number, out: KeyPositions): number {
  const lastKey = KEY_SPECS[at + 4]!;
  const limit = KEY_SPECS[at + 6]!;
  let last = first + lastKey;
  // With a limit of n, only one n-th of the remaining arguments are keys. XREAD, for instance, has its streams first
  // and then as many ids.
  if (lastKey < 0) {
    last = limit > 1 ? first + Math.trunc((argc - first) / limit) + lastKey : argc + lastKey;
  }
  if (last >= argc || last < first) return KEYS_SYNTAX;
  for (let i = first; i <= last; i += KEY_SPECS[at + 5]!) out.add(i);
  return 0;
}

/** Reads the `numkeys` argument. Returns a negative error code if it is invalid. */
function readNumKeys(id: number, index: number, bytes: Uint8Array, frame: CommandFrame): number {
  const count = integerArgument(bytes, frame, index);
  if (Number.isNaN(count)) return NUMKEYS_NOT_INTEGER;
  return count < 0 || (count === 0 && !hasOptionalKeys(id)) ? NUMKEYS_TOO_SMALL : count;
}

function addCounted(
  first: number,
  count: number,
  step: number,
  argc: number,
  out: KeyPositions,
): number {
  if (count * step > argc - first) return NUMKEYS_TOO_LARGE;
  for (let i = 0; i < count; i++) out.add(first + i * step);
  return 0;
}

function hasOptionalKeys(id: number): boolean {
  return hasFlag(id, COMMAND_FLAG.NO_MANDATORY_KEYS);
}

/** SORT and GEORADIUS have a source key, and a destination key after the last option that names one. */
function findSourceAndDestination(
  id: number,
  bytes: Uint8Array,
  frame: CommandFrame,
  out: KeyPositions,
): number {
  out.add(1);
  const isSort = id === COMMAND_ID.SORT;
  let destination = 0;
  // The options follow the required arguments.
  for (let i = -COMMAND_ARITY[id]!; i + 1 < frame.argc; i++) {
    if (argumentIs('STORE', bytes, frame, i)) destination = ++i;
    else if (!isSort && argumentIs('STOREDIST', bytes, frame, i)) destination = ++i;
    else if (isSort && argumentIs('LIMIT', bytes, frame, i)) i += 2;
    else if (isSort && (argumentIs('GET', bytes, frame, i) || argumentIs('BY', bytes, frame, i)))
      i++;
  }
  if (destination > 0) out.add(destination);
  return out.count;
}

/** The first half of the arguments after the STREAMS option are keys, and the second half are IDs. */
function findStreamKeys(bytes: Uint8Array, frame: CommandFrame, out: KeyPositions): number {
  for (let i = 1; i + 2 < frame.argc; i++) {
    if (argumentIs('STREAMS', bytes, frame, i)) {
      addCounted(i + 1, Math.trunc((frame.argc - i - 1) / 2), 1, frame.argc, out);
      return out.count;
    }
    i += Math.max(0, countOptionValues(bytes, frame, i));
  }
  return KEYS_SYNTAX;
}

/** Like the key search of Redis, this also reads the value of STORE as an option. */
function findReportedSortKeys(bytes: Uint8Array, frame: CommandFrame, out: KeyPositions): number {
  out.add(1);
  let store = -1;
  for (let i = 2; i < frame.argc; i++) {
    if (argumentIs('LIMIT', bytes, frame, i)) i += 2;
    else if (argumentIs('GET', bytes, frame, i)) i++;
    else if (argumentIs('BY', bytes, frame, i)) i++;
    else if (argumentIs('STORE', bytes, frame, i) && i + 1 < frame.argc) store = i + 1;
  }
  if (store > 0) out.add(store);
  return out.count;
}

/** MIGRATE has one key at argument 3. If that is empty, all arguments after KEYS are keys. */
function findMigrateKeys(bytes: Uint8Array, frame: CommandFrame, out: KeyPositions): number {
  let first = 3;
  let last = 3;
  // As in the Redis key specs, a trailing KEYS is not a keyword unless another KEYS precedes it.
  const end = findKeyword('KEYS', 2, bytes, frame) < 0 ? 0 : frame.argc;
  for (let i = 6; i < end; i++) {
    if (argumentIs('KEYS', bytes, frame, i)) {
      if (frame.argEnd[3]! > frame.argStart[3]!) return KEYS_SYNTAX;
      first = i + 1;
      last = frame.argc - 1;
      break;
    }
    if (argumentIs('AUTH', bytes, frame, i)) i++;
    else if (argumentIs('AUTH2', bytes, frame, i)) i += 2;
  }
  for (let i = first; i <= last; i++) out.add(i);
  return out.count;
}
