// A JavaScript value does not tell a double from an integer, a verbatim string from a bulk string, or a null array from
// a null string. So a plugin's reply takes those types from the reply that it was made from.
import { Buffer } from 'node:buffer';
import { decodeReply, encodeReply, RespWriter } from '@undermoon/resp';
import { splitElements } from '../protocol/replies.ts';

/**
 * Gives each part of an encoded reply the type that `original` has at the same position or map key. Unchanged parts get
 * their original bytes.
 */
export function restoreTypes(reply: Buffer, original: Buffer | undefined, protocol: 2 | 3): Buffer {
  if (original === undefined || reply.equals(original)) return reply;
  if (reply.equals(encodeReply(decodeReply(original), protocol))) return original;
  // The RESP type bytes of the original and the new reply: `,` double, `:` integer, `=` verbatim string, `$` bulk
  // string, `*` array, `~` set and `%` map.
  const markers = original.toString('latin1', 0, 1) + reply.toString('latin1', 0, 1);
  const headEnd = reply.indexOf('\n') + 1;
  if (markers === ',:') return Buffer.concat([original.subarray(0, 1), reply.subarray(1)]);
  if (markers === '=$') {
    const format = original.subarray(original.indexOf('\n') + 1).toString('latin1', 0, 3);
    return new RespWriter(protocol).verbatim(format, reply.subarray(headEnd, -2)).take();
  }
  if (!['**', '~~', '%%'].includes(markers)) return reply;
  // The values of a map are matched by their key, and all other elements by their index.
  const getPlace = (all: readonly Buffer[], i: number): unknown =>
    markers === '%%' && i % 2 === 1 ? all[i - 1]?.toString('latin1') : i;
  const originals = new Map(
    splitElements(original).map((item, i, all) => [getPlace(all, i), item]),
  );
  const items = splitElements(reply).map((item, i, all) =>
    restoreTypes(item, originals.get(getPlace(all, i)), protocol),
  );
  return Buffer.concat([reply.subarray(0, headEnd), ...items]);
}
