// Turns the queued commands of a transaction into those of an operation of the commit protocol.
import { COMMAND_ID, isFannedOut } from '@undermoon/commands';
import { TAGGED_COMMANDS } from '@undermoon/migration/internal';
import { requireDefined } from '@undermoon/runtime';
import type { AtomicCommand } from '../../request/atomic.ts';
import type { Client } from '../../request/context.ts';
import type { Transaction } from '../../session/transaction.ts';
import { splitBulks } from '../atomic/messages.ts';
import { describeCommand } from '../atomic/operation.ts';
import { sendToAll } from '../cross-shard/database-commands.ts';
import { expandForShards, isForWholeShards } from '../cross-shard/whole-shards.ts';

export interface Description {
  readonly commands: readonly AtomicCommand[];
  /** Turns the replies to `commands` into one for each forwarded command. */
  readonly merge: (replies: readonly Buffer[]) => Promise<Buffer[]>;
}

/** Returns one command for each that is forwarded. */
export function describeQueued(client: Client, transaction: Transaction): AtomicCommand[] {
  const anySlot = [Math.max(0, transaction.slot)];
  return transaction.forwarded.map(({ command, slots }) =>
    describeCommand(client, command, slots.length > 0 ? slots : anySlot),
  );
}

/**
 * Like `describeQueued`, but a command for all shards becomes one for each. One that sees no single instant anyway, such
 * as SCAN, or that concerns the servers themselves, runs after the commit.
 * @param flushesAll True if a queued FLUSHALL is to empty the other databases too.
 */
export function describeForShards(
  client: Client,
  transaction: Transaction,
  flushesAll: boolean,
): Description {
  const { forwarded } = transaction;
  const steps = describeQueued(client, transaction).map((command, i) => {
    const { id, bytes } = command;
    const args = id >= 0 && isFannedOut(id) ? splitBulks(bytes) : null;
    if (args !== null && flushesAll && String(args[0]) === TAGGED_COMMANDS.flushAll)
      return expandForShards(client, COMMAND_ID.FLUSHALL, args);
    // A database other than 0 has routed the command to its own shard.
    if (args === null || requireDefined(forwarded[i]).slots.length > 0)
      return { commands: [command], merge: ([reply]: readonly Buffer[]) => requireDefined(reply) };
    if (isForWholeShards(id)) return expandForShards(client, id, args);
    return { commands: [], merge: () => sendToAll(client, id, args) };
  });
  const merge = async (replies: readonly Buffer[]): Promise<Buffer[]> => {
    const merged: Buffer[] = [];
    let at = 0;
    for (const step of steps)
      merged.push(await step.merge(replies.slice(at, (at += step.commands.length))));
    return merged;
  };
  return { commands: steps.flatMap(({ commands }) => commands), merge };
}
