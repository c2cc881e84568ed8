// The CLIENT subcommands. They concern the connections to the proxy, since the servers see only shared ones. CLIENT
// REPLY and CLIENT TRACKING are dispatched in `connection-commands.ts`.
//
// `queryClients` runs a request on every event loop, for standalone clients on every proxy, and replies with the
// result.
import { formatUnsupportedError, parseRedisInteger } from '@undermoon/commands';
import {
  createAddressFilter,
  type ClientFilter,
  parseClientFilter,
} from '../../session/client-filter.ts';
import { renderClient } from '../../session/client-line.ts';
import { formatClientList, type LoopResponse } from '../../event-loop/loop-request.ts';
import {
  byteErrorReply,
  clientSyntaxReply,
  errorReply,
  quotedBytes,
  REPLY_OK,
  REPLY_SYNTAX,
} from '../../protocol/replies.ts';
import { getPortAddress } from '../../routing/port-addresses.ts';
import { queryClients } from '../../peers/client-queries.ts';
import type { PortKind } from '../../routing/connection-label.ts';
import { getClientInfo } from './client-directory.ts';
import type { LocalClient } from '../../request/context.ts';
import { caching, getRedirection, trackingInfo } from '../tracking/tracking-commands.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

const NO_TOUCH_UNSUPPORTED = errorReply(
  formatUnsupportedError(
    'CLIENT NO-TOUCH ON',
    'clients share the connections to the servers; connect to the server itself',
  ),
);

/** Redis' error message for an invalid client name, without the "ERR " prefix. */
export const BAD_CLIENT_NAME =
  'Client names cannot contain spaces, newlines or special characters.';

const NO_SUCH_CLIENT = errorReply('ERR No such client');

/**
 * Handles one CLIENT subcommand, whose arity has already been checked. `args` are the arguments after `subcommand`,
 * and `rawArgs` are the same as bytes.
 */
type Handler = (
  client: LocalClient,
  args: readonly string[],
  subcommand: string,
  rawArgs: readonly Buffer[],
) => void;

const HANDLERS: ReadonlyMap<string, Handler> = new Map<string, Handler>([
  ['id', (client) => client.reply(integerReply(client, client.session.id))],
  ['getname', getName],
  ['getredir', getRedirection],
  ['trackinginfo', trackingInfo],
  ['caching', caching],
  ['setname', setName],
  ['setinfo', setInfo],
  ['capa', declareCapabilities],
  ['info', info],
  ['list', list],
  ['kill', kill],
  ['unblock', unblock],
  ['pause', pause],
  ['unpause', unpause],
  ['no-evict', noEvict],
  ['no-touch', noTouch],
  ['maint_notifications', maintenanceNotifications],
]);

export function clientCommand(client: LocalClient, argv: readonly Buffer[]): void {
  const [, subcommand = '', ...args] = argv.map(String);
  const handler = HANDLERS.get(subcommand.toLowerCase());
  if (handler !== undefined) handler(client, args, subcommand, argv.slice(2));
  else client.reply(errorReply(`ERR unknown subcommand '${subcommand}'. Try CLIENT HELP.`));
}

/** Checks for a valid client name. As in Redis, only printable ASCII without spaces is allowed. */
export function isPrintableToken(text: string): boolean {
  return /^[!-~]*$/.test(text);
}

function integerReply(client: LocalClient, value: number): Buffer {
  return encodeClientReply(client, (writer) => writer.integer(value));
}

function getName(client: LocalClient): void {
  const { name } = client.session.details;
  client.reply(
    encodeClientReply(client, (writer) => (name === '' ? writer.null() : writer.bulk(name))),
  );
}

function setName(client: LocalClient, [name = '']: readonly string[]): void {
  if (!isPrintableToken(name)) {
    client.reply(errorReply(`ERR ${BAD_CLIENT_NAME}`));
    return;
  }
  client.session.details.name = name;
  client.reply(REPLY_OK);
}

function setInfo(
  client: LocalClient,
  [option = '', value = '']: readonly string[],
  _subcommand: string,
  [name]: readonly Buffer[],
): void {
  const attribute = option.toLowerCase();
  if (attribute !== 'lib-name' && attribute !== 'lib-ver') {
    client.reply(byteErrorReply(`ERR Unrecognized option '${quotedBytes(name)}'`));
  } else if (!isPrintableToken(value)) {
    const text = `${attribute} cannot contain spaces, newlines or special characters.`;
    client.reply(errorReply(`ERR ${text}`));
  } else {
    if (attribute === 'lib-name') client.session.details.libraryName = value;
    else client.session.details.libraryVersion = value;
    client.reply(REPLY_OK);
  }
}

/** Handles Valkey's CLIENT CAPA. Its only capability concerns redirects from replicas, which the proxy never sends. */
function declareCapabilities(client: LocalClient, names: readonly string[]): void {
  // The letter is kept only for the filters of CLIENT LIST and KILL.
  if (names.some((name) => name.toLowerCase() === 'redirect'))
    client.session.details.capabilities = 'r';
  client.reply(REPLY_OK);
}

function info(client: LocalClient): void {
  const line = `${renderClient(getClientInfo(client.underlying))}\n`;
  client.reply(encodeClientReply(client, (writer) => writer.verbatim('txt', line)));
}

/** Returns the parsed filter, or replies with the parse error and returns `null`. */
function readFilter(
  client: LocalClient,
  command: 'list' | 'kill',
  args: readonly string[],
): ClientFilter | null {
  const outcome = parseClientFilter(command, args);
  if (!outcome.ok) {
    client.reply(errorReply(outcome.message));
    return null;
  }
  const { users } = client.context.options;
  const unknown = outcome.value.conditions.find(
    ([option, name]) => option.endsWith('user') && users.get(name) === null,
  );
  // A tenant must not learn which users exist.
  if (unknown === undefined || client.session.tenant !== null) return outcome.value;
  client.reply(errorReply(`ERR No such user '${unknown[1]}'`));
  return null;
}

