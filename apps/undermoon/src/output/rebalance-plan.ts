import { formatSlots } from '@undermoon/admin';
import type { RebalancePlan, SlotLoad } from '@undermoon/broker-api/client';

import { formatWarning } from './print.ts';
import { formatTable } from './status-table.ts';

/** Formats the load of each master before and after a rebalance, the slots to move, and the warnings. */
export function formatRebalancePlan(plan: RebalancePlan): string {
  const { clusterName, by, masters, moves, warnings } = plan;
  const head = ['SLOTS', 'MEMORY', ...(by === 'traffic' ? ['KEY ACCESSES/S'] : [])];
  const masterRows = masters.map(({ address, before, after }) => {
    const [old, planned] = [formatLoad(before), formatLoad(after)];
    const isChanged = moves.some(({ from, to }) => from === address || to === address);
    return [address, ...old.map((text, i) => (isChanged ? `${text} -> ${planned[i]}` : text))];
  });
  const lines = [formatTable(['MASTER', ...head], masterRows), ''];
  if (moves.length === 0 && masters.every(({ before }) => before.traffic === 0)) {
    lines.push(`cluster ${clusterName} had no traffic; measure it under typical load`);
  } else if (moves.length === 0) {
    const isBlocked = warnings.some(({ code }) => code !== 'INCOMPLETE_SAMPLE');
    const state = isBlocked ? 'cannot be balanced any further' : 'is balanced';
    lines.push(`the ${by} of cluster ${clusterName} ${state}; nothing to migrate`);
  } else {
    const slotCount = moves.reduce((sum, move) => sum + move.slotCount, 0);
    const bytes = moves.reduce((sum, move) => sum + move.bytes, 0);
    const rows = moves.map((move) => [
      move.from,
      move.to,
      ...formatLoad(move),
      formatSlots([{ ranges: move.ranges }]),
    ]);
    lines.push(
      `slots to migrate: ${slotCount}, with about ${formatMegabytes(bytes)}`,
      formatTable(['FROM', 'TO', ...head, 'RANGES'], rows),
    );
  }
  const emptyCount = masters.filter(({ after }) => after.slotCount === 0).length;
  if (emptyCount > 0) {
    const advice = `Run "undermoon cluster rebalance ${clusterName}" to give every master its share of the slots`;
    lines.push(
      formatWarning({ message: `masters that stay without slots: ${emptyCount}. ${advice}` }),
    );
  }
  return [...lines, ...warnings.map(formatWarning)].join('\n');
}

function formatLoad({ slotCount, bytes, traffic }: SlotLoad): string[] {
  return [`${slotCount}`, formatMegabytes(bytes), ...(traffic === null ? [] : [`${traffic}`])];
}

function formatMegabytes(bytes: number): string {
  return `${(bytes / 1_000_000).toFixed(1)} MB`;
}
