import { Buffer } from 'node:buffer';
import { REDACTED_ARGUMENT } from '@undermoon/cluster-meta';
import {
  COMMAND_PARENT,
  KeyPositions,
  locateKeys,
  lookupCommand,
  resolveSubcommand,
  takesKeys,
} from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { type DiscoveredCommand, findDiscoveredKeys } from '../../protocol/discovered-command.ts';

/** Describes a command that only the servers know. `null`: they do not know it; `undefined`: it was not looked up. */
type FindDiscovered = (name: string) => DiscoveredCommand | null | undefined;

/** Matches the last argument of a slow log entry that was truncated. */
const OMITTED = /^\.\.\. \((\d+) more arguments\)$/;
/** Limits the placeholders for the omitted arguments. A command with a larger `numkeys` shows no keys. */
const RESTORED_ARGS_MAX = 1024;

const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
const keys = new KeyPositions();

/**
 * Reduces the arguments of a slow log entry to the names of its command, subcommand and keys. Each run of other
 * arguments becomes one `REDACTED_ARGUMENT`, and so does an unknown command, which may be a pasted secret.
 */
export function redactValues(args: readonly string[], findDiscovered: FindDiscovered): string[] {
  // The positions of keys can depend on the original number of arguments.
  const omitted = Number(OMITTED.exec(args.at(-1) ?? '')?.[1] ?? 1);
  const padding = Array.from({ length: Math.min(omitted, RESTORED_ARGS_MAX) - 1 }, () => '');
  const names = new Set(findNames([...args, ...padding], findDiscovered));
  return args.flatMap((arg, i) => {
    if (names.has(i)) return arg;
    return i === 0 || names.has(i - 1) ? REDACTED_ARGUMENT : [];
  });
}

/** Returns the indexes of the arguments that may be shown: the command, its subcommand and its keys. */
function findNames(args: readonly string[], findDiscovered: FindDiscovered): number[] {
  if (args.length === 0) return [];
  const bytes = encodeCommand(args.map((arg) => Buffer.from(arg, 'latin1')));
  scanner.scan(bytes, 0, bytes.length);
  const listKeys = (count: number): Int32Array => keys.indexes.subarray(0, Math.max(0, count));
  const container = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  // `container` is the id of the command without its subcommand. An id is negative if the command table lacks the name.
  if (container >= 0) {
    const id = resolveSubcommand(container, bytes, scanner);
    if (id < 0) return [0];
    const head = COMMAND_PARENT[id] === container ? [0, 1] : [0];
    return takesKeys(id) ? [...head, ...listKeys(locateKeys(id, bytes, scanner, keys))] : head;
  }
  const [name = '', second = ''] = args.slice(0, 2).map((arg) => arg.toLowerCase());
  const command = findDiscovered(name);
  if (!command) return [];
  const subcommand = command.subcommands.get(second);
  const count = findDiscoveredKeys(subcommand ?? command, bytes, scanner, keys);
  return [...(subcommand ? [0, 1] : [0]), ...listKeys(count)];
}
