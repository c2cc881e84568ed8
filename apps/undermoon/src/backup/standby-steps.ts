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
      "\nIts standby has been promoted, or has begun to be. Once it takes writes, follow the new primary's archive:",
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

/** It holds whichever step the command had reached, also with `--undo`. */
export function describeInterruptedDemotion(cluster: string): string {
  return `the cluster may refuse writes now. To finish the demotion, run "undermoon standby demote ${cluster}". To take writes again, run "undermoon standby demote ${cluster} --undo"`;
}

export function describeInterruptedPromotion(cluster: string): string {
  return `a promotion that has marked the archive finishes by itself. If "undermoon status" still shows a standby, run "undermoon standby promote ${cluster}" again`;
}

function formatWithArchive(invocation: Invocation, args: readonly string[]): string {
  const key = invocation.env['UNDERMOON_BACKUP_KEY_FILE'] ? [] : ['--key-file', '<file>'];
  return formatCommand(invocation, [...args, '<location>', ...key, ...repeatFlags(invocation)]);
}
