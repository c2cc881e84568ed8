// Finds the keys and channels that a command uses, and the access that it needs to them.
import {
  argumentIs,
  COMMAND_ID,
  COMMAND_NAMES,
  type CommandFrame,
  KEY_FLAG_NAMES,
  KEY_SPEC_FLAGS,
  KEY_SPEC_OFFSET,
  KeyPositions,
  locateKeys,
  locateReportedKeys,
  takesKeys,
} from '@undermoon/commands';
import { READ, READ_WRITE, WRITE } from './definition.ts';
import { STAR } from './glob.ts';

/** The parts of a server's COMMAND INFO entry that access control needs. */
export interface DiscoveredCommandInfo {
  /** In lower case. A subcommand is written as `container|subcommand`. */
  readonly name: string;
  /** With the '@'. */
  readonly categories: readonly string[];
  /** The key specifications, or `null` if they are incomplete. A `keyword` is in upper case. */
  readonly specs:
    | readonly {
        readonly flags: readonly string[];
        readonly begin: { readonly type: string; readonly keyword?: string };
      }[]
    | null;
}

/** The access to the first key and to all other keys, by command id. No command has three kinds of keys. */
export const FIRST_KEY_NEED: Uint8Array = tabulate((id) => getSpecNeed(KEY_SPEC_OFFSET[id]!));
const OTHER_KEY_NEED: Uint8Array = tabulate((id) => getSpecNeed(KEY_SPEC_OFFSET[id + 1]! - 1));
export const TAKES_KEYS: Uint8Array = tabulate(() => 1);

/** What one command uses. Reuse one instance for all commands. */
export class CommandAccess {
  readonly #located = new KeyPositions();
  readonly #used = new KeyPositions();
  keys: KeyPositions = this.#located;
  firstKeyNeed = 0;
  otherKeyNeed = 0;
  /** The server could use other keys than `keys`. */
  hasUnknownKeys = false;
  hasUnknownChannels = false;
  /** The index of the first option of SORT that reads keys by pattern, or 0. */
  patternOption = 0;
  /** The arguments from 1 to this index are channels. */
  lastChannel = 0;
  /** The channels are patterns, which a user must be granted literally. */
  hasChannelPatterns = false;

  /** Describes a command of the command table. */
  load(id: number, bytes: Uint8Array, frame: CommandFrame): void {
    this.#reset();
    // The server rejects a command whose keys cannot be located because of a syntax error.
    if (TAKES_KEYS[id] === 1 && locateReportedKeys(id, bytes, frame, this.keys) < 0)
      this.keys.count = 0;
    this.firstKeyNeed = FIRST_KEY_NEED[id]!;
    this.otherKeyNeed = OTHER_KEY_NEED[id]!;
    switch (id) {
      case COMMAND_ID.SET:
        if (!readsOldValue(bytes, frame)) this.firstKeyNeed = WRITE;
        break;
      case COMMAND_ID.BITFIELD:
        if (isReadOnlyBitfield(bytes, frame)) this.firstKeyNeed = READ;
        break;
      case COMMAND_ID.SORT:
      case COMMAND_ID.SORT_RO:
        this.hasUnknownKeys = this.#usesOtherKeys(id, bytes, frame);
        this.#loadSortOptions(bytes, frame);
        break;
      case COMMAND_ID.GEORADIUS:
      case COMMAND_ID.GEORADIUSBYMEMBER:
        this.hasUnknownKeys =
          isAmbiguous('STORE', 5, bytes, frame) || isAmbiguous('STOREDIST', 5, bytes, frame);
        break;
      case COMMAND_ID.XREAD:
      case COMMAND_ID.XREADGROUP:
        this.hasUnknownKeys = this.#usesOtherKeys(id, bytes, frame);
        break;
      default:
        this.lastChannel = getLastChannel(id, frame.argc);
        this.hasChannelPatterns = id === COMMAND_ID.PSUBSCRIBE;
    }
  }

  /** Describes a command that only the servers know. Each key needs the access of all key specifications. */
  loadDiscovered(
    { specs, categories }: DiscoveredCommandInfo,
    keys: KeyPositions | null,
    bytes: Uint8Array,
    frame: CommandFrame,
  ): void {
    this.#reset();
    if (keys === null) this.hasUnknownKeys = true;
    else this.keys = keys;
    this.hasUnknownChannels = categories.includes('@pubsub');
    const count = specs?.length ?? 0;
    let need = count === 0 ? READ_WRITE : 0;
    for (let i = 0; i < count; i++) {
      const { flags, begin } = specs![i]!;
      need |= getNeed(flags);
      if (begin.keyword !== undefined && isAmbiguous(begin.keyword, 1, bytes, frame)) {
        this.hasUnknownKeys = true;
      }
    }
    this.firstKeyNeed = need;
    this.otherKeyNeed = need;
  }

