import { parseRedisInteger } from '@undermoon/commands';
import { errorReply, REPLY_OK } from '../../protocol/replies.ts';
import { mergeSlowLogs } from './merged-slow-log.ts';
import { selectNewest, formatLegacySlowEntry, type SlowCommand } from '../../stats/slow-log.ts';
import type { LoopRequest } from '../../event-loop/loop-request.ts';
import { queryServersAndLoops } from '../fan-out/query-servers-and-loops.ts';
import { isHiddenKey } from '../../request/internal-keys.ts';
import { queryLoops } from '../../request/query-loops.ts';
import type { LocalClient } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

const DEFAULT_COUNT = 10;
const ALL = { kind: 'slow-log', count: Number.MAX_SAFE_INTEGER } as const;
const BAD_COUNT = errorReply('ERR count should be greater than or equal to -1');
const NO_SUBCOMMAND = errorReply('invalid slowlog sub-command');
const EMPTY = Buffer.alloc(0);

/** Handles SLOWLOG GET [count], LEN and RESET across all event loops and servers. */
export function slowLogCommand(client: LocalClient, args: readonly Buffer[]): void {
  const [, name, given] = args;
  switch (String(name).toLowerCase()) {
    case 'get': {
      const count = given === undefined ? DEFAULT_COUNT : parseRedisInteger(given);
      if (Number.isNaN(count) || count < -1) client.reply(BAD_COUNT);
      else get(client, count < 0 ? Number.MAX_SAFE_INTEGER : count);
      break;
    }
    case 'len':
      querySlowLogs(client, ['SLOWLOG', 'GET', '-1'], ALL, (entries) =>
        encodeClientReply(client, (writer) => writer.integer(entries.length)),
      );
      break;
    default:
      clear(client);
  }
}

function clear(client: LocalClient): void {
  const servers = [['SLOWLOG', 'RESET']];
  queryServersAndLoops(client, { servers, loops: { kind: 'slow-log-clear' } }, () => REPLY_OK);
}

function get(client: LocalClient, count: number): void {
  const command = ['SLOWLOG', 'GET', count === Number.MAX_SAFE_INTEGER ? '-1' : `${count}`];
  querySlowLogs(client, command, { kind: 'slow-log', count }, (entries) => {
    const newest = entries.slice(0, count);
    return Buffer.concat([Buffer.from(`*${newest.length}\r\n`), ...newest]);
  });
}

/** Queries the servers as well as the event loops: servers time every command, while the proxy times only some. */
function querySlowLogs(
  client: LocalClient,
  serverCommand: readonly string[],
  loops: LoopRequest<'slow-log'>,
  buildReply: (entries: readonly Buffer[]) => Buffer,
): void {
  const { entriesMax } = client.context.slowLog.settings;
  queryServersAndLoops(client, { servers: [serverCommand], loops }, (slow, replies) =>
    buildReply(mergeSlowLogs(withoutHiddenKeys(client, slow), replies, entriesMax)),
  );
}

/** Handles UMCTL SLOWLOG GET [n] and RESET in the format of undermoon 0.6, oldest entry first. */
export function umctlSlowLog(client: LocalClient, args: readonly Buffer[]): void {
  const [, , name, given = EMPTY] = args;
  const subcommand = String(name).toUpperCase();
  if (name === undefined) client.reply(errorReply('Missing sub command'));
  else if (subcommand === 'RESET') clear(client);
  else if (subcommand !== 'GET') client.reply(NO_SUBCOMMAND);
  else {
    const digits = /^\d{1,9}/.exec(String(given));
    const count = digits === null ? Number.MAX_SAFE_INTEGER : Number(digits[0]);
    queryLoops(client, ALL, (slow) => {
      const commands = selectNewest(withoutHiddenKeys(client, slow), Number.MAX_SAFE_INTEGER)
        .toReversed()
        .slice(0, count);
      return encodeClientReply(client, (writer) => {
        writer.array(commands.length);
        for (const command of commands) {
          const lines = formatLegacySlowEntry(command, formatTimestamp(command));
          writer.array(lines.length);
          for (const line of lines) writer.bulk(Buffer.from(line, 'latin1'));
        }
      });
    });
  }
}

function withoutHiddenKeys(
  client: LocalClient,
  slow: readonly SlowCommand[],
): readonly SlowCommand[] {
  return slow.filter(({ args }) => !args.some((arg) => isHiddenKey(client, arg, 0, arg.length)));
}

function formatTimestamp({ atMs }: SlowCommand): string {
  return new Date(atMs).toISOString().replace('Z', '+00:00');
}
