// The reply to UMCTL NODESLOTS: the epoch, the address and slots of each local server, the migrations from or to those
// servers in INFOMGR format, and the cluster configuration as alternating names and values. A spare adds the cluster that it serves.
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import { parseRanges, type SlotRanges } from '@undermoon/slots';
import { type ClusterName, parseClusterName } from '../cluster-name.ts';
import { type Epoch, parseEpoch } from '../epoch.ts';
import type { MigrationTask } from '../migration.ts';
import { type NodeAddress, parseNodeAddress } from '../node-address.ts';
import { parseMigrationTask } from './migration-task.ts';

/** The metadata that a proxy has about its own servers. */
export interface NodeSlotsReply {
  /** The epoch of the metadata that the reply is based on. */
  readonly epoch: Epoch;
  /** The slots of each server that has any. */
  readonly nodes: ReadonlyMap<NodeAddress, SlotRanges>;
  readonly moves: readonly MigrationTask[];
  /** The names and values of the cluster's settings, or `null` if the reply lacks them. */
  readonly config: readonly (readonly [string, string])[] | null;
  readonly assignedTo?: ClusterName;
}

/** Parses the reply to `UMCTL NODESLOTS`. Returns `null` if it is malformed or an error, as from undermoon 0.6. */
export function parseNodeSlots(reply: RespValue): NodeSlotsReply | null {
  const [, list, tasks, settings] = getReplyItems(reply);
  const epoch = parseEpoch(getTexts(reply)[0] ?? '');
  if (epoch === null || list === undefined) return null;
  const nodes = new Map<NodeAddress, SlotRanges>();
  for (const [address, ranges = ''] of getReplyItems(list).map(getTexts)) {
    const node = parseNodeAddress(address);
    const slots = parseRanges(ranges);
    if (node === null || slots === null) return null;
    nodes.set(node, slots);
  }
  const moves = getTexts(tasks).flatMap((text) => {
    const task = parseMigrationTask(text);
    return task.ok ? [task.value] : [];
  });
  const config = getTexts(settings).flatMap((name, index, texts) =>
    index % 2 === 0 ? [[name, texts[index + 1] ?? ''] as const] : [],
  );
  const assignedTo = parseClusterName(getTexts(reply)[4]);
  return {
    epoch,
    nodes,
    moves,
    config: settings === undefined ? null : config,
    ...(assignedTo && { assignedTo }),
  };
}

function getTexts(list: RespValue | undefined): readonly string[] {
  return getReplyItems(list).map((item) => getReplyText(item) ?? '');
}
