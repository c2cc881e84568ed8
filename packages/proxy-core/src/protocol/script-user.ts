// A script of a restricted user carries a user tag as its first ARGV. The tag stays with the command when it is queued,
// forwarded, redirected or resent, so whichever proxy sends it to a server knows whose script it is. Only the
// client's own proxy has seen its grant, so the tag also carries the rules and prefixes of that.
import { Buffer } from 'node:buffer';
import { type CommandFrame, integerArgument, isScript } from '@undermoon/commands';
import { startsWith } from './reserved-names.ts';
import type { Tenant } from './tenant.ts';

const TAG_PREFIX = 'undermoon-user:';
const TAG = new RegExp(`^${TAG_PREFIX}(\\d{1,9}):([\\da-f]+)(?::([\\w-]+))?$`);

/** The prefix of the users that proxies create on the servers. An id, a colon and the name of the ACL user follow. */
export const MIRROR_PREFIX = 'undermoon-mirror:';

/** The user and the emulated database that a script runs for. */
interface ScriptUser {
  readonly name: string;
  readonly database: number;
  /** The definition from a grant, or `null` if the rules are those of the ACL user `name`. */
  readonly rules: string | null;
  readonly tenant: Tenant | null;
}

/** Encodes a user tag. It contains no character that is special in a key pattern. */
export function encodeUserTag({ name, database, rules, tenant }: ScriptUser): string {
  const tag = `${TAG_PREFIX}${database}:${Buffer.from(name).toString('hex')}`;
  if (rules === null && tenant === null) return tag;
  const grant = [tenant?.keyPrefix, tenant?.channelPrefix, rules].join('\n');
  return `${tag}:${Buffer.from(grant).toString('base64url')}`;
}

export function parseUserTag(tag: string): ScriptUser | null {
  const [, database, name, grant = ''] = TAG.exec(tag) ?? [];
  if (name === undefined) return null;
  const fields = Buffer.from(grant, 'base64url').toString().split('\n');
  const [keyPrefix = '', channelPrefix = '', rules = ''] = fields;
  return {
    name: Buffer.from(name, 'hex').toString(),
    database: Number(database),
    rules: rules === '' ? null : rules,
    tenant: keyPrefix === '' ? null : { keyPrefix, channelPrefix },
  };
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
