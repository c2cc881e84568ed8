// What to do after a change of role.
import type { Invocation } from '../command-line.ts';
import { formatCommand, repeatFlags } from '../commands/suggested-commands.ts';

/** @param isSuperseded The other site is the primary already. */
export function describeStepAfterDemotion(
  invocation: Invocation,
  cluster: string,
  isSuperseded: boolean,
): string[] {
  if (isSuperseded)
    return [
      "\nIts standby has been promoted. Next, follow the new primary's archive:",
      formatWithArchive(invocation, ['standby', 'run', cluster]),
    ];
  return [
    '\nNext, promote the standby, with the URL of its own broker:',
    formatCommand(invocation, ['standby', 'promote', cluster, '--broker', '<url>']),
  ];
}

export function describeStepAfterPromotion(invocation: Invocation, cluster: string): string[] {
  return [
    '\nNext, send your clients here, and start a backup in a new location, with the same key:',
    formatWithArchive(invocation, ['backup', 'init', cluster]),
  ];
}

function formatWithArchive(invocation: Invocation, args: readonly string[]): string {
  const key = invocation.env['UNDERMOON_BACKUP_KEY_FILE'] ? [] : ['--key-file', '<file>'];
  return formatCommand(invocation, [...args, '<location>', ...key, ...repeatFlags(invocation)]);
}
