import type { ClusterOptions } from '@undermoon/admin';

import { usage, type Invocation } from '../command-line.ts';
import { readClusterName, runWithBroker } from '../commands/broker-call.ts';
import { withStopSignals } from '../stop-signals.ts';
import { BackupOutput, explainBackupError } from './output.ts';

export interface Archive {
  readonly location: string;
  readonly key: { readonly file: string };
  readonly signal: AbortSignal;
  readonly onWarning: (message: string) => void;
}

/** Resolves with the exit code, which defaults to 0. */
type Task<Options> = (options: Options, output: BackupOutput) => Promise<number | void>;

/** Runs a command whose arguments are a cluster and a location. */
export function runWithCluster(
  invocation: Invocation,
  task: Task<Archive & ClusterOptions>,
): Promise<number> {
  return runWithBroker(invocation, (call) => {
    const options = { ...call.admin, cluster: readClusterName(call.invocation) };
    const rest = { ...invocation, args: call.invocation.args.slice(1) };
    return runWithArchive(rest, (archive, output) => task({ ...options, ...archive }, output));
  });
}

/** Runs a command whose first argument is a location. The first signal aborts it, and the second exits at once. */
export async function runWithArchive(invocation: Invocation, task: Task<Archive>): Promise<number> {
  const file = invocation.text('key-file') ?? invocation.env['UNDERMOON_BACKUP_KEY_FILE'];
  if (!file)
    throw usage(
      'backups are encrypted: pass --key-file <path>, or set UNDERMOON_BACKUP_KEY_FILE. "backup init" generates the file',
    );
  const output = new BackupOutput(invocation.has('json'));
  const exitCode = await withStopSignals(({ signal, forceSignal }) => {
    forceSignal.addEventListener('abort', () => process.exit(1));
    const [location = ''] = invocation.args;
    const running = task({ location, key: { file }, signal, onWarning: output.onWarning }, output);
    return running.catch(explainBackupError).finally(() => output.clearProgress());
  });
  return exitCode ?? 0;
}
