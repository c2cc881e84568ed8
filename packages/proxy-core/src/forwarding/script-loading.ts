import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Client } from '../request/context.ts';
import { sendTextCommand } from '../backend/reply-text.ts';

/**
 * Sends SCRIPT LOAD on `backend` if the proxy has the script and the server of `group` may not. Later commands on
 * the same connection can then use it.
 */
export function ensureScriptLoaded(
  { context }: Pick<Client, 'context'>,
  group: BackendGroup,
  backend: BackendConnection,
  digest: string,
): void {
  const { scripts } = context;
  const body = scripts.claimForLoading(group, digest);
  if (body === null) return;
  sendTextCommand(backend, ['SCRIPT', 'LOAD', body], (text) => {
    if (text?.startsWith('$') === true) return;
    // Whatever the error was, the script is not known to be loaded.
    group.scripts.delete(digest);
    // A body taken from EVAL may not compile.
    if (text?.startsWith('-ERR') === true) scripts.forget(digest);
  });
}
