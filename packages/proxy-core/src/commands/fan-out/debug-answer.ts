import { isError } from '../../protocol/replies.ts';
import { Buffer } from 'node:buffer';
import type { Merge } from '../../protocol/split-command.ts';

const PLUS = 0x2b;
const DIGEST = /[\da-f]{40}/g;
const NO_SUCH_KEY = 'ERR no such key';
const NO_KEYS = '0'.repeat(40);
/** Redis mixes this into the digest of a database that has keys: the SHA-1 of the SHA-1 of its number, 0. */
const DATABASE_0 = 'aa3098f3aae94baac14e3b8b8dcae989af93f6a2';

/**
 * Makes one reply to DEBUG of those of all servers. A key is at one of them, so the others may say that there is none. The
 * digest of several keys is the exclusive or of their digests.
 */
export const debugAnswer: Merge = (_, replies) => {
  const known = replies.filter((reply) => !isError(reply));
  const [first] = known;
  if (first === undefined) {
    return replies.find((reply) => !reply.includes(NO_SUCH_KEY)) ?? replies[0] ?? Buffer.alloc(0);
  }
  const digests = known.map((reply) => reply.toString('latin1').match(DIGEST) ?? []);
  // Only the digest of the whole database is a line of its own.
  const isOfDatabase = first[0] === PLUS;
  let index = 0;
  const merged = first.toString('latin1').replace(DIGEST, () => {
    const filled = digests.map((of) => of[index] ?? NO_KEYS).filter((digest) => digest !== NO_KEYS);
    index += 1;
    // It is to be in there once; an even number of servers has removed it.
    if (isOfDatabase && filled.length > 0 && filled.length % 2 === 0) filled.push(DATABASE_0);
    const number = filled.reduce((all, digest) => all ^ BigInt(`0x${digest}`), 0n);
    return number.toString(16).padStart(NO_KEYS.length, '0');
  });
  return Buffer.from(merged, 'latin1');
};
