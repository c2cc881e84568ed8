import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { matchesClientGlob } from '../../protocol/glob.ts';
import { parseNamespacedKey } from '../../protocol/key-namespace.ts';

/**
 * Turns a server's notification about a key of an emulated database into the RESP2 frame that Redis would send to the
 * subscribers of `pattern`.
 * @returns `null` if the key is in no such database, or if the pattern does not match that database's channel.
 */
export function toDatabaseEvent(
  pattern: string,
  event: { readonly channel: string; readonly payload: string; readonly key: string },
): Buffer | null {
  const { database, key } = parseNamespacedKey(event.key) ?? {};
  if (key === undefined) return null;
  const [channel, payload] = event.channel.startsWith('__keyspace')
    ? [`__keyspace@${database}__:${key}`, event.payload]
    : [event.channel.replace(/@\d+/, `@${database}`), key];
  if (!matchesClientGlob(Buffer.from(pattern, 'latin1'), Buffer.from(channel, 'latin1')))
    return null;
  const parts = ['pmessage', pattern, channel, payload];
  return encodeCommand(parts.map((part) => Buffer.from(part, 'latin1')));
}
