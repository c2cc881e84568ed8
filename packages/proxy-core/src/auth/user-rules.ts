// Applies the rules of a restricted ACL user, and the checks that the proxy adds to those of Redis.
//
// The `index` of a denial is the argument that was denied, or 0 if it concerns the command as a whole.
import { Buffer } from 'node:buffer';
import type { AclDenial, AclUser } from '@undermoon/acl';
import {
  argumentIs,
  COMMAND_ID,
  type CommandFrame,
  commandName,
  copyArgs,
  KeyPositions,
} from '@undermoon/commands';
import {
  type DiscoveredCommand,
  findDiscoveredKeys,
  KEYS_UNKNOWN,
} from '../protocol/discovered-command.ts';

/**
 * Commands that reveal the names or values of arbitrary keys. Unlike in Redis, they need read access to all keys. KEYS,
 * SCAN and RANDOMKEY ignore key patterns, as in Redis.
 */
const REVEALING_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND_ID.CLUSTER_GETKEYSINSLOT,
  COMMAND_ID.MONITOR,
  COMMAND_ID.SLOWLOG_GET,
  COMMAND_ID.SYNC,
]);

/** The empty prefix, which every key has. */
const ALL_KEYS = Buffer.alloc(0);
const discoveredKeys = new KeyPositions();

/**
 * Checks a command of the command table whose arity is correct.
 * @returns `null` if the user may run it.
 */
export function checkUserRules(
  acl: AclUser,
  id: number,
  bytes: Buffer,
  frame: CommandFrame,
): AclDenial | null {
  const denial = acl.check(id, bytes, frame);
  if (denial !== null) return denial;
  if (id === COMMAND_ID.CLIENT_TRACKING) return checkBroadcast(acl, bytes, frame);
  const isRevealing =
    REVEALING_COMMANDS.has(id) ||
    (id === COMMAND_ID.UMCTL &&
      (argumentIs('SLOWLOG', bytes, frame, 1) || argumentIs('KEYSTATS', bytes, frame, 1)));
  return isRevealing && !acl.readsKeyPrefix(ALL_KEYS) ? denyKeys(id) : null;
}

/** Like `checkUserRules`, for a command that only the servers know. */
export function checkDiscoveredRules(
  acl: AclUser,
  command: DiscoveredCommand,
  bytes: Buffer,
  frame: CommandFrame,
): AclDenial | null {
  const count = findDiscoveredKeys(command, bytes, frame, discoveredKeys);
  const mayWriteAnyKey = count === 0 && command.flags.has('write') && command.isCustom !== true;
  // `null` stands for any key: only the server can locate the keys, or the command writes without naming one.
  const keys = count === KEYS_UNKNOWN || mayWriteAnyKey ? null : discoveredKeys;
  const denial = acl.checkDiscovered(command, keys, bytes, frame);
  // A plugin's custom command reaches data only through further commands, which are checked in turn.
  if (command.isCustom === true) return denial;
  // A renamed EVAL would run its script with the rights of the proxy's own user.
  if (command.categories.includes('@scripting'))
    return { reason: 'command', command: command.name, index: 0 };
  // A command such as FT.SEARCH finds its keys itself. Its module would check them against the proxy's own user.
  if (denial !== null || count !== 0 || acl.readsKeyPrefix(ALL_KEYS)) return denial;
  return { reason: 'key', command: command.name, index: 0 };
}

/** CLIENT TRACKING BCAST reports every key that has one of the prefixes. */
function checkBroadcast(acl: AclUser, bytes: Buffer, frame: CommandFrame): AclDenial | null {
  const args = copyArgs(frame, bytes);
  const prefixes: Buffer[] = [];
  let isBroadcast = false;
  for (let i = 3; i < args.length; i++) {
    if (argumentIs('PREFIX', bytes, frame, i)) prefixes.push(args[++i] ?? ALL_KEYS);
    else if (argumentIs('BCAST', bytes, frame, i)) isBroadcast = true;
  }
  if (prefixes.length === 0) prefixes.push(ALL_KEYS);
  const isAllowed = !isBroadcast || prefixes.every((prefix) => acl.readsKeyPrefix(prefix));
  return isAllowed ? null : denyKeys(COMMAND_ID.CLIENT_TRACKING);
}

function denyKeys(id: number): AclDenial {
  return { reason: 'key', command: commandName(id), index: 0 };
}
