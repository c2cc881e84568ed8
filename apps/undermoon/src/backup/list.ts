import { describeBreak, type BackupList, type Period } from '@undermoon/backup';
import { formatBytes, formatDuration, formatTime } from '@undermoon/runtime';
import { formatRanges } from '@undermoon/slots';

import { formatTable } from '../output/status-table.ts';

/** Formats the periods, each followed by its gap, and then the breaks. */
export function formatList({ periods, gaps, breaks }: BackupList): string {
  const rows = periods.flatMap((period) => {
    const { keys, bytes } = period;
    const count = keys === null ? '?' : `${Object.values(keys).reduce((a, b) => a + b, 0)}`;
    return [
      [...formatPeriod(period), count, bytes === null ? '?' : formatBytes(bytes), 'restorable'],
      ...gaps
        .filter(({ from }) => from === period.to)
        .map((gap) => [...formatPeriod(gap), '-', '-', `gap in slots ${formatRanges(gap.slots)}`]),
    ];
  });
  const notes = breaks.map((one) => {
    const at = one.lastPointTime === null ? null : formatTime(one.lastPointTime);
    return `break: ${describeBreak(one)}${at === null ? '' : `; the last point before it is --at ${at}`}`;
  });
  const table = formatTable(['FROM', 'TO', 'LENGTH', 'KEYS', 'SIZE', 'STATE'], rows);
  return notes.length === 0 ? table : [table, '', ...notes].join('\n');
}

function formatPeriod({ from, to }: Period): string[] {
  return [formatTime(from), formatTime(to), from === to ? '-' : formatDuration(to - from)];
}
