// Reads which script an EVALSHA or FCALL names, without allocating a string for a digest that was seen recently.
import type { Buffer } from 'node:buffer';
import { type CommandFrame, readLowerCaseArg } from '@undermoon/commands';
import { startsWith } from '../protocol/reserved-names.ts';

const DIGEST_LENGTH = 40;
/**
 * A direct-mapped cache. Comparing bytes is cheaper than creating a string, which every map would then have to hash.
 */
const recentDigests = Array.from({ length: 256 }, () => '0'.repeat(DIGEST_LENGTH));

/** Returns the digest or the function name of a call, in lower case. */
export function readScriptName(bytes: Buffer, frame: CommandFrame): string {
  const start = frame.argStart[1] ?? 0;
  const end = frame.argEnd[1] ?? 0;
  if (end - start !== DIGEST_LENGTH) return readLowerCaseArg(bytes, frame, 1);
  return readDigest(bytes, start);
}

/** Returns the digest at `start`, in lower case. */
export function readDigest(bytes: Buffer, start: number): string {
  const end = start + DIGEST_LENGTH;
  // The first two characters of a digest are random enough to choose its entry.
  const index = (31 * (bytes[start] ?? 0) + (bytes[start + 1] ?? 0)) % recentDigests.length;
  const recent = recentDigests[index];
  if (recent !== undefined && startsWith(recent, bytes, start, end)) return recent;
  return (recentDigests[index] = bytes.toString('latin1', start, end).toLowerCase());
}
