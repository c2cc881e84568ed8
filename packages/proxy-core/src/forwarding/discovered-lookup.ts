// Reads the cache of discovered commands: those that only the servers know, such as the commands of modules. Nothing
// here contacts a server. `container` is the id of the first argument in the command table, or negative if it has none.
import {
  findCommonSlot,
  isForwarded,
  lookupCommand,
  readLowerCaseArg,
  SLOT_NONE,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import {
  findDiscoveredKeys,
  KEYS_UNKNOWN,
  type DiscoveredCommand,
} from '../protocol/discovered-command.ts';
import type { Client, ProxyContext } from '../request/context.ts';

/** Returns the name under which to look the command up on a server, or `null` if it is not eligible for discovery. */
export function getDiscoveryName(
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): string | null {
  // An unknown subcommand is looked up only if the proxy forwards its container command.
  if (container >= 0 && !isForwarded(container)) return null;
  const own = readLowerCaseArg(bytes, scanner, 0);
  // Servers report subcommands as "container|name", but clients cannot call them that way.
  if (own.includes('|')) return null;
  const name = container >= 0 ? `${own}|${readLowerCaseArg(bytes, scanner, 1)}` : own;
  // Servers compare names only up to a NUL byte, so such a name could alias any command, such as SELECT.
  return name.includes('\0') ? null : name;
}

/** Returns the discovered command, `null` if no server knows it, or `undefined` if it has to be looked up. */
export function findDiscoveredCommand(
  { discovered, loop }: ProxyContext,
  name: string,
  scanner: RequestScanner,
  bytes: Buffer,
): DiscoveredCommand | null | undefined {
  const found = discovered.find(name, loop.nowMs);
  return found && findSubcommand(found, scanner, bytes);
}

/** Returns the description of a request that is not in the command table, or `null` if none is cached. */
export function findCachedCommand(
  context: ProxyContext,
  scanner: RequestScanner,
  bytes: Buffer,
): DiscoveredCommand | null {
  const container = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  const name = getDiscoveryName(scanner, bytes, container);
  return (name === null ? null : findDiscoveredCommand(context, name, scanner, bytes)) ?? null;
}

/** Checks whether the command is unknown only because the proxy belongs to no cluster and has no server to query. */
export function isUnservedName(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): boolean {
  return (
    client.context.table.clusterName === null && needsLookup(client, scanner, bytes, container)
  );
}

/** Checks whether no server has said yet if it has the command. */
export function needsLookup(
  { context }: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): boolean {
  const name = getDiscoveryName(scanner, bytes, container);
  return name !== null && context.discovered.find(name, context.loop.nowMs) === undefined;
}

/**
 * Returns the slot of a discovered command's keys, or a negative number if it has none or only a server can find
 * them.
 */
export function getDiscoveredSlot(
  context: ProxyContext,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): number {
  const name = getDiscoveryName(scanner, bytes, container);
  const command = name === null ? null : findDiscoveredCommand(context, name, scanner, bytes);
  if (command === null || command === undefined) return SLOT_NONE;
  const { keys } = context;
  const isKnown = findDiscoveredKeys(command, bytes, scanner, keys) !== KEYS_UNKNOWN;
  return isKnown ? findCommonSlot(bytes, scanner, keys, context.placement) : SLOT_NONE;
}

/** Returns the description of the request's subcommand, or else `command`. Returns `null` for an unsafe name. */
function findSubcommand(
  command: DiscoveredCommand,
  scanner: RequestScanner,
  bytes: Buffer,
): DiscoveredCommand | null {
  if (command.subcommands.size === 0 || scanner.argc < 2) return command;
  const name = readLowerCaseArg(bytes, scanner, 1);
  // The server could run the subcommand before the NUL byte, whose flags and categories the container lacks.
  return name.includes('\0') ? null : (command.subcommands.get(name) ?? command);
}
