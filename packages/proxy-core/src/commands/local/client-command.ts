import { integerOf } from '@undermoon/commands';
import type { Outcome } from '@undermoon/runtime';
import {
  clientAt,
  type ClientFilter,
  parseKillFilter,
  parseListFilter,
} from '../../session/client-filter.ts';
import { renderClient } from '../../session/client-line.ts';
import { clientListOf, type LoopAnswer } from '../../session/loop-question.ts';
import {
  byteErrorReply,
  clientSyntaxReply,
  errorReply,
  quotedBytes,
  REPLY_OK,
  REPLY_SYNTAX,
} from '../../protocol/replies.ts';
import { portAddressOf } from '../../routing/port-addresses.ts';
import { queryClients } from '../../peers/client-queries.ts';
import type { PortKind } from '../../routing/connection-label.ts';
import { factsOf } from './client-directory.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';
import { caching, getRedirection, trackingInfo } from '../tracking/tracking-commands.ts';
import { written } from '../../request/encode-reply.ts';

/** The error of Redis for a bad client name, without "ERR ". */
export const BAD_CLIENT_NAME =
  'Client names cannot contain spaces, newlines or special characters.';

const NO_SUCH_CLIENT = errorReply('ERR No such client');

/**
 * `words`: those after the subcommand `given`. `args`: the same as bytes. Their number was checked against the
 * command table.
 */
type Handler = (
  client: AnsweredClient,
  words: readonly string[],
  given: string,
  args: readonly Buffer[],
) => void;

