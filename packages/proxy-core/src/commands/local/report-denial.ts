// Tells the `onDenied` hooks of plugins about refused commands.
import type { Buffer } from 'node:buffer';
import { REDACTED_ARGUMENT } from '@undermoon/cluster-meta';
import { lookupCommand, readLowerCaseArg, resolveCommand } from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { PERMISSION } from '../../auth/principal.ts';
import { getSubcommandPermission } from '../../auth/umctl-table.ts';
import { findDiscoveredCommand, getDiscoveryName } from '../../forwarding/discovered-lookup.ts';
import type { Command, Denial } from '../../plugins/api/plugin.ts';
import { type CommandType, LazyCommand } from '../../plugins/command.ts';
import type { PluginCall } from '../../plugins/plugin-call.ts';
import { captureClientInfo } from '../../request/client-info.ts';
import type { Client, LocalClient } from '../../request/context.ts';

const REASONS: ReadonlyMap<string, Denial['reason']> = new Map([
  ['NOAUTH', 'unauthenticated'],
  ['NOPERM', 'permission'],
]);
/** Commands that can have credentials at any position after their subcommand. */
const OPAQUE_COMMAND = /^(?:umctl|umforward|sentinel)$/i;

/** A separate scanner, because those of the event loop are in use while a command is refused. */
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);

/**
 * Reports a command that gets an error instead of being executed, unless the error is about its syntax.
 * @param args The command as the client sent it.
 * @param call Set if hooks or channels have seen the command.
 */
export function reportDenial(
  client: LocalClient,
  args: readonly Buffer[],
  reply: Buffer,
  call: PluginCall | null = null,
): void {
  // The name of the plugin that has refused the command, or `undefined` if the proxy itself has.
  const plugin = call?.decidedBy;
  const error = reply.toString().slice(1, -2);
  const reason = plugin === undefined ? REASONS.get(error.split(' ', 1)[0] ?? '') : 'plugin';
  if (reason === 'unauthenticated' && client.session.isInternal && isStatusQuery(args)) return;
  if (reason !== undefined)
    report(client, args, { reason, error, plugin, username: undefined }, call?.original);
}

/**
 * Checks for a UMCTL status query. Monitoring without a password tries these on the proxies before it asks the broker,
 * so their refusal is routine.
 */
function isStatusQuery([name, subcommand]: readonly Buffer[]): boolean {
  const permission = getSubcommandPermission(String(subcommand).toLowerCase());
  return String(name).toUpperCase() === 'UMCTL' && permission === PERMISSION.STATUS;
}

/** Reports an AUTH or HELLO whose credentials were not accepted. */
export function reportFailedLogin(
  client: LocalClient,
  args: readonly Buffer[],
  username: string,
  error: string,
): void {
  report(client, args, { reason: 'login', error, plugin: undefined, username });
}

/** @param seen The command object that other hooks have already received, if any. */
function report(
  { underlying: client }: LocalClient,
  args: readonly Buffer[],
  denial: Denial,
  seen?: Command,
): void {
  const { context, session } = client;
  // `isPlugin`: the command is a plugin's own call, not a client's.
  if (!context.plugins.hasDenialHooks || session.isPlugin) return;
  const isOpaque = OPAQUE_COMMAND.test(String(args[0]));
  const bytes = encodeCommand(args.map((arg, i) => (isOpaque && i > 1 ? REDACTED_ARGUMENT : arg)));
  const type = findType(client, bytes);
  const isQueued = session.transaction !== null;
  // A plugin can recognize the object that its other hooks have seen.
  const command =
    (isOpaque ? undefined : seen) ?? new LazyCommand(type, bytes, 0, bytes.length, isQueued);
  context.plugins.onDenied(type, Object.freeze(denial), command, captureClientInfo(client));
}

/** Returns the description of a command that the plugin host works with, even if the command is unknown. */
function findType({ context }: Client, bytes: Buffer): CommandType {
  scanner.scan(bytes, 0, bytes.length);
  const id = resolveCommand(bytes, scanner);
  if (id >= 0) return context.plugins.getType(id);
  // A negative id means that the command table lacks the command, but the servers may have described it earlier. Its
  // discovery name is the key for that description: "name" or "container|subcommand", or `null` if it can have none.
  const container = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  const name = getDiscoveryName(scanner, bytes, container);
  const info = name === null ? null : findDiscoveredCommand(context, name, scanner, bytes);
  const known = info?.name ?? name ?? readLowerCaseArg(bytes, scanner, 0);
  return context.plugins.createType(known, id, info ?? null);
}
