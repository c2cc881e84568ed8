import {
  COMMAND_FLAG,
  COMMAND_FLAGS,
  COMMAND_ID,
  COMMAND_NAMES,
  COMMAND_PARENT,
  COMMAND_REASON,
  COMMAND_POLICY,
  REJECTION_REASONS,
  POLICY,
} from './command-table.generated.ts';

/** The arguments of a request, as offsets into a buffer. `RequestScanner` implements this interface. */
export interface CommandFrame {
  readonly argc: number;
  readonly argStart: Int32Array;
  readonly argEnd: Int32Array;
}

export const UNKNOWN_COMMAND = -1;
/** Returned by lookups when the container command has no subcommand of that name. */
export const UNKNOWN_SUBCOMMAND = -2;

// An open-addressing hash table of case-folded names, with a load factor of about 0.2. Subcommands share the table;
// their hash is seeded with the container id, so CLIENT INFO and CLUSTER INFO do not collide.
const SLOT_BITS = 11;
const SLOT_MASK = (1 << SLOT_BITS) - 1;
const IDS: Int16Array = new Int16Array(1 << SLOT_BITS).fill(-1);
const NAME_START: Uint16Array = new Uint16Array(COMMAND_NAMES.length);
const NAME_LENGTH: Uint8Array = new Uint8Array(COMMAND_NAMES.length);
const NAME_BYTES: Uint8Array = packNames();
const NAME_LENGTH_MAX: number = Math.max(...NAME_LENGTH);
// Only letters are folded: `| 0x20` for all bytes would also change '@' to '`', for instance.
const FOLD: Uint8Array = Uint8Array.from({ length: 256 }, (_, byte) =>
  byte >= 65 && byte <= 90 ? byte + 32 : byte,
);
fillIds();

/**
 * Returns the id of the command named `bytes[start, end)`, ignoring case. An id is an index into the command table, or
 * the negative UNKNOWN_COMMAND.
 */
export function lookupCommand(bytes: Uint8Array, start: number, end: number): number {
  return lookup(bytes, start, end, -1);
}

/** Returns the id of the container's subcommand named `bytes[start, end)`, or UNKNOWN_SUBCOMMAND. */
export function lookupSubcommand(
  container: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  const id = lookup(bytes, start, end, container);
  return id < 0 ? UNKNOWN_SUBCOMMAND : id;
}

/**
 * Returns the id of the request's command or subcommand, UNKNOWN_COMMAND or UNKNOWN_SUBCOMMAND. A container without
 * a subcommand (a bare `OBJECT`) resolves to its own id and later fails the arity check.
 */
export function resolveCommand(bytes: Uint8Array, frame: CommandFrame): number {
  if (frame.argc === 0) return UNKNOWN_COMMAND;
  return resolveSubcommand(lookup(bytes, frame.argStart[0]!, frame.argEnd[0]!, -1), bytes, frame);
}

/** Like `resolveCommand`, for callers that have already looked up the first argument. */
export function resolveSubcommand(id: number, bytes: Uint8Array, frame: CommandFrame): number {
  if (id < 0 || frame.argc < 2 || (COMMAND_FLAGS[id]! & COMMAND_FLAG.HAS_SUBCOMMANDS) === 0) {
    return id;
  }
  return lookupSubcommand(id, bytes, frame.argStart[1]!, frame.argEnd[1]!);
}

/** The name in lower case. A subcommand is written as `container|subcommand`, as in the errors of Redis. */
export function commandName(id: number): string {
  return COMMAND_NAMES[id]!;
}

/** The container of a subcommand. For any other command this is the command itself. */
export function getContainerId(id: number): number {
  const parent = COMMAND_PARENT[id]!;
  return parent < 0 ? id : parent;
}

/** Checks whether the command has any of the `COMMAND_FLAG` bits in `flag`. */
export function hasFlag(id: number, flag: number): boolean {
  return (COMMAND_FLAGS[id]! & flag) !== 0;
}

/**
 * Checks whether the command is forwarded to the server that owns its keys. True for a container if any subcommand
 * is.
 */
export function isForwarded(id: number): boolean {
  return COMMAND_POLICY[id] === POLICY.FORWARD;
}

