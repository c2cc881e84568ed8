import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { elementsOf, textIn } from '../../protocol/split-command.ts';
import { isError } from '../../protocol/replies.ts';
import { written } from '../../request/encode-reply.ts';
import type { Client } from '../../request/proxy-context.ts';
import { askEach } from './ask-server.ts';
import { isNothingIn } from './pop-across.ts';
import { type Found, RepeatedCall } from './repeated-call.ts';

const LINE_END = 0x0a;
/** The id of the last entry, whichever that is. */
const LAST = '$';

export function isStreamRead(id: number): boolean {
  return id === COMMAND_ID.XREAD || id === COMMAND_ID.XREADGROUP;
}

/** XREAD and XREADGROUP of streams at several servers. The client gets the entries of all. */
export function readStreams(client: Client, id: number, args: readonly Buffer[]): void {
  const { timeoutMs, options, keys, ids: given } = partsOf(args);
  const call = new RepeatedCall(client, () => written(client, (writer) => writer.nullArray()));
  let ids = given.some(isLast) ? null : given;
  call.begin(timeoutMs, async () => {
    if (ids === null) {
      // What is added between two questions counts as new, so the last entry is looked up only once.
      const lookUps = keys.map((key) => encodeCommand(['XREVRANGE', key, '+', '-', 'COUNT', '1']));
      const last = await askEach(client, keys, lookUps);
      if (last === 'held') return last;
      const error = last.find((reply) => isError(reply));
      if (error !== undefined) return error;
      ids = given.map((each, i) => (isLast(each) ? idIn(last[i]) : each));
      if (call.isOver) return 'nothing';
    }
    const from = ids;
    const reads = keys.map((key, i) =>
      encodeCommand([...options, 'STREAMS', key, from[i] ?? LAST]),
    );
    const replies = await askEach(client, keys, reads);
    if (replies === 'held') return replies;
    return entriesOf(replies, id === COMMAND_ID.XREADGROUP);
  });
}

function isLast(id: Buffer): boolean {
  return String(id) === LAST;
}

/** The id of the entry that XREVRANGE returned. */
function idIn(reply: Buffer = Buffer.alloc(0)): Buffer {
  const [entry] = elementsOf(reply);
  const [last] = entry === undefined ? [] : elementsOf(entry);
  return last === undefined ? Buffer.from('0') : textIn(last);
}

/** Entries for a group count more than an error, because they are not delivered again. */
function entriesOf(replies: readonly Buffer[], isForGroup: boolean): Found {
  const filled = replies.filter((reply) => !isError(reply) && !isNothingIn(reply));
  const error = replies.find((reply) => isError(reply));
  const [first] = filled;
  if (first === undefined || (error !== undefined && !isForGroup)) return error ?? 'nothing';
  const marker = String.fromCharCode(first[0] ?? 0);
  const bodies = filled.map((reply) => reply.subarray(reply.indexOf(LINE_END) + 1));
  return Buffer.concat([Buffer.from(`${marker}${filled.length}\r\n`), ...bodies]);
}

interface StreamRead {
  /** The name of the command and its options, without BLOCK. */
  readonly options: readonly Buffer[];
  readonly keys: readonly Buffer[];
  readonly ids: readonly Buffer[];
  readonly timeoutMs: number | null;
}

/** The words of a command whose options are known to be right. */
function partsOf(args: readonly Buffer[]): StreamRead {
  const options = args.slice(0, 1);
  let timeoutMs: number | null = null;
  let at = 1;
  for (let word = ''; word !== 'STREAMS';) {
    word = String(args[at]).toUpperCase();
    const size = word === 'GROUP' ? 3 : word === 'BLOCK' || word === 'COUNT' ? 2 : 1;
    if (word === 'BLOCK') timeoutMs = Number(args[at + 1]);
    else if (word !== 'STREAMS') options.push(...args.slice(at, at + size));
    at += size;
  }
  const idsAt = at + (args.length - at) / 2;
  return { options, timeoutMs, keys: args.slice(at, idsAt), ids: args.slice(idsAt) };
}
