import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';

/** The command that deletes each kind of data, and the line of INFO that shows that some is left. */
const FLUSHES = [
  // The keys are invisible once the reply arrives; their memory is freed in the background.
  { what: 'keys', command: ['FLUSHALL', 'ASYNC'], left: /^db\d+:keys=[1-9]/m },
  { what: 'functions', command: ['FUNCTION', 'FLUSH'], left: /^number_of_libraries:[1-9]/m },
  { what: 'scripts', command: ['SCRIPT', 'FLUSH'], left: /^number_of_cached_scripts:[1-9]/m },
] as const;

/**
 * Deletes what a server holds from an earlier use, and verifies that it is empty. A rejected command is harmless if
 * there is nothing for it to delete, as on a new server or one without functions.
 * @returns The reason why the server must not be used, or `null` if it is empty.
 */
export async function emptyServer(client: RedisControlClient): Promise<string | null> {
  const replies = await Promise.all(FLUSHES.map(({ command }) => client.request(command)));
  const info = await client.request(['INFO']);
  if (!info.ok) return `cannot verify that it is empty: ${info.message}`;
  for (const [index, { what, command, left }] of FLUSHES.entries()) {
    const reply = replies[index];
    if (!left.test(getReplyText(info.value) ?? '')) continue;
    return `it still has ${what} after ${command.join(' ')}${reply?.ok === false ? `: ${reply.message}` : ''}`;
  }
  return null;
}
