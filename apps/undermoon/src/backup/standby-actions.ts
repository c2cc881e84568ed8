// What the commands of commands/standby.ts do. Each function returns the exit code.
import type { ClusterOptions } from '@undermoon/admin';
import * as backup from '@undermoon/backup';
import { formatDuration, formatTime } from '@undermoon/runtime';

import { readInteger, type Invocation } from '../command-line.ts';
import { readClusterName, runWithBroker } from '../commands/broker-call.ts';
import { KEY_FLAG } from '../commands/broker-target.ts';
import { requireConfirmation } from '../commands/confirm.ts';
import {
  completeStandbyCommands,
  formatCommand,
  repeatFlags,
} from '../commands/suggested-commands.ts';
import { formatAmount } from '../output/units.ts';
import { withStopSignals } from '../stop-signals.ts';
import { readDuration, readTime } from '../time-flags.ts';
import { BackupOutput, createServiceLogger, explainBackupError, nameFlags } from './output.ts';
import { runWithCluster } from './run-with-archive.ts';
import {
  describeInterruptedDemotion,
  describeInterruptedPromotion,
  describeStepAfterDemotion,
  describeStepAfterPromotion,
} from './standby-steps.ts';
import { formatEntry, LOG_HEADER } from './undo.ts';

/** `undermoon standby run`. */
export function run(invocation: Invocation): Promise<number> {
  const readNumber = (flag: string, max: number): number | undefined =>
    invocation.has(flag) ? readInteger(invocation, flag, { min: 0, max, otherwise: 0 }) : undefined;
  const own = {
    at: readTime(invocation, 'at', { needsZone: true }),
    replicas: readNumber('replicas', 2),
    discard: invocation.has('discard'),
    prepareOnly: invocation.has('prepare-only'),
    acceptBreaks: invocation.has('accept-breaks'),
    listenHost: invocation.text('listen-host') ?? undefined,
    listenPort: readNumber('listen-port', 65_535),
  };
  const previousLocation = invocation.text('previous-location') ?? undefined;
  return runWithCluster(invocation, async (archive, output) => {
    const options = { ...archive, previousLocation };
    const preview = await backup.previewFailback(options);
    if (preview?.isLossless === false) showDiscarded(invocation, output, preview);
    const logger = createServiceLogger(output);
    let hasPoint = false;
    const onPoint = (time: number): void => {
      if (!hasPoint) logger.info({ at: formatTime(time) }, 'the standby can be promoted');
      hasPoint = true;
    };
    const { promotedTime } = await backup.runStandby({ ...options, ...own, logger, onPoint });
    if (own.prepareOnly) logger.info({}, 'the cluster is a standby of the archive');
    else if (promotedTime === null) logger.info({}, 'stopped; the servers keep their data');
    else logger.info({ at: formatTime(promotedTime) }, 'the standby has been promoted');
  });
}

function showDiscarded(
  invocation: Invocation,
  output: BackupOutput,
  { previousLocation, since, writes, writeCount }: backup.FailbackPreview,
): void {
  if (previousLocation === null) return;
  const key = repeatFlags(invocation, [KEY_FLAG]);
  const format = (command: string, ...args: string[]): string =>
    formatCommand(invocation, ['backup', command, previousLocation, ...args, ...key]);
  const list = [LOG_HEADER, ...writes.map((write) => formatEntry(write)[1])];
  const lines = [
    ...(since === null || writeCount === 0
      ? []
      : [
          `The new primary may lack ${formatAmount(writeCount, 'write')} of this cluster:`,
          ...list,
          '\nTo list all of them with their values:',
          format('log', '--since', formatTime(since), '--values'),
        ]),
    "To export this cluster's data, now or for as long as you keep its archive:",
    `${format('export', 'former-primary.rdb')}\n`,
  ];
  // It explains a refusal, so it goes where the error does.
  output.onWarning(lines.join('\n'));
}

/** `undermoon standby enable`. */
export function enable(invocation: Invocation): Promise<number> {
  const [cluster, isEnabled] = [readClusterName(invocation), !invocation.has('undo')];
  return runWithBroker(invocation, async ({ admin }) => {
    await backup.enableStandby({ ...admin, cluster, isEnabled }).catch(explainBackupError);
    new BackupOutput(invocation.has('json')).print(
      { cluster, isEnabled },
      `a backup token can ${isEnabled ? 'now' : 'no longer'} fence cluster ${cluster} when a standby is promoted`,
    );
  });
}

