import { encodeCommand } from '@undermoon/resp';
import { idOfName, isLearnedName } from '../../protocol/command-names.ts';
import { writeCommandReply, writeDocsReply } from '../../protocol/command-reply.ts';
import { elementsOf } from '../../protocol/split-command.ts';
import { answerWith } from './ask-server.ts';
import { connectionsTo, repliesTo } from './fan-out-call.ts';
import type { Client, AnsweredClient } from '../../request/proxy-context.ts';
import { written } from '../../request/encode-reply.ts';

/**
 * COMMAND and its subcommands. The proxy answers for its own commands, and its servers for those that only they know.
 */
export function commandCommand(client: AnsweredClient, args: readonly Buffer[]): void {
  if (wordAt(args, 1) === 'docs') {
    answerWith(client, docs(client, args.slice(2)));
    return;
  }
  const { context, session } = client;
  const { learned } = context;
  const answer = (): Buffer =>
    // It is made only once, because clients ask for the whole list when they connect.
    args.length === 1
      ? learned.commandList(context, session.protocol)
      : written(client, (writer) => writeCommandReply(writer, args, learned.byName));
  const done = (): void => client.replyDeferred(answer());
  const isAsked = isAboutAll(args)
    ? learned.learnAll(context, done)
    : wordAt(args, 1) === 'info' && learned.learn(context, unknownOf(args.slice(2)), done);
  if (isAsked) client.deferReply();
  else client.reply(answer());
}

/** COMMAND DOCS [name…]. A server describes the commands that only the servers know. */
async function docs(client: AnsweredClient, names: readonly Buffer[]): Promise<Buffer> {
  const { context, whole } = client;
  const { learned, servers } = context;
  await new Promise<void>((resolve) => {
    const isAsked =
      names.length === 0
        ? learned.learnAll(context, resolve)
        : learned.learn(context, unknownOf(names), resolve);
    if (!isAsked) resolve();
  });
  const unknown =
    names.length > 0
      ? unknownOf(names).filter((name) => isLearnedName(learned.byName, name))
      : [...learned.byName.keys()].filter((name) => !name.includes('|'));
  const parts =
    unknown.length === 0 || whole.isClosed
      ? []
      : [{ target: 0, command: encodeCommand(['COMMAND', 'DOCS', ...unknown]), keys: [] }];
  const replies = await repliesTo(client, parts, connectionsTo(whole, servers, parts));
  return written(client, (writer) => writeDocsReply(writer, names, replies.flatMap(elementsOf)));
}

function isAboutAll(args: readonly Buffer[]): boolean {
  const word = wordAt(args, 1);
  return (
    args.length === 1 ||
    word === 'count' ||
    word === 'list' ||
    (word === 'info' && args.length === 2)
  );
}

/**
 * Passes a question on that only a server can answer, such as COMMAND GETKEYS for a module's command. False: it is
 * another question, or no server can be asked.
 */
export function forwardQuestion(client: Client, args: readonly Buffer[]): boolean {
  const [server] = client.context.servers;
  const isAboutKeys =
    wordAt(args, 1).startsWith('getkeys') &&
    args.length > 2 &&
    unknownOf(args.slice(2, 3)).length > 0;
  const isAboutModule =
    args.length === 5 &&
    ['list', 'filterby', 'module'].every((word, i) => wordAt(args, i + 1) === word);
  if ((!isAboutKeys && !isAboutModule) || server === undefined) return false;
  const frame = encodeCommand(args);
  return client.forward(client.backendOf(server), 1, frame, 0, frame.length);
}

/** The names, in lower case, that the proxy does not know. */
function unknownOf(names: readonly Buffer[]): readonly string[] {
  return names
    .filter((name) => idOfName(name) < 0)
    .map((name) => name.toString('latin1').toLowerCase());
}

function wordAt(args: readonly Buffer[], index: number): string {
  return args[index]?.toString('latin1').toLowerCase() ?? '';
}
