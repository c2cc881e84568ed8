// Records where a client writes, for WAIT. See `wait-command.ts`.
import {
  COMMAND_FLAG,
  COMMAND_NAMES,
  hasFlag,
  isWritingScript,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import type { Client } from '../request/context.ts';

/** By command id, 1 if the command may write. */
const WRITES = Uint8Array.from(COMMAND_NAMES, (name, id) =>
  hasFlag(id, COMMAND_FLAG.WRITE) || isWritingScript(name) ? 1 : 0,
);

/** Records a command of the command table if it may write. `slot` must not be negative. */
export function recordWrite(client: Client, id: number, slot: number): void {
  if (WRITES[id] === 1) client.session.writes.add(slot, client.context.clock);
}

/**
 * Like `recordWrite`, for any result of `findRoutingSlot`. A command without a slot counts for all slots.
 * @param id Negative for a discovered command that may write.
 */
export function recordWrites(
  { session: { writes }, context: { keys, clock, placement } }: Client,
  id: number,
  slot: number,
  { argStart, argEnd }: RequestScanner,
  bytes: Buffer,
): void {
  if (id >= 0 && WRITES[id] === 0) return;
  if (slot >= 0) return writes.add(slot, clock);
  if (slot !== SLOTS_DIFFER) return writes.addAll(clock);
  // The keys are in several slots, so parts of the command may go through other proxies.
  writes.mayUsePeers = true;
  writes.markChanged();
  for (let i = 0; i < keys.count && !writes.isFull; i++) {
    const index = keys.indexes[i] ?? 0;
    writes.add(placement.getSlot(bytes, argStart[index] ?? 0, argEnd[index] ?? 0), clock);
  }
}
