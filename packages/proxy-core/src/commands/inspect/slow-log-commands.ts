// SLOWLOG and UMCTL SLOWLOG. Each event loop and each server has its own log, and clients see them merged into one.
import { encodeSlowEntries, parseSlowEntries, type SlowEntry } from '@undermoon/cluster-meta';
import { parseRedisInteger } from '@undermoon/commands';
import type { RespWriter } from '@undermoon/resp';
import { hasPermissions, PERMISSION } from '../../auth/principal.ts';
import { errorReply, REPLY_OK } from '../../protocol/replies.ts';
import { mergeSlowLogs } from './merged-slow-log.ts';
import { redactValues } from './redact-values.ts';
import { selectNewest, formatLegacySlowEntry, type SlowCommand } from '../../stats/slow-log.ts';
import { queryServersAndLoops } from './query-servers-and-loops.ts';
import { isHiddenKey } from '../../request/internal-keys.ts';
import { queryLoops } from '../../request/query-loops.ts';
import type { LocalClient } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

const DEFAULT_COUNT = 10;
/** Asks the event loops for all of their entries. */
const ALL = { kind: 'slow-log', count: Number.MAX_SAFE_INTEGER } as const;
const BAD_COUNT = errorReply('ERR count should be greater than or equal to -1');
const NO_SUBCOMMAND = errorReply('invalid slowlog sub-command');
const NOT_ADMIN = errorReply('NOPERM UMCTL SLOWLOG CALLERS needs the control password');
const EMPTY = Buffer.alloc(0);

/** Handles SLOWLOG GET [count], LEN and RESET across all event loops and servers. */
export function slowLogCommand(client: LocalClient, args: readonly Buffer[]): void {
  const [, name, given] = args;
  switch (String(name).toLowerCase()) {
    case 'get': {
      const count = given === undefined ? DEFAULT_COUNT : parseRedisInteger(given);
      if (Number.isNaN(count) || count < -1) client.reply(BAD_COUNT);
      else querySlowLogs(client, count < 0 ? ALL.count : count, writeEntries);
      break;
    }
    case 'len':
      querySlowLogs(client, ALL.count, (writer, entries) => writer.integer(entries.length));
      break;
    default:
      clear(client);
  }
}

function clear(client: LocalClient): void {
  const servers = [['SLOWLOG', 'RESET']];
  queryServersAndLoops(client, { servers, loops: { kind: 'slow-log-clear' } }, () => REPLY_OK);
}

function writeEntries(writer: RespWriter, entries: readonly SlowEntry[]): void {
  writer.array(entries.length);
  for (const { id, second, durationUs, args, client, clientName } of entries) {
    writer.array(6);
    for (const number of [id, second, durationUs]) writer.integer(number);
    writer.array(args.length);
    for (const text of [...args, client, clientName]) writer.bulk(Buffer.from(text, 'latin1'));
  }
}

/** Writes the entries as JSON. `redactedArgs` has only the names of each command and its keys. */
function writeJson(writer: RespWriter, entries: readonly SlowEntry[], client: LocalClient): void {
  const { discovered, loop } = client.context;
  const completed = entries.map((entry) => ({
    ...entry,
    redactedArgs: redactValues(entry.args, (name) => discovered.find(name, loop.nowMs)),
  }));
  writer.bulk(Buffer.from(encodeSlowEntries(completed)));
}

/** Queries the servers as well as the event loops: servers time every command, while the proxy times only some. */
function querySlowLogs(
  client: LocalClient,
  count: number,
  write: typeof writeJson,
  showsInternalKeys = false,
): void {
  const { slowLog, loops } = client.context;
  const servers = [['SLOWLOG', 'GET', count === ALL.count ? '-1' : `${count}`]];
  queryServersAndLoops(client, { servers, loops: { ...ALL, count } }, (own, replies, done) => {
    const visible = showsInternalKeys ? own : withoutHiddenKeys(client, own);
    const merged = mergeSlowLogs(visible, replies);
    const entries = merged.slice(0, Math.min(count, slowLog.settings.entriesMax));
    // A server sees only the proxy as its client, so the event loops are asked who really sent each command.
    loops.query({ kind: 'slow-callers', entries }, (found) => {
      const byId = new Map(found.map((entry) => [entry.id, entry]));
      const named = entries.map((entry) => byId.get(entry.id) ?? entry);
      done(encodeClientReply(client, (writer) => write(writer, named, client)));
    });
  });
}

/** Looks for the callers of other proxies' entries, which may have been forwarded from here. */
function findCallers(client: LocalClient, json: string): void {
  const parsed = parseSlowEntries(json);
  if (!parsed.ok) return client.reply(errorReply('ERR invalid slow log entries'));
  queryLoops(client, { kind: 'slow-callers', entries: parsed.value }, (found) =>
    encodeClientReply(client, (writer) => writeJson(writer, found, client)),
  );
}

/**
 * Handles UMCTL SLOWLOG ENTRIES [n] and CALLERS, and GET [n] and RESET in the format of undermoon 0.6, oldest entry
 * first.
 */
export function umctlSlowLog(client: LocalClient, args: readonly Buffer[]): void {
  const [, , name, given = EMPTY] = args;
  const subcommand = String(name).toUpperCase();
  const count = Number(/^\d{1,9}/.exec(String(given))?.[0] ?? ALL.count);
  const isAdmin = hasPermissions(client.session.principal, PERMISSION.CONTROL);
  if (name === undefined) client.reply(errorReply('Missing sub command'));
  else if (subcommand === 'RESET') clear(client);
  else if (subcommand === 'ENTRIES') querySlowLogs(client, count, writeJson, isAdmin);
  else if (subcommand === 'CALLERS' && isAdmin) findCallers(client, String(given));
  else if (subcommand === 'CALLERS') client.reply(NOT_ADMIN);
  else if (subcommand !== 'GET') client.reply(NO_SUBCOMMAND);
  else {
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

/** Drops the entries that mention one of the proxy's internal keys. */
function withoutHiddenKeys(
  client: LocalClient,
  slow: readonly SlowCommand[],
): readonly SlowCommand[] {
  return slow.filter(({ args }) => !args.some((arg) => isHiddenKey(client, arg, 0, arg.length)));
}

function formatTimestamp({ atMs }: SlowCommand): string {
  return new Date(atMs).toISOString().replace('Z', '+00:00');
}