  #reset(): void {
    this.keys = this.#located;
    this.keys.count = 0;
    this.hasUnknownKeys = false;
    this.hasUnknownChannels = false;
    this.patternOption = 0;
    this.lastChannel = 0;
  }

  /** Finds the options that read keys by pattern. */
  #loadSortOptions(bytes: Uint8Array, frame: CommandFrame): void {
    for (let i = 2; i < frame.argc; i++) {
      if (hasByte(0, bytes, frame, i)) this.hasUnknownKeys = true;
      if (i + 1 === frame.argc) break;
      if (argumentIs('LIMIT', bytes, frame, i)) i += 2;
      else if (argumentIs('STORE', bytes, frame, i)) i++;
      else if (argumentIs('GET', bytes, frame, i)) {
        this.patternOption ||= i;
        i++;
      } else if (argumentIs('BY', bytes, frame, i)) {
        if (hasByte(STAR, bytes, frame, i + 1)) this.patternOption ||= i;
        i++;
      }
    }
  }

  /** Checks whether the command would use other keys than those that the key search reports. */
  #usesOtherKeys(id: number, bytes: Uint8Array, frame: CommandFrame): boolean {
    const used = this.#used;
    if (locateKeys(id, bytes, frame, used) < 0) return false;
    if (used.count !== this.keys.count) return true;
    for (let i = 0; i < used.count; i++) if (used.indexes[i] !== this.keys.indexes[i]) return true;
    return false;
  }
}

/** Returns the index of the last argument that is a channel, or 0. Unsubscribing needs no permission. */
function getLastChannel(id: number, argc: number): number {
  switch (id) {
    case COMMAND_ID.PUBLISH:
    case COMMAND_ID.SPUBLISH:
      return Math.min(1, argc - 1);
    case COMMAND_ID.SUBSCRIBE:
    case COMMAND_ID.SSUBSCRIBE:
    case COMMAND_ID.PSUBSCRIBE:
      return argc - 1;
    default:
      return 0;
  }
}

/** Checks whether SET returns the old value, or reveals it through a comparison. */
function readsOldValue(bytes: Uint8Array, frame: CommandFrame): boolean {
  for (let i = 3; i < frame.argc; i++) {
    if (
      argumentIs('GET', bytes, frame, i) ||
      argumentIs('IFEQ', bytes, frame, i) ||
      argumentIs('IFNE', bytes, frame, i) ||
      argumentIs('IFDEQ', bytes, frame, i) ||
      argumentIs('IFDNE', bytes, frame, i)
    ) {
      return true;
    }
  }
  return false;
}

function isReadOnlyBitfield(bytes: Uint8Array, frame: CommandFrame): boolean {
  let i = 2;
  while (i < frame.argc) {
    if (argumentIs('GET', bytes, frame, i)) i += 3;
    else if (argumentIs('OVERFLOW', bytes, frame, i)) i += 2;
    else return false;
  }
  return i === frame.argc;
}

/** Checks whether a keyword that precedes keys is repeated, or is followed by a NUL byte that the server ignores. */
function isAmbiguous(
  keyword: string,
  from: number,
  bytes: Uint8Array,
  frame: CommandFrame,
): boolean {
  let count = 0;
  for (let i = from; i + 1 < frame.argc; i++) {
    if (!argumentIs(keyword, bytes, frame, i)) continue;
    if (++count > 1 || hasByte(0, bytes, frame, i)) return true;
  }
  return false;
}

function hasByte(byte: number, bytes: Uint8Array, frame: CommandFrame, index: number): boolean {
  const end = frame.argEnd[index]!;
  for (let i = frame.argStart[index]!; i < end; i++) if (bytes[i] === byte) return true;
  return false;
}

/** Converts the flags of a key specification to the most access that they can need. */
function getNeed(flags: readonly string[]): number {
  if (flags.includes('variable_flags')) return READ_WRITE;
  const isWrite = flags.includes('insert') || flags.includes('update') || flags.includes('delete');
  return (flags.includes('access') ? READ : 0) | (isWrite ? WRITE : 0);
}

// Cold path: runs once, when the module loads.
function getSpecNeed(spec: number): number {
  return getNeed(KEY_FLAG_NAMES.filter((_, bit) => (KEY_SPEC_FLAGS[spec]! & (1 << bit)) !== 0));
}

// Cold path: builds a table by command id, with 0 for the commands without keys.
function tabulate(getEntry: (id: number) => number): Uint8Array {
  return Uint8Array.from(COMMAND_NAMES, (_, id) => (takesKeys(id) ? getEntry(id) : 0));
}
