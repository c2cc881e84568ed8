import {
  countTaggedSlots,
  describeFaultTolerance,
  formatSlots,
  listShardChanges,
  warnOfPlan,
} from '@undermoon/admin';
import { formatShape, type ClusterPlan } from '@undermoon/broker-api/client';
import type { MigrationTask } from '@undermoon/cluster-meta';

import type { Flag } from '../command-line.ts';
import { formatWarning, printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import type { Call } from './broker-call.ts';

/** The flag of the commands that call `printPlan`. */
export const DRY_RUN: Flag = { name: 'dry-run', doc: 'Show the plan without changing anything' };

const TASK_HEAD: readonly string[] = ['FROM', 'TO', 'COUNT', 'SLOTS'];

/** Prints what a change would do. `desiredNodes` is the size of a cluster of chunks once its empty ones are removed. */
export async function printPlan(
  { broker, invocation }: Call,
  plan: ClusterPlan,
  desiredNodes: number = plan.nodeNumber,
): Promise<void> {
  const { clusterName, addedProxies, removedProxies, nodeNumber, slotCount, tasks, shape } = plan;
  const warnings = await warnOfPlan({ broker, plan });
  if (invocation.has('json')) {
    const changes = { addedProxies, removedProxies, slotCount, migrations: tasks.map(toTaskJson) };
    printJson({ plan: clusterName, nodeNumber, ...changes, shape, warnings });
    return;
  }
  const size = shape
    ? formatShape({ shards: shape.shards.length, replicas: shape.replicas })
    : `${desiredNodes} nodes`;
  const lines = [`cluster ${clusterName} would have ${size}`];
  if (addedProxies.length > 0) lines.push(`joining: ${addedProxies.join(' ')}`);
  if (removedProxies.length > 0) lines.push(`leaving: ${removedProxies.join(' ')}`);
  const changes = (shape ? listShardChanges(shape) : []).map(([id, change]) => [`${id}`, change]);
  if (changes.length > 0) lines.push(formatTable(['SHARD', 'CHANGE'], changes));
  if (tasks.length > 0) {
    lines.push(`slots to migrate: ${slotCount}`, formatTable(TASK_HEAD, tasks.map(formatTaskRow)));
  }
  const surplus = nodeNumber - desiredNodes;
  if (surplus > 0) lines.push(`${surplus} nodes would be left without slots and removed`);
  if (shape) lines.push(...describeFaultTolerance(shape.faultTolerance));
  printText([...lines, ...warnings.map((message) => formatWarning({ message }))].join('\n'));
}

function formatTaskRow(task: MigrationTask): string[] {
  const { from, to, slots } = toTaskJson(task);
  return [from, to, String(countTaggedSlots([task.slots])), slots];
}

function toTaskJson({ slots }: MigrationTask): { from: string; to: string; slots: string } {
  const { tag } = slots;
  const [from, to] =
    tag.kind === 'none' ? ['', ''] : [tag.meta.srcNodeAddress, tag.meta.dstNodeAddress];
  return { from, to, slots: formatSlots([slots]) };
}
