import { encodeCommand } from '@undermoon/resp';
import { EMPTY, parseRequest, splitReplies } from './messages.ts';

/** Returns commands that stand for the key accesses of a request, given the arguments after `UMCTL COMMIT`. */
export function listAccesses(args: readonly Buffer[]): Buffer[] {
  const { verb, part, direct, body = EMPTY } = parseRequest(args) ?? {};
  if (verb === 'lock' || (part ?? direct) === undefined) return [];
  try {
    const name = part?.isRead === true ? 'EXISTS' : 'DEL';
    const lent = part?.lent.map(([key]) => encodeCommand([name, Buffer.from(key, 'latin1')]));
    return [...splitReplies(body), ...(lent ?? [])];
  } catch {
    // The request is malformed.
    return [];
  }
}
