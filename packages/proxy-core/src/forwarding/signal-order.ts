// A signal is a write that other clients wait for, such as a job. It takes effect after its connection's earlier writes,
// which may be the job's data. If those are on their way to another shard or database, it becomes an operation of the
// commit protocol (see `session/operation-order.ts`). With `async`, nothing waits.
import { COMMAND_ID, COMMAND_NAMES } from '@undermoon/commands';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Client } from '../request/context.ts';
import { hasReadQueue } from '../request/routes.ts';
import { connectionFor } from './server-connection.ts';

/** By command id, 1 for a signal. */
export const SIGNALS: Uint8Array = Uint8Array.from(COMMAND_NAMES, (name) =>
  Number(/^(?:[lr]pushx?|lmove|rpoplpush|xadd|zadd|s?publish)$/.test(name)),
);

/** Checks whether a signal could overtake a write. It has been admitted, and nothing else is left to send. */
export function mayOvertake(
  client: Client,
  id: number,
  group: BackendGroup | undefined,
  slot: number,
): boolean {
  const { session, context, pendingReplies } = client;
  if (
    pendingReplies === 0 ||
    group === undefined ||
    !context.isStandalone ||
    !hasReadQueue(context)
  )
    return false;
  const isPublish = id === COMMAND_ID.PUBLISH || id === COMMAND_ID.SPUBLISH;
  if (session.writeCount <= (isPublish ? 0 : 1)) return false;
  return client.onlyBackend !== connectionFor(client, group, slot);
}
