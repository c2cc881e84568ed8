// Rewrites replies that contain key names. Clients that are not tenants have the empty prefix, and only the proxy's
// internal keys are hidden from them.

import { Buffer } from 'node:buffer';
import { COMMAND_ID, COMMAND_NAMES } from '@undermoon/commands';
import { scanReply } from '@undermoon/resp';
import { filterKeyList, findLineEnd, moveBulk, type KeyFilter } from './key-list.ts';
import { getBulkPayload, isError, splitElements } from './replies.ts';
import { isReservedKey, startsWith } from './reserved-names.ts';
import { BULK_MARKER, LINE_END } from './resp-bytes.ts';

/**
 * Where a reply contains key names:
 * - 'list': every element
 * - 'page': the key list of a SCAN reply
 * - 'first': the first element
 * - 'streams': the first element of each entry
 * - 'any': possibly any bulk string
 * - 'error': only in error messages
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
  // Functions are stored on the servers and see the prefixed keys.
  [COMMAND_ID.FCALL, 'any'],
  [COMMAND_ID.FCALL_RO, 'any'],
  ...COMMAND_NAMES.flatMap((name, id): [number, KeysInReply][] =>
    /^(?:xgroup|xinfo|xpending|xclaim|xautoclaim|xnack)(?:\||$)/.test(name) ? [[id, 'error']] : [],
  ),
]);

/** Returns where the reply to a command contains keys, or `null` if it needs no rewriting for this prefix. */
export function locateKeysInReply(id: number, prefix: string): KeysInReply | null {
  const where = IN_REPLY.get(id) ?? null;
  return prefix === '' && where !== 'list' && where !== 'page' ? null : where;
}

/**
 * Strips a tenant's prefix from the keys in a reply, and removes internal keys and those of other tenants from key
 * lists.
 */
export function stripReplyPrefix(reply: Buffer, where: KeysInReply, prefix: string): Buffer {
  if (isError(reply)) return stripErrorPrefix(reply, prefix);
  switch (where) {
    case 'list':
      return filterKeys(reply, prefix);
    case 'page':
      return mapElements(reply, (element, i) => (i === 1 ? filterKeys(element, prefix) : element));
    case 'first':
      return mapElements(reply, (element, i) =>
        i === 0 ? stripKeyPrefix(element, prefix) : element,
      );
    case 'streams':
      // A map in RESP3, a list of pairs in RESP2.
      return mapElements(reply, (element, i) => {
        if (reply[0] !== MAP) return stripReplyPrefix(element, 'first', prefix);
        return i % 2 === 0 ? stripKeyPrefix(element, prefix) : element;
      });
    case 'any':
      return stripAllPrefixes(reply, prefix);
    case 'error':
      return reply;
  }
}

/** Applies `stripReplyPrefix` to the elements of an EXEC reply. `keyed` lists the elements that contain keys. */
export function stripExecReplyPrefix(
  reply: Buffer,
  keyed: ReadonlyMap<number, KeysInReply>,
  prefix: string,
): Buffer {
  if (isError(reply)) return reply;
  return mapElements(reply, (element, i) => {
    const where = keyed.get(i);
    return where === undefined ? element : stripReplyPrefix(element, where, prefix);
  });
}

/** Strips the prefix from a bulk string reply, if it has that prefix. */
export function stripKeyPrefix(reply: Buffer, prefix: string): Buffer {
  if (prefix === '' || reply[0] !== BULK_MARKER) return reply;
  const text = getBulkPayload(reply);
  if (!startsWith(prefix, text, 0, text.length)) return reply;
  const rest = text.subarray(prefix.length);
  return Buffer.concat([Buffer.from(`$${rest.length}\r\n`), rest, Buffer.from('\r\n')]);
}

const MAP = 0x25;
/** The type bytes of arrays, sets, maps, pushes and attributes. */
const AGGREGATES: ReadonlySet<number> = new Set([0x2a, 0x7e, MAP, 0x3e, 0x7c]);

/**
 * Strips the prefix from bulk strings at any depth. No recursion is needed, because elements follow their
 * aggregate's header.
 */
function stripAllPrefixes(reply: Buffer, prefix: string): Buffer {
  const stripped = Buffer.from(reply);
  let length = 0;
  for (let at = 0, end = 0; at < reply.length; at = end) {
    const start = findLineEnd(reply, at);
    end = AGGREGATES.has(reply[at] ?? 0) ? start : scanReply(reply, at, reply.length);
    // The reply is incomplete or malformed.
    if (end <= at) return reply;
    if (reply[at] === BULK_MARKER && startsWith(prefix, reply, start, end - 2))
      length = moveBulk(stripped, length, start + prefix.length, end);
    else {
      stripped.copyWithin(length, at, end);
      length += end - at;
    }
  }
  return stripped.subarray(0, length);
}

function stripErrorPrefix(error: Buffer, prefix: string): Buffer {
  if (prefix === '') return error;
  // The prefix could also be part of an ordinary word. Servers quote key names.
  return Buffer.from(error.toString('latin1').replaceAll(`'${prefix}`, "'"), 'latin1');
}

function mapElements(reply: Buffer, change: (element: Buffer, i: number) => Buffer): Buffer {
  const head = reply.subarray(0, reply.indexOf(LINE_END) + 1);
  return Buffer.concat([head, ...splitElements(reply).map(change)]);
}

function filterKeys(reply: Buffer, prefix: string): Buffer {
  const isOwn: KeyFilter = (bytes, start, end) =>
    prefix === '' ? !isReservedKey(bytes, start, end) : startsWith(prefix, bytes, start, end);
  return filterKeyList(reply, isOwn, prefix.length);
}
