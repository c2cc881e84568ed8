import { integerOf } from '@undermoon/commands';
import { errorReply, REPLY_OK } from '../../protocol/replies.ts';
import { mergedSlowLog } from './merged-slow-log.ts';
import { newestOf, slowLines, type SlowCommand } from '../../stats/slow-log.ts';
import type { LoopQuestion } from '../../session/loop-question.ts';
import { askEverybody } from '../fan-out/ask-everybody.ts';
import { askLoops } from '../../request/ask-loops.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';
import { written } from '../../request/encode-reply.ts';

const DEFAULT_COUNT = 10;
const ALL = { kind: 'slow-log', count: Number.MAX_SAFE_INTEGER } as const;
const BAD_COUNT = errorReply('ERR count should be greater than or equal to -1');
const NO_SUBCOMMAND = errorReply('invalid slowlog sub-command');
const EMPTY = Buffer.alloc(0);

/** SLOWLOG GET [count], LEN and RESET, for all event loops. */
export function slowLogCommand(client: AnsweredClient, args: readonly Buffer[]): void {
  const [, name, given] = args;
  switch (String(name).toLowerCase()) {
    case 'get': {
      const count = given === undefined ? DEFAULT_COUNT : integerOf(given);
      if (Number.isNaN(count) || count < -1) client.reply(BAD_COUNT);
      else get(client, count < 0 ? Number.MAX_SAFE_INTEGER : count);
      break;
    }
    case 'len':
      askAll(client, ['SLOWLOG', 'GET', '-1'], ALL, (entries) =>
        written(client, (writer) => writer.integer(entries.length)),
      );
      break;
    default:
      clear(client);
  }
}

function clear(client: AnsweredClient): void {
  askAll(client, ['SLOWLOG', 'RESET'], { kind: 'slow-log-clear' }, () => REPLY_OK);
}

function get(client: AnsweredClient, count: number): void {
  const command = ['SLOWLOG', 'GET', count === Number.MAX_SAFE_INTEGER ? '-1' : `${count}`];
  askAll(client, command, { kind: 'slow-log', count }, (entries) => {
    const newest = entries.slice(0, count);
    return Buffer.concat([Buffer.from(`*${newest.length}\r\n`), ...newest]);
  });
}

/** Asks the servers, too: they time everything that they execute, while the proxy times only a few commands. */
function askAll(
  client: AnsweredClient,
  words: readonly string[],
  loops: LoopQuestion,
  replyOf: (entries: readonly Buffer[]) => Buffer,
): void {
  const { entriesMax } = client.context.slowLog.settings;
  askEverybody(client, { servers: [words], loops }, ({ slow }, replies) =>
    replyOf(mergedSlowLog(slow, replies, entriesMax)),
  );
}

/** UMCTL SLOWLOG GET [n] and RESET, in the form of undermoon 0.6: the oldest commands come first. */
export function umctlSlowLog(client: AnsweredClient, args: readonly Buffer[]): void {
  const [, , name, given = EMPTY] = args;
  const word = String(name).toUpperCase();
  if (name === undefined) client.reply(errorReply('Missing sub command'));
  else if (word === 'RESET') clear(client);
  else if (word !== 'GET') client.reply(NO_SUBCOMMAND);
  else {
    const digits = /^\d{1,9}/.exec(String(given));
    const count = digits === null ? Number.MAX_SAFE_INTEGER : Number(digits[0]);
    askLoops(client, ALL, ({ slow }) => {
      const commands = newestOf(slow, Number.MAX_SAFE_INTEGER).toReversed().slice(0, count);
      return written(client, (writer) => {
        writer.array(commands.length);
        for (const command of commands) {
          const lines = slowLines(command, createdText(command));
          writer.array(lines.length);
          for (const line of lines) writer.bulk(Buffer.from(line, 'latin1'));
        }
      });
    });
  }
}

function createdText({ atMs }: SlowCommand): string {
  return new Date(atMs).toISOString().replace('Z', '+00:00');
}