/** `undermoon standby demote`. */
export function demote(invocation: Invocation): Promise<number> {
  const force = invocation.has('force');
  return runRoleChange(invocation, describeInterruptedDemotion, async (options, waits, output) => {
    const { cluster } = options;
    if (invocation.has('undo')) {
      if (force) {
        output.announce(
          'The backup to its archive ends. A standby of that archive is not told, and can take writes too, so delete it.',
        );
        await requireConfirmation(invocation, `Let cluster ${cluster} take writes?`);
      }
      await backup.undoDemotion({ ...options, ...waits, force });
      return output.print(
        { cluster, role: 'primary' },
        `cluster ${cluster} takes writes again`,
        ...(force ? describeStepAfterPromotion(invocation, cluster) : []),
      );
    }
    const { time, isSuperseded } = await backup.demoteCluster({ ...options, ...waits });
    output.print(
      { cluster, role: 'demoted', time, isSuperseded },
      `cluster ${cluster} refuses writes, and its archive has all that it acknowledged, as of ${formatTime(time)}`,
      ...describeStepAfterDemotion(invocation, cluster, isSuperseded),
    );
  });
}

/** `undermoon standby promote`. */
export function promote(invocation: Invocation): Promise<number> {
  const [force, unfenced] = [invocation.has('force'), invocation.has('unfenced')];
  return runRoleChange(invocation, describeInterruptedPromotion, async (options, waits, output) => {
    const { cluster } = options;
    if (force) {
      output.announce(describeRisk(await backup.getStandby(options), unfenced));
      await requireConfirmation(invocation, `Promote cluster ${cluster}?`);
    }
    await backup.promoteStandby({ ...options, ...waits, force, unfenced });
    output.print(
      { cluster, role: 'primary' },
      `cluster ${cluster} is the primary, and takes writes`,
      ...describeStepAfterPromotion(invocation, cluster),
    );
  });
}

function describeRisk(
  { report, isRunning }: Awaited<ReturnType<typeof backup.getStandby>>,
  isUnfenced: boolean,
): string {
  const time = report?.pointTime ?? null;
  if (report === null || time === null || !isRunning) {
    const state = isRunning ? 'is still loading' : 'is not running';
    const message = `the standby ${state}, so its point is unknown. Try again once "undermoon status" shows its lag`;
    throw new backup.BackupError('REFUSED', message);
  }
  const point = `The standby's point is ${formatDuration(Math.max(0, Date.now() - time))} old, from ${formatTime(time)}.`;
  if (report.phase === 'holding') return `${point} The archive's own cluster is not affected.`;
  return [
    report.isFinal
      ? `${point} The primary was demoted by then.`
      : `${point} Later writes of the primary are lost, unless they still reach the archive.`,
    ...(report.error === null ? [] : [`The standby has a problem: ${nameFlags(report.error)}`]),
    isUnfenced || report.canFence === false
      ? 'If the primary runs or returns, it keeps taking writes.'
      : 'If the primary runs or returns, it takes writes until its archiver reaches the archive.',
  ].join('\n');
}

function runRoleChange(
  invocation: Invocation,
  describeWayOut: (cluster: string) => string,
  task: (options: ClusterOptions, waits: backup.WaitOptions, output: BackupOutput) => Promise<void>,
): Promise<number> {
  const timeoutMs = readDuration(invocation, 'timeout');
  const cluster = readClusterName(invocation);
  const output = new BackupOutput(invocation.has('json'));
  return runWithBroker(invocation, ({ admin }) =>
    withStopSignals(({ signal, forceSignal }) => {
      forceSignal.addEventListener('abort', () => process.exit(1));
      // A second signal exits at once, so this cannot wait for the error.
      signal.addEventListener('abort', () =>
        output.onWarning(completeStandbyCommands(invocation, describeWayOut(cluster))),
      );
      const onWait = (message: string): void => output.onWarning(`waiting, because ${message}`);
      return task({ ...admin, cluster, signal }, { timeoutMs, onWait }, output).catch(
        explainBackupError,
      );
    }),
  );
}
