import { isInstance } from '@undermoon/runtime';
import type { Client } from './context.ts';

/**
 * Closes a client whose command threw an exception, for example because an argument is too long for a string.
 * Otherwise one client could end the process, and with it the connections of all others.
 */
export function failClient(client: Client, error: unknown): void {
  const stack = isInstance(error, Error) ? error.stack : String(error);
  client.context.logger.error(
    { client: client.peer, error: stack },
    'closed client after an internal error',
  );
  client.destroy();
}