/** Checks for a data command that only some supported servers have, such as HEXPIRE. False for a negative id. */
export function isOptional(id: number): boolean {
  return id >= 0 && hasFlag(id, COMMAND_FLAG.OPTIONAL);
}

/** Checks whether the command needs a dedicated connection because it can block on the server. */
export function isDedicated(id: number): boolean {
  return COMMAND_POLICY[id] === POLICY.DEDICATED;
}

/** Checks whether the command runs a script by its SHA1 digest, and can therefore fail with NOSCRIPT. */
export function isScriptCall(id: number): boolean {
  return id === COMMAND_ID.EVALSHA || id === COMMAND_ID.EVALSHA_RO;
}

/** Checks whether the command is FCALL or FCALL_RO. */
export function isFunctionCall(id: number): boolean {
  return id === COMMAND_ID.FCALL || id === COMMAND_ID.FCALL_RO;
}

/** Checks whether the command runs a script or a function. */
export function isScript(id: number): boolean {
  return isScriptText(id) || isScriptCall(id) || isFunctionCall(id);
}

/** Checks whether a lower-case command name runs a script that may write. These commands have no write flag. */
export function isWritingScript(name: string): boolean {
  return name === 'eval' || name === 'evalsha' || name === 'fcall';
}

/** Checks whether the command includes the script source, which the server then caches. */
export function isScriptText(id: number): boolean {
  return id === COMMAND_ID.EVAL || id === COMMAND_ID.EVAL_RO;
}

/** Checks whether the command is sent to multiple servers. */
export function isFannedOut(id: number): boolean {
  return COMMAND_POLICY[id] === POLICY.FANOUT;
}

/** Returns the error reply for an unsupported command, without the '-', or '' if the command is supported. */
export function getUnsupportedError(id: number): string {
  if (COMMAND_POLICY[id] !== POLICY.REJECT) return '';
  return formatUnsupportedError(commandName(id), REJECTION_REASONS[COMMAND_REASON[id]!]!);
}

/** Formats the error reply for an unsupported command or option. `reason` must not end with a period. */
export function formatUnsupportedError(what: string, reason: string): string {
  return `ERR '${what.replace('|', ' ')}' is not available through this proxy: ${reason}`;
}

function lookup(bytes: Uint8Array, start: number, end: number, container: number): number {
  const length = end - start;
  if (length > NAME_LENGTH_MAX) return -1;
  let hash = container;
  for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + (bytes[i]! | 0x20)) | 0;
  let slot = (hash ^ (hash >>> SLOT_BITS)) & SLOT_MASK;
  for (;;) {
    const id = IDS[slot]!;
    if (id < 0) return -1;
    if (NAME_LENGTH[id] === length && COMMAND_PARENT[id] === container) {
      let at = NAME_START[id]!;
      let i = start;
      while (i < end && FOLD[bytes[i]!] === NAME_BYTES[at]) {
        i++;
        at++;
      }
      if (i === end) return id;
    }
    slot = (slot + 1) & SLOT_MASK;
  }
}

/** Packs all command names into one array. Subcommands are stored without their container's name. */
function packNames(): Uint8Array {
  let text = '';
  for (let id = 0; id < COMMAND_NAMES.length; id++) {
    const name = COMMAND_NAMES[id]!;
    const start = name.indexOf('|') + 1;
    NAME_START[id] = text.length;
    NAME_LENGTH[id] = name.length - start;
    text += name.slice(start);
  }
  return new TextEncoder().encode(text);
}

// Cold path: runs once, when the module loads.
function fillIds(): void {
  // Subcommands and optional commands come last, so that they do not lengthen the lookup of GET, for instance.
  const ranks = COMMAND_PARENT.map((parent, id) => Number(parent >= 0 || isOptional(id)));
  for (const id of [...ranks.keys()].toSorted((a, b) => ranks[a]! - ranks[b]!)) {
    let hash = COMMAND_PARENT[id]!;
    const end = NAME_START[id]! + NAME_LENGTH[id]!;
    for (let i = NAME_START[id]!; i < end; i++) {
      hash = (Math.imul(hash, 31) + (NAME_BYTES[i]! | 0x20)) | 0;
    }
    let slot = (hash ^ (hash >>> SLOT_BITS)) & SLOT_MASK;
    while (IDS[slot]! >= 0) slot = (slot + 1) & SLOT_MASK;
    IDS[slot] = id;
  }
}
