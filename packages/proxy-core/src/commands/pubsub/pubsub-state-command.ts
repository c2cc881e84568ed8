import type { RespWriter } from '@undermoon/resp';
import { errorReply } from '../../protocol/replies.ts';
import type { TopicKind } from '../../session/subscriptions.ts';
import { queryClients } from '../../peers/client-queries.ts';
import { encodeIntegerReply } from './publish-command.ts';
import type { LocalClient } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

const HELP: readonly string[] = [
  'PUBSUB <subcommand> [<arg> [value] [opt] ...]. Subcommands are:',
  'CHANNELS [<pattern>]',
  "    Return the currently active channels matching a <pattern> (default: '*').",
  'NUMPAT',
  '    Return number of subscriptions to patterns.',
  'NUMSUB [<channel> ...]',
  '    Return the number of subscribers for the specified channels, excluding',
  '    pattern subscriptions(default: no channels).',
  'SHARDCHANNELS [<pattern>]',
  "    Return the currently active shard level channels matching a <pattern> (default: '*').",
  'SHARDNUMSUB [<shardchannel> ...]',
  '    Return the number of subscribers for the specified shard level channel(s)',
  'HELP',
  '    Prints this help.',
];

/** Handles PUBSUB, which reports the subscriptions on this proxy or, on the standalone port, in the entire cluster. */
export function pubsubCommand(client: LocalClient, args: readonly Buffer[]): void {
  const [, subcommand = Buffer.alloc(0), ...params] = args;
  const given = String(subcommand);
  // Set if this port appears as a node of its own. `null` covers the entire proxy.
  const port = client.context.ownPort;
  const prefix = getChannelPrefix(client);
  switch (given.toLowerCase()) {
    case 'channels':
      return listTopics(client, 'channel', given, params);
    case 'shardchannels':
      return listTopics(client, 'shard', given, params);
    case 'numsub':
      return countSubscribers(client, 'channel', params);
    case 'shardnumsub':
      return countSubscribers(client, 'shard', params);
    case 'numpat':
      return queryClients(
        client,
        { kind: 'topics', of: 'pattern', pattern: prefix === '' ? null : `${prefix}*`, port },
        (topics) => encodeIntegerReply(topics.length),
      );
    default:
      client.reply(encodeClientReply(client, writeHelp));
  }
}

/** Handles CHANNELS and SHARDCHANNELS. `given` is the subcommand as the client spelled it. */
function listTopics(
  client: LocalClient,
  kind: TopicKind,
  given: string,
  params: readonly Buffer[],
): void {
  if (params.length > 1) {
    const text = `unknown subcommand or wrong number of arguments for '${given.slice(0, 128)}'`;
    client.reply(errorReply(`ERR ${text}. Try PUBSUB HELP.`));
    return;
  }
  const prefix = getChannelPrefix(client);
  const glob = params[0]?.toString('latin1') ?? null;
  const pattern = prefix === '' ? glob : prefix + (glob ?? '*');
  queryClients(
    client,
    { kind: 'topics', of: kind, pattern, port: client.context.ownPort },
    (topics) =>
      encodeClientReply(client, (writer) => {
        writer.array(topics.length);
        for (const name of topics) writer.bulk(Buffer.from(name.slice(prefix.length), 'latin1'));
      }),
  );
}

function countSubscribers(client: LocalClient, kind: TopicKind, params: readonly Buffer[]): void {
  const names = params.map((channel) => getChannelPrefix(client) + channel.toString('latin1'));
  queryClients(
    client,
    { kind: 'subscribers', of: kind, names, port: client.context.ownPort },
    (counts) =>
      encodeClientReply(client, (writer) => {
        writer.array(2 * params.length);
        params.forEach((channel, i) => writer.bulk(channel).integer(counts[i] ?? 0));
      }),
  );
}

function getChannelPrefix({ session }: LocalClient): string {
  return session.tenant?.channelPrefix ?? '';
}

function writeHelp(writer: RespWriter): void {
  writer.array(HELP.length);
  for (const line of HELP) writer.simple(line);
}
