import { Buffer } from 'node:buffer';
import { encodeCommand, scanReply } from '@undermoon/resp';
import { elementsOf } from '../../protocol/split-command.ts';
import { newestOf, type SlowCommand } from '../../stats/slow-log.ts';

/**
 * The beginning of an entry in a server's reply to SLOWLOG GET: its id, its Unix time in seconds, and its
 * microseconds. The words of the command follow.
 */
const HEAD = /^\*\d+\r\n:(\d+)\r\n:(\d+)\r\n:\d+\r\n/;
const HEAD_BYTES_MAX = 80;
/** A server has it only because a proxy asked. What clients sent is in the proxy's own log. */
const OWN_QUESTION = /^\*\d+\r\n\$7\r\nSLOWLOG\r\n/i;
/** If the proxy and a server have timed the same command, it began at the server at most so many seconds later. */
const SAME_SECONDS = 1;

interface Entry {
  readonly second: number;
  /** The entry from its id on. */
  readonly bytes: Buffer;
  /** Whether it comes from the proxy itself, or from which server. */
  readonly source: number;
  readonly id: number;
}

/**
 * Joins the slow logs of a proxy and its servers, the newest entry first. `replies`: those of the servers to SLOWLOG
 * GET. All ids stay different. A command that both have timed is listed once, with the times and the client that the
 * proxy saw. `entriesMax`: how many are kept.
 */
export function mergedSlowLog(
  own: readonly SlowCommand[],
  replies: readonly Buffer[],
  entriesMax: number,
): readonly Buffer[] {
  const newest = newestOf(own, own.length);
  const entries: Entry[] = newest.map((command) => ({
    second: secondOf(command),
    bytes: bodyOf(command),
    source: 0,
    id: command.id,
  }));
  const known = secondsByWords(newest);
  replies.forEach((reply, index) => {
    /** How many of the proxy's commands with the same words were passed, since both logs begin with the newest. */
    const passed = new Map<string, number>();
    for (const element of elementsOf(reply)) {
      const head = HEAD.exec(element.toString('latin1', 0, HEAD_BYTES_MAX));
      if (head === null) continue;
      const [text, id, time] = head;
      const second = Number(time);
      const wordsEnd = scanReply(element, text.length, element.length);
      const words = element.toString('latin1', text.length, wordsEnd);
      if (OWN_QUESTION.test(words)) continue;
      const seconds = known.get(words) ?? [];
      let place = passed.get(words) ?? 0;
      while ((seconds[place] ?? 0) > second + SAME_SECONDS) place++;
      const isKnown = (seconds[place] ?? -Infinity) >= second - SAME_SECONDS;
      passed.set(words, isKnown ? place + 1 : place);
      const bytes = element.subarray(element.indexOf('\n', element.indexOf('\n') + 1) + 1);
      if (!isKnown) entries.push({ second, bytes, source: index + 1, id: Number(id) });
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

/** When each of these commands began, by its words. */
function secondsByWords(commands: readonly SlowCommand[]): ReadonlyMap<string, readonly number[]> {
  const seconds = new Map<string, number[]>();
  for (const command of commands) {
    const words = wordsOf(command).toString('latin1');
    const alike = seconds.get(words);
    if (alike === undefined) seconds.set(words, [secondOf(command)]);
    else alike.push(secondOf(command));
  }
  return seconds;
}

function secondOf({ atMs }: SlowCommand): number {
  return Math.floor(atMs / 1000);
}

function wordsOf({ args }: SlowCommand): Buffer {
  return encodeCommand(args);
}

function bodyOf(command: SlowCommand): Buffer {
  const { atMs, durationUs, peer, name } = command;
  const times = `:${Math.floor(atMs / 1000)}\r\n:${durationUs}\r\n`;
  // These are two more elements of the entry, so the line with their number is cut off.
  const client = encodeCommand([peer, name]);
  return Buffer.concat([Buffer.from(times), wordsOf(command), client.subarray(4)]);
}
