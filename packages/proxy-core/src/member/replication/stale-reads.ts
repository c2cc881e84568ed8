import { Buffer } from 'node:buffer';
import { encodeCommand, getReplyText } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';

type Command = readonly string[];

/** Every server knows this older name of `replica-serve-stale-data`, and Kvrocks knows no other. */
const SETTING = 'slave-serve-stale-data';

/**
 * Runs commands that inspect a server, even a replica whose link is down and that has `replica-serve-stale-data no`.
 * Its data matters most at that time, because a restarted master is compared with it.
 *
 * Such a replica rejects reads in transactions and scripts too. So the commands are repeated between two changes of the
 * setting, in one small write. A server runs all that it has read from one client before it turns to the next, so no
 * other client gets stale data, and the setting is restored even if the proxy dies.
 */
export async function requestEvenIfStale<const Commands extends readonly Command[]>(
  client: RedisControlClient,
  commands: Commands,
): Promise<{ -readonly [Index in keyof Commands]: ControlResult }>;
export async function requestEvenIfStale(
  client: RedisControlClient,
  commands: readonly Command[],
): Promise<ControlResult[]> {
  const replies = await Promise.all(commands.map((command) => client.request(command)));
  if (!replies.some((reply) => !reply.ok && reply.message.startsWith('MASTERDOWN'))) return replies;
  const allow = ['CONFIG', 'SET', SETTING, 'yes'];
  const all = [['CONFIG', 'GET', SETTING], allow, ...commands, ['CONFIG', 'SET', SETTING, 'no']];
  const bytes = Buffer.concat(all.map((command) => encodeCommand(command)));
  const [before, , ...results] = await client.requestAll(bytes, all.length);
  const value = before?.ok && before.value.type === 'array' ? before.value.items[1] : undefined;
  // An administrator has changed the setting since the first attempt.
  if (value !== undefined && getReplyText(value) === 'yes') await client.request(allow);
  return results.slice(0, -1);
}
