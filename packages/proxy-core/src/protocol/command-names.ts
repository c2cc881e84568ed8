// Looks up and lists command names. A command is "listed" if the reply to COMMAND includes it, and "optional" if only
// some server versions have it. A discovered command is one that the built-in command table lacks and a server has
// described.

import {
  COMMAND_ID,
  isListed,
  isOptional,
  listedCommands,
  lookupCommand,
  lookupSubcommand,
} from '@undermoon/commands';
import type { DiscoveredByName, DiscoveredCommand } from './discovered-command.ts';

const BAR = 0x7c;

/** How the commands that a proxy lists differ from the command table. */
export interface CommandCatalog {
  /** Additional commands. */
  readonly byName: DiscoveredByName;
  /** The ids of commands that are not listed. */
  readonly hidden: ReadonlySet<number>;
}

/** The commands that COMMAND leaves out in upstream mode. */
export const HIDDEN_WITH_UPSTREAM: ReadonlySet<number> = new Set([
  COMMAND_ID.UMCTL,
  COMMAND_ID.UMFORWARD,
  COMMAND_ID.SYNC,
]);

/** Returns the ids of the top-level commands from the command table that COMMAND lists. */
export function listCommandIds({ hidden }: CommandCatalog): readonly number[] {
  return listedCommands().filter((id) => !hidden.has(id));
}

/**
 * Returns the id for a name such as `get` or `client|id`, even if the proxy does not support the command, or -1 if
 * there is no such command.
 */
export function findCommandId(name: Uint8Array): number {
  const bar = name.indexOf(BAR);
  const container = lookupCommand(name, 0, bar < 0 ? name.length : bar);
  return container < 0 || bar < 0
    ? container
    : lookupSubcommand(container, name, bar + 1, name.length);
}

/** Checks whether only the servers can tell if a command exists: it is optional, or not in the command table. */
export function needsDiscovery(name: Uint8Array): boolean {
  const id = findCommandId(name);
  return id < 0 || isOptional(id);
}

/** Like `findCommandId`, but returns -1 for commands that COMMAND does not list. */
export function findListedCommandId(name: Uint8Array, { hidden }: CommandCatalog): number {
  const id = findCommandId(name);
  return id >= 0 && isListed(id) && !hidden.has(id) ? id : -1;
}

/** Checks whether a lowercase name belongs to a discovered command or subcommand. */
export function isDiscoveredName(discovered: DiscoveredByName, name: string): boolean {
  const bar = name.indexOf('|');
  if (discovered.has(name)) return true;
  const container = bar < 0 ? undefined : discovered.get(name.slice(0, bar));
  return container?.subcommands.has(name.slice(bar + 1)) === true;
}

/**
 * Lists the names of discovered commands and their subcommands, optionally filtered by an ACL category without the
 * '@'.
 */
export function listDiscoveredNames(
  discovered: DiscoveredByName,
  category: string | null = null,
): readonly string[] {
  const matchesCategory = ({ categories }: DiscoveredCommand): boolean =>
    category === null || categories.includes(`@${category.toLowerCase()}`);
  return [...discovered.values()]
    .flatMap((command) => [command, ...command.subcommands.values()])
    .filter(matchesCategory)
    .map(({ name }) => name);
}

/** Lists the ACL categories of discovered commands, without the '@'. */
export function listDiscoveredCategories(discovered: DiscoveredByName): readonly string[] {
  const all = [...discovered.values()].flatMap(({ categories }) => categories);
  return [...new Set(all)].map((category) => category.replace(/^@/, ''));
}
