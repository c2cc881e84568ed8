import { isError } from '../../protocol/replies.ts';
import { Buffer } from 'node:buffer';
import type { Merge } from '../../protocol/split-command.ts';

const PLUS = 0x2b;
const DIGEST = /[\da-f]{40}/g;
const NO_SUCH_KEY = 'ERR no such key';
/** The digest of an empty database or a missing key. */
const NO_KEYS = '0'.repeat(40);
/** Redis mixes this into the digest of a non-empty database: the double SHA-1 of the database number, 0. */
const DATABASE_0 = 'aa3098f3aae94baac14e3b8b8dcae989af93f6a2';

/**
 * Merges the DEBUG replies of all servers. A key exists on only one server, so errors from the others are ignored.
 * Digests are combined with XOR.
 */
export const mergeDebugReplies: Merge = (_, replies) => {
  const successes = replies.filter((reply) => !isError(reply));
  const [first] = successes;
  if (first === undefined) {
    return replies.find((reply) => !reply.includes(NO_SUCH_KEY)) ?? replies[0] ?? Buffer.alloc(0);
  }
  const digests = successes.map((reply) => reply.toString('latin1').match(DIGEST) ?? []);
  // Only the digest of the entire database is a top-level simple string.
  const isDatabaseDigest = first[0] === PLUS;
  // The first reply is the template: its nth digest becomes the XOR of the nth digests of all replies.
  let index = 0;
  const merged = first.toString('latin1').replace(DIGEST, () => {
    const nonEmpty = digests
      .map((of) => of[index] ?? NO_KEYS)
      .filter((digest) => digest !== NO_KEYS);
    index += 1;
    // The database number must be mixed in exactly once, but an even number of servers cancels it out.
    if (isDatabaseDigest && nonEmpty.length > 0 && nonEmpty.length % 2 === 0)
      nonEmpty.push(DATABASE_0);
    const number = nonEmpty.reduce((all, digest) => all ^ BigInt(`0x${digest}`), 0n);
    return number.toString(16).padStart(NO_KEYS.length, '0');
  });
  return Buffer.from(merged, 'latin1');
};
