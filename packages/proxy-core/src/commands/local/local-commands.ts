import { COMMAND_NAMES, integerOf } from '@undermoon/commands';
import { writeHelpReply } from '../../protocol/command-reply.ts';
import { isDatabase, prefixOf } from '../../protocol/key-space.ts';
import { errorReply, REPLY_NO_TRACKING, REPLY_OK } from '../../protocol/replies.ts';
import { isInCluster } from '../../request/routes.ts';
import { aclCommand } from './acl-commands.ts';
import { auth, hello } from './auth-commands.ts';
import { clientCommand } from './client-command.ts';
import { commandCommand } from '../fan-out/command-command.ts';
import { latencyCommand } from './latency-commands.ts';
import { ping } from './ping-command.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';
import { pubsubCommand } from '../pubsub/pubsub-state-command.ts';
import { setReadonly } from '../../forwarding/readonly-mode.ts';
import { clusterCommand } from '../fan-out/cluster-slot-commands.ts';
import { slowLogCommand } from './slow-log-commands.ts';
import { replconf } from './snapshot-command.ts';
import { written } from '../../request/encode-reply.ts';

type Handler = (client: AnsweredClient, args: readonly Buffer[]) => void;

const BEYOND_INT32 = 'ERR value is out of range, value must between -2147483648 and 2147483647';
const EMPTY = Buffer.alloc(0);

/** What these answer is made of the command table. For PUBSUB it is the text of Redis, because nothing is left out. */
const HELPS: ReadonlySet<string> = new Set(
  COMMAND_NAMES.filter((name) => name.endsWith('|help') && name !== 'pubsub|help'),
);

const HANDLERS: ReadonlyMap<string, Handler> = new Map<string, Handler>([
  ['ping', ping],
  ['echo', echo],
  ['select', select],
  ['quit', quit],
  ['auth', auth],
  ['hello', hello],
  ['client', clientCommand],
  ['pubsub', pubsubCommand],
  ['readonly', (client) => mode(client, true)],
  ['readwrite', (client) => mode(client, false)],
  // It only comes here in a transaction, and the end of a transaction ends the watch anyway.
  ['unwatch', (client) => client.reply(REPLY_OK)],
  ['asking', (client) => client.reply(REPLY_OK)],
  ['command', commandCommand],
  ['cluster', clusterCommand],
  ['slowlog', slowLogCommand],
  ['latency', latencyCommand],
  ['acl', aclCommand],
  ['time', time],
  ['replconf', replconf],
]);

/**
 * Answers a command that never goes to a Redis server. `name` is in lower case, and the number of words was checked.
 */
export function answerCommand(client: AnsweredClient, name: string, args: readonly Buffer[]): void {
  const isHelp = args.length === 2 && HELPS.has(`${name}|${String(args[1]).toLowerCase()}`);
  const handler = isHelp ? help : HANDLERS.get(name);
  if (handler !== undefined) handler(client, args);
  else client.context.admin.answer(client, args);
}

function help(client: AnsweredClient, args: readonly Buffer[]): void {
  client.reply(written(client, (writer) => writeHelpReply(writer, args[0] ?? EMPTY)));
}

function echo(client: AnsweredClient, args: readonly Buffer[]): void {
  const [, message = EMPTY] = args;
  client.reply(written(client, (writer) => writer.bulk(message)));
}

function select(client: AnsweredClient, args: readonly Buffer[]): void {
  const { context, session } = client;
  const index = integerOf(args[1] ?? EMPTY);
  const isOther = index !== 0;
  if (Number.isNaN(index)) client.reply(errorReply('ERR value is not an integer or out of range'));
  else if (index < -(2 ** 31) || index >= 2 ** 31) client.reply(errorReply(BEYOND_INT32));
  else if (isOther && !context.isPlain) {
    client.reply(errorReply('ERR SELECT is not allowed in cluster mode'));
  } else if (isOther && (isInCluster(client) || !isDatabase(index, context.options))) {
    client.reply(errorReply('ERR DB index is out of range'));
  } else if (isOther && client.tracking !== null) client.reply(REPLY_NO_TRACKING);
  else {
    session.select(index, prefixOf(index, context.options));
    client.reply(REPLY_OK);
  }
}

/** TIME, by the clock of the proxy. */
function time(client: AnsweredClient): void {
  const nowMs = client.context.clock.now();
  const seconds = Math.floor(nowMs / 1000);
  const micros = Math.floor((nowMs - seconds * 1000) * 1000);
  client.reply(written(client, (writer) => writer.array(2).bulk(`${seconds}`).bulk(`${micros}`)));
}

function quit(client: AnsweredClient): void {
  client.reply(REPLY_OK);
  client.endAfterReplies();
}

function mode(client: AnsweredClient, isReadonly: boolean): void {
  setReadonly(client, isReadonly);
  client.reply(REPLY_OK);
}
