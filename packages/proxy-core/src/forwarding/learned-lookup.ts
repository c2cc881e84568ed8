import { isForwarded, SLOT_NONE, slotOfKeys, wordAt } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { findLearnedKeys, KEYS_UNKNOWN, type LearnedCommand } from '../protocol/learned-command.ts';
import type { Client, ProxyContext } from '../request/proxy-context.ts';

/** The name under which a command may be learned; null: the proxy knows the command itself. */
export function learnedName(
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): string | null {
  // An unknown subcommand is only of interest if the proxy forwards others of the same container.
  if (container >= 0 && !isForwarded(container)) return null;
  const own = wordAt(bytes, scanner, 0);
  // Servers describe subcommands under names with a '|', but no client can use such a name.
  if (own.includes('|')) return null;
  const name = container >= 0 ? `${own}|${wordAt(bytes, scanner, 1)}` : own;
  // Servers compare names only up to a zero byte, so this could be an alias of any command, such as SELECT.
  return name.includes('\0') ? null : name;
}

/** What is known about a command with this name. Null: no server knows it. Undefined: a server has to be asked. */
export function knownCommand(
  { learned, loop }: ProxyContext,
  name: string,
  scanner: RequestScanner,
  bytes: Buffer,
): LearnedCommand | null | undefined {
  const found = learned.find(name, loop.nowMs);
  return found && subcommandOf(found, scanner, bytes);
}

/** Whether the only reason for not knowing the command is that the proxy is in no cluster and has no server to ask. */
export function isUnservedName(
  { context }: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): boolean {
  if (context.table.clusterName !== null) return false;
  const name = learnedName(scanner, bytes, container);
  return name !== null && context.learned.find(name, context.loop.nowMs) === undefined;
}

/** The slot of a learned command's keys; negative: it has none, or only a server could tell. */
export function learnedSlot(
  context: ProxyContext,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): number {
  const name = learnedName(scanner, bytes, container);
  const command = name === null ? null : knownCommand(context, name, scanner, bytes);
  if (command === null || command === undefined) return SLOT_NONE;
  const { keys } = context;
  const isKnown = findLearnedKeys(command, bytes, scanner, keys) !== KEYS_UNKNOWN;
  return isKnown ? slotOfKeys(bytes, scanner, keys) : SLOT_NONE;
}

function subcommandOf(
  command: LearnedCommand,
  scanner: RequestScanner,
  bytes: Buffer,
): LearnedCommand {
  if (command.subcommands.size === 0 || scanner.argc < 2) return command;
  return command.subcommands.get(wordAt(bytes, scanner, 1)) ?? command;
}
