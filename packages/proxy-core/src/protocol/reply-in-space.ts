import { Buffer } from 'node:buffer';
import { COMMAND_ID, COMMAND_NAMES } from '@undermoon/commands';
import { scanReply } from '@undermoon/resp';
import { isError } from './replies.ts';
import { isInSpace } from './key-space.ts';
import { elementsOf, textIn } from './split-command.ts';

/**
 * Where a reply has keys. 'list': it is a list of keys; 'page': that of SCAN; 'first': the first element is one;
 * 'streams': the first of each element; 'any': any text may be one; 'error': only an error names keys.
 */
export type KeysInReply = 'list' | 'page' | 'first' | 'streams' | 'any' | 'error';

const IN_REPLY: ReadonlyMap<number, KeysInReply> = new Map<number, KeysInReply>([
  [COMMAND_ID.KEYS, 'list'],
  [COMMAND_ID.SCAN, 'page'],
  [COMMAND_ID.BLPOP, 'first'],
  [COMMAND_ID.BRPOP, 'first'],
  [COMMAND_ID.BZPOPMIN, 'first'],
  [COMMAND_ID.BZPOPMAX, 'first'],
  [COMMAND_ID.LMPOP, 'first'],
  [COMMAND_ID.ZMPOP, 'first'],
  [COMMAND_ID.BLMPOP, 'first'],
  [COMMAND_ID.BZMPOP, 'first'],
  [COMMAND_ID.XREAD, 'streams'],
  [COMMAND_ID.XREADGROUP, 'streams'],
  // The code of a function is at the servers, which know no databases.
  [COMMAND_ID.FCALL, 'any'],
  [COMMAND_ID.FCALL_RO, 'any'],
  ...COMMAND_NAMES.flatMap((name, id): [number, KeysInReply][] =>
    /^(?:xgroup|xinfo|xpending|xclaim|xautoclaim)(?:\||$)/.test(name) ? [[id, 'error']] : [],
  ),
]);

/** Null: the reply to this command is the same in every database. */
export function keysInReply(id: number, prefix: string): KeysInReply | null {
  const where = IN_REPLY.get(id) ?? null;
  return prefix === '' && where !== 'list' && where !== 'page' ? null : where;
}

/** The reply as a client of the database with this prefix gets it. Keys of other databases are left out of lists. */
export function replyInSpace(reply: Buffer, where: KeysInReply, prefix: string): Buffer {
  if (isError(reply)) return withoutPrefix(reply, prefix);
  switch (where) {
    case 'list':
      return keysOnly(reply, prefix);
    case 'page':
      return withElements(reply, (element, i) => (i === 1 ? keysOnly(element, prefix) : element));
    case 'first':
      return withElements(reply, (element, i) => (i === 0 ? keyInSpace(element, prefix) : element));
    case 'streams':
      // With RESP3 it is a map, otherwise a list of pairs.
      return withElements(reply, (element, i) => {
        if (reply[0] !== MAP) return replyInSpace(element, 'first', prefix);
        return i % 2 === 0 ? keyInSpace(element, prefix) : element;
      });
    case 'any':
      return textsInSpace(reply, prefix);
    case 'error':
      return reply;
  }
}

/** The same for the reply to EXEC. `keyed`: the indexes of the commands whose replies have keys. */
export function repliesInSpace(
  reply: Buffer,
  keyed: ReadonlyMap<number, KeysInReply>,
  prefix: string,
): Buffer {
  if (isError(reply)) return reply;
  return withElements(reply, (element, i) => {
    const where = keyed.get(i);
    return where === undefined ? element : replyInSpace(element, where, prefix);
  });
}

/** A text of a reply without the prefix, if it begins with that. */
export function keyInSpace(reply: Buffer, prefix: string): Buffer {
  if (prefix === '' || reply[0] !== BULK) return reply;
  const text = textIn(reply);
  if (!isInSpace(text, prefix)) return reply;
  const rest = text.subarray(prefix.length);
  return Buffer.concat([Buffer.from(`$${rest.length}\r\n`), rest, Buffer.from('\r\n')]);
}

const BULK = 0x24;
const MAP = 0x25;
/** The marks of lists, sets, maps, pushes and attributes. */
const AGGREGATES: ReadonlySet<number> = new Set([0x2a, 0x7e, MAP, 0x3e, 0x7c]);
const LINE_END = 0x0a;

/** Changes all texts, however deep they are: what is in a list follows its first line. */
function textsInSpace(reply: Buffer, prefix: string): Buffer {
  const pieces: Buffer[] = [];
  for (let at = 0; at < reply.length;) {
    const isList = AGGREGATES.has(reply[at] ?? 0);
    const end = isList ? reply.indexOf(LINE_END, at) + 1 : scanReply(reply, at, reply.length);
    if (end <= at) return reply;
    pieces.push(keyInSpace(reply.subarray(at, end), prefix));
    at = end;
  }
  return Buffer.concat(pieces);
}

function withoutPrefix(error: Buffer, prefix: string): Buffer {
  if (prefix === '') return error;
  return Buffer.from(error.toString('latin1').replaceAll(prefix, ''), 'latin1');
}

function withElements(reply: Buffer, change: (element: Buffer, i: number) => Buffer): Buffer {
  const head = reply.subarray(0, reply.indexOf(LINE_END) + 1);
  return Buffer.concat([head, ...elementsOf(reply).map(change)]);
}

function keysOnly(reply: Buffer, prefix: string): Buffer {
  const keys = elementsOf(reply).filter((key) => isInSpace(textIn(key), prefix));
  const own = keys.map((key) => keyInSpace(key, prefix));
  return Buffer.concat([Buffer.from(`*${own.length}\r\n`), ...own]);
}
