import type { MasterComparison } from '@undermoon/backup';

import { formatAmount } from '../output/units.ts';
import type { BackupOutput } from './output.ts';

/** Says what `backup verify --replay` has and has not compared with the masters. Returns `true` if keys differ. */
export function printMasterComparison(output: BackupOutput, comparison: MasterComparison): boolean {
  const { keys, skippedKeys, isPartial, differenceCount, differences, notCompared } = comparison;
  if (keys + skippedKeys > 0 || notCompared.length === 0) {
    const skipped = `; skipped ${skippedKeys} that were written meanwhile, expire soon, are large or belong to a module`;
    output.explain(
      `compared ${isPartial ? 'a sample of ' : ''}${formatAmount(keys, 'key')} with the masters${skippedKeys > 0 ? skipped : ''}`,
    );
  }
  for (const reason of notCompared)
    output.onWarning(
      `not compared with the live data, so writes that were never replicated can be missing: ${reason}`,
    );
  for (const { message } of differences) output.onWarning(message);
  if (differenceCount === 0) return false;
  output.onWarning(
    `the newest point differs from the masters in ${formatAmount(differenceCount, 'key')}, through writes that were not replicated, such as VADD updates or those after redis.set_repl. A failover loses them too. To back them up, run "undermoon backup snapshot <name> <location> --snapshot-from master"`,
  );
  return true;
}
