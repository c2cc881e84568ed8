// Keeps clients with long pipelines from monopolizing a turn of the event loop. See `TurnBudget`.
import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import type { WorkQueue } from '../event-loop/turn-budget.ts';
import { isPeerProxy } from '../forwarding/escaped-errors.ts';
import type { Client } from '../request/context.ts';

/** Input of up to this size is light work. */
const LIGHT_BYTES_MAX = 1024;
/** So is a single command with up to this many arguments, if it arrives in one read. */
const LIGHT_ARGS_MAX = 128;

/**
 * Parks the client and returns `true` if its `inputBytes` of commands have to wait for a later turn of the event loop.
 */
export function parkForTurn(client: Client, inputBytes: number, input: 'new' | 'resumed'): boolean {
  const { session, context } = client;
  const { budget } = context.loop;
  // Each queue has its own time slice per turn. The rest of a pipeline that has begun ('resumed') must not wait behind
  // all new pipelines again.
  const ifLong = input === 'new' ? budget.bulk : budget.resumed;
  // Another proxy's connection also carries the commands of its light clients.
  const queue = inputBytes <= LIGHT_BYTES_MAX || session.isInternal ? budget.light : ifLong;
  return budget.isSpent(queue) && deferInput(client, queue, inputBytes);
}

/** Like `parkForTurn`, for a read that starts with a command. */
export function parkReadForTurn(client: Client, bytes: Buffer, length: number): boolean {
  const { budget, scanner } = client.context.loop;
  const mayWait = length > LIGHT_BYTES_MAX && budget.isSpent(budget.bulk);
  const isSingle =
    mayWait && scanner.scan(bytes, 0, length) === length && scanner.argc <= LIGHT_ARGS_MAX;
  // A size of 0 makes a single command count as light work, however large its value is.
  return parkForTurn(client, isSingle ? 0 : length, 'new');
}

// Cold path: only while the event loop is overloaded.
/**
 * Parks the client until `queue` gets its time. Returns `false` for the control plane and plugins, which never wait.
 */
function deferInput(client: Client, queue: WorkQueue, inputBytes: number): boolean {
  const { session } = client;
  // Anyone can make a connection internal by sending UMCTL, so that alone is not enough. Long input from another proxy
  // may be the commands of its clients, and waits too.
  const isControl = isPeerProxy(client)
    ? inputBytes <= LIGHT_BYTES_MAX
    : hasPermissions(session.principal, PERMISSION.CONTROL);
  if ((session.isInternal && isControl) || session.isPlugin) return false;
  const { budget, output } = client.context.loop;
  client.park();
  budget.defer(queue, () => {
    client.unpark();
    output.flush();
  });
  return true;
}
