// Groups the commands of a cross-shard transaction into the parts that `split-exec.ts` sends, each as one transaction.
import { resolveCommand } from '@undermoon/commands';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { groupBy } from '@undermoon/runtime';
import type { KeyPlacement } from '@undermoon/slots';
import { collectReplies, getFirstSplitKey, splitBySlot } from '../../protocol/split-command.ts';
import { areTogether } from '../../forwarding/shard-slots.ts';
import type { Routes } from '../../request/routes.ts';

/** A queued command of a cross-shard transaction, or the share of it that one server gets. */
export interface ShardCommand {
  readonly command: Buffer;
  readonly slots: readonly number[];
  /**
   * For a command that runs on all servers, such as FLUSHALL, the server that must run this share. Otherwise
   * `null`.
   */
  readonly pinnedTo: NodeAddress | null;
  readonly onReply: (reply: Buffer) => void;
}

/** Returns the slot of the first key of a command that can be split, such as MSET. */
export function findFirstSlot(
  scanner: RequestScanner,
  command: Buffer,
  placement: KeyPlacement,
): number {
  scanner.scan(command, 0, command.length);
  const key = getFirstSplitKey(resolveCommand(command, scanner));
  return placement.getSlot(command, scanner.argStart[key] ?? 0, scanner.argEnd[key] ?? 0);
}

/** Replaces commands such as MSET by one command for each of their slots. Other commands stay as they are. */
export function splitMultiSlotCommands(
  commands: readonly ShardCommand[],
  placement: KeyPlacement,
): readonly ShardCommand[] {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  return commands.flatMap((original) => {
    const split = original.slots.length > 1 ? splitBySlot(original.command, placement) : null;
    if (split === null) return [original];
    const collect = collectReplies(split, original.onReply);
    return split.parts.map(({ command }, index) => ({
      command,
      slots: [findFirstSlot(scanner, command, placement)],
      pinnedTo: null,
      onReply: (reply: Buffer) => collect(index, reply),
    }));
  });
}

/**
 * Groups commands by the index of their server in `routes`, preserving their order. Keyless commands go with
 * `defaultSlot`.
 * @returns `null` if the keys of any command are on several servers, or on none.
 */
export function groupByServer(
  commands: readonly ShardCommand[],
  routes: Routes,
  defaultSlot: number,
): ReadonlyMap<number, readonly ShardCommand[]> | null {
  if (!commands.every(({ slots }) => areTogether(routes, slots))) return null;
  const byServer = groupBy(commands, ({ slots: [slot = defaultSlot], pinnedTo }) => {
    const pinned = routes.groups.findIndex(({ address }) => address === pinnedTo);
    return pinned >= 0 ? pinned : (routes.table.slots[slot] ?? -1);
  });
  return [...byServer.keys()].every((target) => target >= 0) ? byServer : null;
}

/**
 * Groups commands by slot, in their original order. Slots that one command uses together share a group (union-find), so
 * that the commands for any key stay in order. Commands without keys go with `defaultSlot`.
 */
export function groupBySlot(
  commands: readonly ShardCommand[],
  defaultSlot: number,
): readonly (readonly ShardCommand[])[] {
  const parents = new Map<number, number>();
  const findRoot = (slot: number): number => {
    let root = slot;
    for (let next = parents.get(root); next !== undefined; next = parents.get(root)) root = next;
    if (root !== slot) parents.set(slot, root);
    return root;
  };
  for (const { slots } of commands) {
    const [first = defaultSlot, ...others] = new Set(slots.map(findRoot));
    for (const other of others) parents.set(other, first);
  }
  return [...groupBy(commands, ({ slots }) => findRoot(slots[0] ?? defaultSlot)).values()];
}

/**
 * Divides the commands for a server that accepts one slot per transaction. A command for all servers stands alone,
 * between the commands before and after it.
 */
export function groupForSingleSlot(
  commands: readonly ShardCommand[],
): readonly (readonly ShardCommand[])[] {
  const runs: ShardCommand[][] = [[]];
  for (const command of commands) {
    if (command.pinnedTo === null) runs.at(-1)?.push(command);
    else runs.push([command], []);
  }
  return runs.flatMap((run) => groupBySlot(run, run.flatMap(({ slots }) => slots)[0] ?? 0));
}
