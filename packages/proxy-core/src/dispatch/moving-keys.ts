// Makes the commands wait whose keys are moving to the slots of new prefix rules. See `request/prefix-pause.ts`.
import { resolveCommand, COMMAND_ID, isFunctionCall, KeyPositions } from '@undermoon/commands';
import { findReach } from '../backend/lock-rules.ts';
import { parkForReplies } from '../forwarding/command-order.ts';
import { isPeerProxy } from '../forwarding/escaped-errors.ts';
import { findScript } from '../forwarding/prepare-scripts.ts';
import type { ScannedCall } from '../forwarding/wrap-call.ts';
import type { Client } from '../request/context.ts';

const positions = new KeyPositions();

/** Parks the client until the next routing table, and returns `true`, if its command may use a moving key. */
export function parkForMovingKeys(client: Client, call: ScannedCall): boolean {
  const { prefixPause, park } = client.context;
  // Another proxy has to finish the commands of its own clients.
  if (!prefixPause.isSealed && isPeerProxy(client)) return false;
  if (prefixPause.mustFinish(client)) return parkForReplies(client);
  const mustWait =
    call.id === COMMAND_ID.EXEC ? hasQueuedAny(client) : mayUseMovingKey(client, call);
  if (!mustWait) return false;
  park(client);
  return true;
}

/** A transaction from before the pause can have a command that may use any key. One that names a moving key has failed. */
function hasQueuedAny(client: Client): boolean {
  const { transaction } = client.session;
  const { secondScanner: scanner } = client.context;
  if (transaction === null || transaction.isAborted) return false;
  return transaction.forwarded.some(({ command: bytes }) => {
    const span = { bytes, start: 0, end: scanner.scan(bytes, 0, bytes.length) };
    return mayUseMovingKey(client, { id: resolveCommand(bytes, scanner), scanner, span });
  });
}

function mayUseMovingKey({ context, session }: Client, call: ScannedCall): boolean {
  const { id, scanner, span } = call;
  const { bytes } = span;
  const analyzeKeys = (): boolean =>
    !isFunctionCall(id) && findScript(context, call)?.facts.usesDeclaredKeysOnly === true;
  const sources = { discovered: context.loop.sentDiscovered, analyzeKeys };
  const reach = findReach({ id, bytes, scanner }, sources, positions);
  const spansDatabases = reach === 'server' || id === COMMAND_ID.COPY || id === COMMAND_ID.MOVE;
  if ((session.transaction?.database ?? session.database) !== 0 && !spansDatabases) return false;
  const isMoving = (index: number): boolean =>
    context.prefixPause.isMoving(bytes, scanner.argStart[index], scanner.argEnd[index]);
  // The keys of a module's command may not be known yet.
  if (id < 0) return Array.from({ length: scanner.argc }, (_, index) => index).some(isMoving);
  return reach !== 'keys' || positions.indexes.subarray(0, positions.count).some(isMoving);
}