/**
 * Clients of the standalone port see only each other. The other ports also carry the connections between proxies, and
 * their client ids are not unique in the cluster.
 * @returns The port whose clients the caller sees, or `null` for all ports.
 */
function getVisiblePort({ session }: LocalClient): PortKind | null {
  return session.port === 'standalone' ? 'standalone' : null;
}

function list(client: LocalClient, args: readonly string[]): void {
  const requested = readFilter(client, 'list', args);
  if (requested === null) return;
  const { ownPort, addresses } = client.context;
  // `ownPort` is set on the replica port, which acts as a separate node and lists only its own clients.
  const localAddress = ownPort === null ? null : getPortAddress(addresses, ownPort);
  const tenant = client.session.tenant?.keyPrefix ?? null;
  const excludedIds = new Set(requested.excludedIds);
  if (requested.skipsCaller) excludedIds.add(client.session.id);
  // The cluster's own (internal) connections are listed only to each other.
  const skipsInternal = !client.session.isInternal;
  const port = getVisiblePort(client);
  const filter = { ...requested, excludedIds, tenant, localAddress, port, skipsInternal };
  queryClients(client, { kind: 'list', filter }, (lines) => {
    const text = formatClientList(lines, filter.ids);
    return encodeClientReply(client, (writer) => writer.verbatim('txt', text));
  });
}

function kill(client: LocalClient, args: readonly string[]): void {
  const [address = ''] = args;
  // The old form, CLIENT KILL ip:port, replies with OK or an error instead of a count.
  if (args.length === 1) {
    killAll(client, createAddressFilter(address), ({ count }) =>
      count > 0 ? REPLY_OK : NO_SUCH_CLIENT,
    );
    return;
  }
  const filter = readFilter(client, 'kill', args);
  if (filter !== null) killAll(client, filter, ({ count }) => integerReply(client, count));
}

function killAll(
  client: LocalClient,
  filter: ClientFilter,
  buildReply: (response: LoopResponse<'kill'>) => Buffer,
): void {
  const visible = { ...filter, port: getVisiblePort(client) };
  queryClients(client, { kind: 'kill', filter: visible, callerId: client.session.id }, buildReply);
}

function unblock(client: LocalClient, args: readonly string[], subcommand: string): void {
  const [id = '', mode = 'timeout', ...more] = args;
  const reason = mode.toUpperCase();
  if (more.length > 0) client.reply(clientSyntaxReply(subcommand));
  else if (reason !== 'TIMEOUT' && reason !== 'ERROR') {
    client.reply(errorReply('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR'));
  } else if (Number.isNaN(parseRedisInteger(Buffer.from(id)))) {
    client.reply(errorReply('ERR value is not an integer or out of range'));
  } else {
    queryClients(
      client,
      { kind: 'unblock', client: Number(id), reason, port: getVisiblePort(client) },
      (count) => integerReply(client, count),
    );
  }
}

function pause(client: LocalClient, args: readonly string[], subcommand: string): void {
  const [time = '', mode = 'all', ...more] = args;
  const isForAll = mode.toLowerCase() === 'all';
  if (more.length > 0) client.reply(clientSyntaxReply(subcommand));
  else if (!isForAll && mode.toLowerCase() !== 'write') {
    client.reply(errorReply('ERR CLIENT PAUSE mode must be WRITE or ALL'));
  } else if (Number.isNaN(parseRedisInteger(Buffer.from(time)))) {
    client.reply(errorReply('ERR timeout is not an integer or out of range'));
  } else if (time.startsWith('-')) client.reply(errorReply('ERR timeout is negative'));
  else {
    queryClients(client, { kind: 'pause', isForAll, forMs: Number(time) }, () => REPLY_OK);
  }
}

function unpause(client: LocalClient): void {
  queryClients(client, { kind: 'unpause' }, () => REPLY_OK);
}

function noEvict(client: LocalClient, [mode = '']: readonly string[]): void {
  const isOn = handleOnOff(client, mode);
  if (isOn !== null) client.session.details.isNoEvict = isOn;
}

function noTouch(client: LocalClient, [mode = '']: readonly string[]): void {
  if (mode.toLowerCase() === 'on') client.reply(NO_TOUCH_UNSUPPORTED);
  else handleOnOff(client, mode);
}

/**
 * A Redis Enterprise command that clients such as node-redis send automatically. All endpoint types but `none` are
 * treated alike, because each proxy announces one address.
 */
function maintenanceNotifications(client: LocalClient, args: readonly string[]): void {
  const [mode = '', , endpointType = ''] = args;
  if (client.session.protocol === 2) {
    client.reply(errorReply('ERR CLIENT MAINT_NOTIFICATIONS needs RESP3: send HELLO 3 first'));
    return;
  }
  const isOn = handleOnOff(client, mode);
  if (isOn === null) return;
  client.session.wantsMigrationNotifications = isOn;
  // The `MOVING` notification asks a client to reconnect: to a given 'address', or without one ('reconnect').
  const wanted = endpointType.toLowerCase() === 'none' ? 'reconnect' : 'address';
  client.session.maintenance.moving = isOn ? wanted : 'off';
}

/** Parses ON or OFF and replies OK. For anything else, replies with a syntax error and returns `null`. */
function handleOnOff(client: LocalClient, mode: string): boolean | null {
  const name = mode.toLowerCase();
  const isValid = name === 'on' || name === 'off';
  client.reply(isValid ? REPLY_OK : REPLY_SYNTAX);
  return isValid ? name === 'on' : null;
}
