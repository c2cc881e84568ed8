// A script of a restricted user carries a user tag as its first ARGV. The tag stays with the command when it is queued,
// forwarded, redirected or resent, so whichever proxy sends it to a server knows whose script it is.
import { Buffer } from 'node:buffer';
import { type CommandFrame, integerArgument, isScript } from '@undermoon/commands';
import { startsWith } from './reserved-names.ts';

const TAG_PREFIX = 'undermoon-user:';
const TAG = new RegExp(`^${TAG_PREFIX}(\\d{1,9}):([\\da-f]+)$`);

/** The prefix of the users that proxies create on the servers. An id, a colon and the name of the ACL user follow. */
export const MIRROR_PREFIX = 'undermoon-mirror:';

/** The user and the emulated database that a script runs for. */
interface ScriptUser {
  readonly name: string;
  readonly database: number;
}

/** Encodes a user tag. It contains no character that is special in a key pattern. */
export function encodeUserTag({ name, database }: ScriptUser): string {
  return `${TAG_PREFIX}${database}:${Buffer.from(name).toString('hex')}`;
}

export function parseUserTag(tag: string): ScriptUser | null {
  const [, database, name] = TAG.exec(tag) ?? [];
  if (name === undefined) return null;
  return { name: Buffer.from(name, 'hex').toString(), database: Number(database) };
}

/** Returns the user tag of a command, or `null` if it has none. Only system users may send a command that has one. */
export function findUserTag(id: number, bytes: Buffer, frame: CommandFrame): string | null {
  if (id < 0 || !isScript(id) || frame.argc < 4) return null;
  const index = 3 + integerArgument(bytes, frame, 2);
  if (!(index >= 3 && index < frame.argc)) return null;
  const start = frame.argStart[index] ?? 0;
  const end = frame.argEnd[index] ?? 0;
  return startsWith(TAG_PREFIX, bytes, start, end) ? bytes.toString('latin1', start, end) : null;
}

/** Replaces the name of a mirrored user in a server's text with the name of its ACL user. */
export function hideMirrorName(text: string): string {
  return text.replaceAll(new RegExp(`${MIRROR_PREFIX}[\\w-]+:`, 'g'), '');
}
