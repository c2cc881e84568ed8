import type { MachineList, PendingRotation } from '@undermoon/machine';

import { formatTable } from '../output/status-table.ts';

export function formatMachineList(result: MachineList): string {
  const rows = result.machines.map((each) => [
    each.address,
    each.isControl ? 'control, data' : 'data',
    each.cluster ?? '(spare)',
    each.version ?? '-',
    each.certificateExpiresAt === null ? '-' : formatTime(each.certificateExpiresAt).slice(0, 10),
    each.problem ?? 'ok',
  ]);
  const head = ['ADDRESS', 'ROLE', 'CLUSTER', 'VERSION', 'CERTIFICATE UNTIL', 'HEALTH'];
  const rotation = result.rotation === null ? [] : [formatRotation(result.rotation)];
  return [formatTable(head, rows), formatRisk(result), ...rotation].join('\n\n');
}

export function formatRisk({ risk }: MachineList): string {
  return risk === null ? 'Any one machine can fail.' : `Not every machine may fail now: ${risk}.`;
}

function formatRotation({ goal, waitingFor, command, tokenHolder }: PendingRotation): string {
  const advice =
    tokenHolder === null
      ? 'It continues by itself. If it does not, see "journalctl -u undermoon-rotate" there, and run:'
      : `Get the token with "undermoon machine rotate" on ${tokenHolder}, and run this on each:`;
  return `A credential rotation is waiting for ${waitingFor.join(', ')} to ${goal}.
${advice}

  ${command}

If a machine is lost for good, run "undermoon machine remove <address>" instead.`;
}

export function formatTime(seconds: number): string {
  return new Date(seconds * 1000).toISOString().replace('.000', '');
}