const HANDLERS: ReadonlyMap<string, Handler> = new Map<string, Handler>([
  ['id', (client) => client.reply(integerReply(client, client.session.id))],
  ['getname', getName],
  ['getredir', getRedirection],
  ['trackinginfo', trackingInfo],
  ['caching', caching],
  ['setname', setName],
  ['setinfo', setInfo],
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

export function clientCommand(client: AnsweredClient, args: readonly Buffer[]): void {
  const [, given = '', ...words] = args.map(String);
  const handler = HANDLERS.get(given.toLowerCase());
  if (handler !== undefined) handler(client, words, given, args.slice(2));
  else client.reply(errorReply(`ERR unknown subcommand '${given}'. Try CLIENT HELP.`));
}

/** Whether a text may be the name of a client: as in Redis, only visible ASCII. */
export function isPrintableWord(text: string): boolean {
  return /^[!-~]*$/.test(text);
}

function integerReply(client: AnsweredClient, value: number): Buffer {
  return written(client, (writer) => writer.integer(value));
}

function getName(client: AnsweredClient): void {
  const { name } = client.session;
  client.reply(written(client, (writer) => (name === '' ? writer.null() : writer.bulk(name))));
}

function setName(client: AnsweredClient, [name = '']: readonly string[]): void {
  if (!isPrintableWord(name)) {
    client.reply(errorReply(`ERR ${BAD_CLIENT_NAME}`));
    return;
  }
  client.session.name = name;
  client.reply(REPLY_OK);
}

function setInfo(
  client: AnsweredClient,
  [option = '', value = '']: readonly string[],
  _given: string,
  [name]: readonly Buffer[],
): void {
  const attribute = option.toLowerCase();
  if (attribute !== 'lib-name' && attribute !== 'lib-ver') {
    client.reply(byteErrorReply(`ERR Unrecognized option '${quotedBytes(name)}'`));
  } else if (!isPrintableWord(value)) {
    const text = `${attribute} cannot contain spaces, newlines or special characters.`;
    client.reply(errorReply(`ERR ${text}`));
  } else {
    if (attribute === 'lib-name') client.session.libraryName = value;
    else client.session.libraryVersion = value;
    client.reply(REPLY_OK);
  }
}

function info(client: AnsweredClient): void {
  const line = `${renderClient(factsOf(client.whole))}\n`;
  client.reply(written(client, (writer) => writer.verbatim('txt', line)));
}

/** Null: the client got an error. */
function filterOf(
  client: AnsweredClient,
  outcome: Outcome<ClientFilter, 'REFUSED'>,
): ClientFilter | null {
  if (outcome.ok) return outcome.value;
  client.reply(errorReply(outcome.message));
  return null;
}

/**
 * Clients of the standalone port see only each other. The other ports also carry the connections between proxies, and
 * their client ids are not unique in the cluster.
 */
function getVisiblePort({ session }: AnsweredClient): PortKind | null {
  return session.port === 'plain' ? 'plain' : null;
}

function list(client: AnsweredClient, words: readonly string[]): void {
  const asked = filterOf(client, parseListFilter(words));
  if (asked === null) return;
  const { ownPort, addresses } = client.context;
  const localAddress = ownPort === null ? null : portAddressOf(addresses, ownPort);
  const filter = { ...asked, localAddress, port: getVisiblePort(client) };
  queryClients(client, { kind: 'list', filter }, ({ lines }) => {
    const text = clientListOf(lines, filter.ids);
    return written(client, (writer) => writer.verbatim('txt', text));
  });
}

function kill(client: AnsweredClient, words: readonly string[]): void {
  const [address = ''] = words;
  if (words.length === 1) {
    killAll(client, clientAt(address), ({ count }) => (count > 0 ? REPLY_OK : NO_SUCH_CLIENT));
    return;
  }
  const filter = filterOf(client, parseKillFilter(words));
  if (filter !== null) killAll(client, filter, ({ count }) => integerReply(client, count));
}

function killAll(
  client: AnsweredClient,
  filter: ClientFilter,
  replyOf: (answer: LoopAnswer) => Buffer,
): void {
  const visible = { ...filter, port: getVisiblePort(client) };
  queryClients(client, { kind: 'kill', filter: visible, asker: client.session.id }, replyOf);
}

function unblock(client: AnsweredClient, words: readonly string[], given: string): void {
  const [id = '', wanted = 'timeout', ...more] = words;
  const reason = wanted.toUpperCase();
  if (more.length > 0) client.reply(clientSyntaxReply(given));
  else if (reason !== 'TIMEOUT' && reason !== 'ERROR') {
    client.reply(errorReply('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR'));
  } else if (Number.isNaN(integerOf(Buffer.from(id)))) {
    client.reply(errorReply('ERR value is not an integer or out of range'));
  } else {
    queryClients(
      client,
      { kind: 'unblock', client: Number(id), reason, port: getVisiblePort(client) },
      ({ count }) => integerReply(client, count),
    );
  }
}

function pause(client: AnsweredClient, words: readonly string[], given: string): void {
  const [time = '', mode = 'all', ...more] = words;
  const isForAll = mode.toLowerCase() === 'all';
  if (more.length > 0) client.reply(clientSyntaxReply(given));
  else if (!isForAll && mode.toLowerCase() !== 'write') {
    client.reply(errorReply('ERR CLIENT PAUSE mode must be WRITE or ALL'));
  } else if (Number.isNaN(integerOf(Buffer.from(time)))) {
    client.reply(errorReply('ERR timeout is not an integer or out of range'));
  } else if (time.startsWith('-')) client.reply(errorReply('ERR timeout is negative'));
  else {
    queryClients(client, { kind: 'pause', isForAll, forMs: Number(time) }, () => REPLY_OK);
  }
}

function unpause(client: AnsweredClient): void {
  queryClients(client, { kind: 'unpause' }, () => REPLY_OK);
}

function noEvict(client: AnsweredClient, [mode = '']: readonly string[]): void {
  const isOn = switchOf(client, mode);
  if (isOn !== null) client.session.isNoEvict = isOn;
}

function noTouch(client: AnsweredClient, [mode = '']: readonly string[]): void {
  const isOn = switchOf(client, mode);
  if (isOn !== null) client.session.isNoTouch = isOn;
}

/**
 * Redis Enterprise has this command, and clients such as node-redis send it on their own. They also say which kind of
 * address they want; here each proxy has one.
 */
function maintenanceNotifications(client: AnsweredClient, [mode = '']: readonly string[]): void {
  if (client.session.protocol === 2) {
    client.reply(errorReply('ERR CLIENT MAINT_NOTIFICATIONS needs RESP3: send HELLO 3 first'));
    return;
  }
  const isOn = switchOf(client, mode);
  if (isOn !== null) client.session.isToldMoves = isOn;
}

/** Reads ON or OFF; null: it was neither, and the client got an error. */
function switchOf(client: AnsweredClient, mode: string): boolean | null {
  const name = mode.toLowerCase();
  const isKnown = name === 'on' || name === 'off';
  client.reply(isKnown ? REPLY_OK : REPLY_SYNTAX);
  return isKnown ? name === 'on' : null;
}
