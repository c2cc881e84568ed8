import { encodeCommand } from '@undermoon/resp';
import { EMPTY, parseRequests, type Request, splitReplies } from './messages.ts';

/** Returns commands that stand for the key accesses of a message, given the arguments after `UMCTL COMMIT`. */
export function listAccesses(args: readonly Buffer[]): Buffer[] {
  return parseRequests(args)?.flatMap(listOwn) ?? [];
}

/** Returns no commands if they are malformed. */
export function trySplit(commands: Buffer = EMPTY): Buffer[] {
  try {
    return splitReplies(commands);
  } catch {
    return [];
  }
}

function listOwn({ verb, part, direct, body = EMPTY }: Request): Buffer[] {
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
