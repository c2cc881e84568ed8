import { Buffer } from 'node:buffer';
import { encodeCommand, scanReply } from '@undermoon/resp';
import { redactArguments } from '../../auth/redaction.ts';
import { RESERVED_CHANNEL_PREFIX, RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import { splitElements } from '../../protocol/split-command.ts';
import { selectNewest, type SlowCommand } from '../../stats/slow-log.ts';

/**
 * Matches the start of a SLOWLOG GET entry: ID, Unix time in seconds, and duration in microseconds. The command's
 * arguments follow.
 */
const HEAD = /^\*\d+\r\n:(\d+)\r\n:(\d+)\r\n:\d+\r\n/;
const HEAD_BYTES_MAX = 80;
/** Matches the SLOWLOG commands that proxies send to servers. Those from clients appear in the proxy's own log. */
const PROXY_QUERY = /^\*\d+\r\n\$7\r\nSLOWLOG\r\n/i;
/** Matches an encoded argument that is a reserved name. */
const RESERVED_NAME = new RegExp(`\\r\\n(?:${RESERVED_KEY_PREFIX}|${RESERVED_CHANNEL_PREFIX})`);
/** Maximum difference between the proxy's and a server's timestamps for the same command. */
const MATCH_TOLERANCE_SECONDS = 1;

interface Entry {
  readonly second: number;
  /** The encoded fields that follow the ID. */
  readonly bytes: Buffer;
  /** 0 for the proxy, otherwise the server's index plus 1. */
  readonly source: number;
  readonly id: number;
}

/**
 * Merges the slow logs of the proxy and its servers, newest first, with unique IDs. A command that both have logged
 * appears once, with the proxy's timing and client address. Server entries with reserved names are omitted.
 * @param replies The servers' replies to SLOWLOG GET.
 */
export function mergeSlowLogs(
  own: readonly SlowCommand[],
  replies: readonly Buffer[],
  entriesMax: number,
): readonly Buffer[] {
  const newest = selectNewest(own, own.length);
  const entries: Entry[] = newest.map((command) => ({
    second: getUnixSeconds(command),
    bytes: encodeEntryBody(command),
    source: 0,
    id: command.id,
  }));
  const proxySeconds = groupSecondsByArgs(newest);
  replies.forEach((reply, index) => {
    /** The position reached in the proxy's entries for each command. Both logs are sorted newest first. */
    const positions = new Map<string, number>();
    for (const element of splitElements(reply)) {
      const head = HEAD.exec(element.toString('latin1', 0, HEAD_BYTES_MAX));
      if (head === null) continue;
      const [text, id, time] = head;
      const second = Number(time);
      const argsEnd = scanReply(element, text.length, element.length);
      const args = redactEncoded(element.subarray(text.length, argsEnd));
      const encodedArgs = args.toString('latin1');
      if (PROXY_QUERY.test(encodedArgs) || RESERVED_NAME.test(encodedArgs)) continue;
      const seconds = proxySeconds.get(encodedArgs) ?? [];
      let position = positions.get(encodedArgs) ?? 0;
      while ((seconds[position] ?? 0) > second + MATCH_TOLERANCE_SECONDS) position++;
      const isDuplicate = (seconds[position] ?? -Infinity) >= second - MATCH_TOLERANCE_SECONDS;
      positions.set(encodedArgs, isDuplicate ? position + 1 : position);
      const timesStart = element.indexOf('\n', element.indexOf('\n') + 1) + 1;
      const times = element.subarray(timesStart, text.length);
      const bytes = Buffer.concat([times, args, element.subarray(argsEnd)]);
      if (!isDuplicate) entries.push({ second, bytes, source: index + 1, id: Number(id) });
    }
  });
  const sourceCount = replies.length + 1;
  return entries
    .toSorted((a, b) => b.second - a.second)
    .slice(0, entriesMax)
    .map(({ bytes, id, source }) =>
      Buffer.concat([Buffer.from(`*6\r\n:${id * sourceCount + source}\r\n`), bytes]),
    );
}

/** What a server redacts by itself depends on its version, and on whether it accepted the command. */
function redactEncoded(encoded: Buffer): Buffer {
  const args = splitElements(encoded).map((bulk) => bulk.subarray(bulk.indexOf('\n') + 1, -2));
  return encodeCommand(redactArguments(args));
}

/** Groups the start times of commands by their encoded arguments. */
function groupSecondsByArgs(
  commands: readonly SlowCommand[],
): ReadonlyMap<string, readonly number[]> {
  const seconds = new Map<string, number[]>();
  for (const command of commands) {
    const encodedArgs = encodeArgs(command).toString('latin1');
    const existing = seconds.get(encodedArgs);
    if (existing === undefined) seconds.set(encodedArgs, [getUnixSeconds(command)]);
    else existing.push(getUnixSeconds(command));
  }
  return seconds;
}

function getUnixSeconds({ atMs }: SlowCommand): number {
  return Math.floor(atMs / 1000);
}

function encodeArgs({ args }: SlowCommand): Buffer {
  return encodeCommand(args);
}

function encodeEntryBody(command: SlowCommand): Buffer {
  const { atMs, durationUs, peer, name } = command;
  const times = `:${Math.floor(atMs / 1000)}\r\n:${durationUs}\r\n`;
  // The address and name are fields of the entry itself, so their array header is dropped.
  const client = encodeCommand([peer, name]);
  return Buffer.concat([Buffer.from(times), encodeArgs(command), client.subarray(4)]);
}
