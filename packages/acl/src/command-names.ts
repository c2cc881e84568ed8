// The command and category names that rules may contain. The set is fixed, so that a definition is valid in every
// process, whichever servers it can reach.
import { ACL_CATEGORY_NAMES, COMMAND_NAMES } from '@undermoon/commands';

const IDS: ReadonlyMap<string, number> = new Map(COMMAND_NAMES.map((name, id) => [name, id]));

/** The commands of Redis 8.8 and Valkey 9.1 that have no keys, and are therefore not in the command table. */
const SERVER_COMMANDS: ReadonlySet<string> = new Set(
  'clusterscan commandlog hotkeys trimslots'.split(' '),
);

/** Categories that the modules of Redis 8 add. */
const MODULE_CATEGORIES: ReadonlySet<string> = new Set(
  'bloom cms cuckoo json search tdigest timeseries topk'.split(' '),
);

/** By convention, the name of a module command has a dot. */
const MODULE_COMMAND = /^[\w-]+\.[\w.-]+$/;

/** Returns the id of a lower-case `command` or `container|subcommand`, or -1 if the command table lacks it. */
export function findCommandId(name: string): number {
  return IDS.get(name) ?? -1;
}

/** Checks whether a lower-case name can belong to a command that only the servers know. */
export function isDiscoverableCommand(name: string): boolean {
  return SERVER_COMMANDS.has(name) || MODULE_COMMAND.test(name);
}

/** Checks whether a lower-case name, without the '@', is a category. */
export function isCategory(name: string): boolean {
  return ACL_CATEGORY_NAMES.includes(name) || MODULE_CATEGORIES.has(name);
}
