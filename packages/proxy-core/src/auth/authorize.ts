// The authorization policy. Nothing else in the proxy decides whether a principal may run a command.
//
// Permissions are bit masks of `PERMISSION`, so 0 requires nothing.
//
// `DATA` allows Redis commands, `CONTROL` admin commands, and `INTERNAL` the keys and channels with reserved names.
import type { Buffer } from 'node:buffer';
import {
  argumentIs,
  COMMAND_FLAG,
  COMMAND_ID,
  type CommandFrame,
  hasFlag,
  KeyPositions,
  locateKeys,
  readLowerCaseArg,
} from '@undermoon/commands';
import { errorReply } from '../protocol/replies.ts';
import {
  isReservedChannel,
  isReservedKey,
  RESERVED_CHANNEL_PREFIX,
  RESERVED_KEY_PREFIX,
} from '../protocol/reserved-names.ts';
import { CONTROL_USER, hasPermissions, PERMISSION, type Principal } from './principal.ts';
import { getSubcommandPermission } from './umctl-table.ts';

const { DATA, CONTROL, INTERNAL } = PERMISSION;

/**
 * Commands whose keys follow a keyword. A repeated keyword, or one in the place of a value, makes the server use other
 * keys than the key specification finds, so every argument counts as a key.
 */
const KEYWORD_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND_ID.GEORADIUS,
  COMMAND_ID.GEORADIUSBYMEMBER,
  COMMAND_ID.SORT,
  COMMAND_ID.SORT_RO,
  COMMAND_ID.XREAD,
  COMMAND_ID.XREADGROUP,
]);

const NOT_AUTHENTICATED = errorReply('NOAUTH Authentication required.');
const NOT_CONTROL = errorReply(
  `NOAUTH this command requires the proxy's control_password: AUTH ${CONTROL_USER} <password>`,
);
const RESERVED_NAME = errorReply(
  `NOPERM keys that start with '${RESERVED_KEY_PREFIX}' and channels that start with '${RESERVED_CHANNEL_PREFIX}' are reserved`,
);

const keys = new KeyPositions();

/**
 * Returns the permissions that a command requires.
 * @param id The resolved command or subcommand. It is negative for a command that is not in the command table.
 */
export function getRequiredPermissions(id: number, bytes: Buffer, frame: CommandFrame): number {
  if (id === COMMAND_ID.UMCTL) return getUmctlPermissions(bytes, frame);
  if (id >= 0 && hasFlag(id, COMMAND_FLAG.NO_AUTH)) return 0;
  if (id === COMMAND_ID.PUBLISH || id === COMMAND_ID.SPUBLISH) {
    return DATA | getChannelPermissions(bytes, frame, 1);
  }
  return usesReservedKey(id, bytes, frame) ? DATA | INTERNAL : DATA;
}

/** Checks for UMCTL PROBE, to which neither the rules nor the rate limit of a user apply. */
export function isServiceProbe(id: number, bytes: Buffer, frame: CommandFrame): boolean {
  return id === COMMAND_ID.UMCTL && frame.argc >= 2 && argumentIs('PROBE', bytes, frame, 1);
}

/** Checks for the UMCTL subcommands that upstream mode has. */
export function isReportQuery(id: number, bytes: Buffer, frame: CommandFrame): boolean {
  if (id !== COMMAND_ID.UMCTL || frame.argc < 2) return false;
  if (argumentIs('REPORT', bytes, frame, 1) || argumentIs('KEYSTATS', bytes, frame, 1)) return true;
  return (
    frame.argc > 2 &&
    argumentIs('SLOWLOG', bytes, frame, 1) &&
    argumentIs('ENTRIES', bytes, frame, 2)
  );
}

/** Returns the error reply for a principal that lacks one of the `required` permissions, or `null` if it has all. */
export function findDenial(principal: Principal, required: number): Buffer | null {
  if (hasPermissions(principal, required)) return null;
  // A login has failed for a temporary reason, which says more than NOAUTH.
  if (principal.loginError !== undefined) return errorReply(principal.loginError);
  if (principal.user === null) return NOT_AUTHENTICATED;
  return hasPermissions(principal, required & ~INTERNAL) ? RESERVED_NAME : NOT_CONTROL;
}

// Cold path: UMCTL comes from the control plane, or carries a part of a command across shards.
function getUmctlPermissions(bytes: Buffer, frame: CommandFrame): number {
  if (frame.argc < 2) return CONTROL;
  return getSubcommandPermission(readLowerCaseArg(bytes, frame, 1));
}

/** Returns `INTERNAL` if the argument at `index` names a reserved channel, or else 0. */
function getChannelPermissions(bytes: Buffer, frame: CommandFrame, index: number): number {
  if (index >= frame.argc) return 0;
  return isReservedChannel(bytes, frame.argStart[index] ?? 0, frame.argEnd[index] ?? 0)
    ? INTERNAL
    : 0;
}

function usesReservedKey(id: number, bytes: Buffer, frame: CommandFrame): boolean {
  const { argc, argStart, argEnd } = frame;
  // Only a server knows for certain where the keys of a module command are.
  if (id < 0 || KEYWORD_COMMANDS.has(id)) {
    for (let i = 1; i < argc; i++)
      if (isReservedKey(bytes, argStart[i] ?? 0, argEnd[i] ?? 0)) return true;
    return false;
  }
  const count = locateKeys(id, bytes, frame, keys);
  for (let i = 0; i < count; i++) {
    const index = keys.indexes[i] ?? 0;
    if (isReservedKey(bytes, argStart[index] ?? 0, argEnd[index] ?? 0)) return true;
  }
  return false;
}
