// Runs commands such as MOVE and SWAPDB, which the proxy supports only if its upstream is a single server. See
// `request/single-server.ts`.
import { COMMAND_ID, copyArgs, SLOT_NONE } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { checkSubscriberMode } from '../commands/pubsub/pubsub-commands.ts';
import { queueForwarded } from '../commands/transactions/queue-commands.ts';
import { forwardOne } from '../forwarding/forward-run.ts';
import { deferIfPaused, type Rerun } from '../forwarding/paused-commands.ts';
import { recordWrite } from '../forwarding/record-writes.ts';
import { parkForTable } from '../forwarding/park-for-table.ts';
import type { Progress, Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { parseDatabase } from '../request/parse-database.ts';
import { hasAllDatabases } from '../request/single-server.ts';
import { reauthorize } from './authorize-command.ts';
import { rejectCommand } from './validate-command.ts';

/** Forwards or queues a command as it is for the only server. */
export function passThrough(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
  rerun: Rerun,
): Progress {
  const error = checkSubscriberMode(client, id) ?? checkDatabases(client, scanner, span, id);
  if (error !== null) rejectCommand(client, id, error);
  // Wait while the server may be about to change, and then while CLIENT PAUSE applies.
  else if (parkForTable(client)) return 'parked';
  else if (deferIfPaused(client, id, span, rerun)) return 'paused';
  else {
    // The only server has the index 0 and owns all slots, so slot 0 stands for any.
    recordWrite(client, id, 0);
    if (client.session.transaction === null) forwardOne(client, span, 0, SLOT_NONE);
    else queueForwarded(client, id, span, 0);
  }
  return 'done';
}

/** MOVE and SWAPDB reach only the databases that the client could select. */
function checkDatabases(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  id: number,
): Buffer | null {
  if (id !== COMMAND_ID.MOVE && id !== COMMAND_ID.SWAPDB) return null;
  for (const arg of copyArgs(scanner, bytes).slice(id === COMMAND_ID.MOVE ? 2 : 1)) {
    const database = parseDatabase(client, arg);
    // Anything but a number is an error reply. If the proxy serves all databases, the server reports that itself.
    if (typeof database !== 'number' && !hasAllDatabases(client)) return database;
    const denial = reauthorize(client, ['SELECT', arg]);
    if (denial !== null) return denial;
  }
  return null;
}
