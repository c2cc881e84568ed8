import { existsSync } from 'node:fs';

import {
  importData,
  importRdbFile,
  verifyImport,
  type ImportEvent,
  type ImportProgress,
  type ImportReport,
  type KeyDifference,
  type VerifyOptions,
} from '@undermoon/admin';

import type { Command } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { LiveScreen } from '../output/live-screen.ts';
import { printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { withStopSignals } from '../stop-signals.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { readSecret } from './cluster-login.ts';
import { readBytesPerSecond } from './scale.ts';

const HEAD = ['FROM', 'TO', 'DB', 'STATE', 'DONE', 'KEYS', 'MB', 'LAG'] as const;

/** `undermoon import`. */
export const IMPORT_COMMAND: Command = {
  name: 'import',
  args: ['name', 'source'],
  summary: 'Import data from a running Redis or Valkey server or cluster, or from an RDB file.',
  details:
    'The target cluster must be empty and receive no other writes. The source stays online and reports additional replicas.\n' +
    'To import a Redis Cluster, pass any of its nodes.\n' +
    'To import an undermoon cluster, pass http[s]://broker:port/cluster. Do not scale it during the import.\n' +
    'To import an RDB file, pass its path.\n' +
    'Set UNDERMOON_SOURCE_PASSWORD if the source has a password, and UNDERMOON_SOURCE_TOKEN if its broker has a token.\n' +
    'With rediss://, the source certificate must be trusted. For a private CA, set NODE_EXTRA_CA_CERTS.\n' +
    'Writes are replicated until you press Ctrl-C. With --cut-over, the command exits once the cluster has all data.\n' +
    'The source then rejects writes, and you can switch clients to the cluster.',
  flags: [
    {
      name: 'cut-over',
      doc: 'Once in sync, block writes on the source, wait for the last ones, and exit',
    },
    {
      name: 'verify',
      doc: 'Compare every key on both sides instead of importing; with --cut-over, after the import',
    },
    {
      name: 'speed',
      value: 'MB/s',
      doc: 'Fixed transfer rate, even if it increases latency on the source (default: adaptive)',
    },
    ...BROKER_FLAGS,
  ],
  examples: [
    'undermoon import demo redis://10.0.0.9:6379',
    'undermoon import demo redis://10.0.0.9:6379 --cut-over',
    'undermoon import demo http://10.0.0.8:7799/old --cut-over',
    'undermoon import demo redis://10.0.0.9:6379 --verify',
    'undermoon import demo dump.rdb',
  ],
  run: (invocation) => runWithBroker(invocation, runImport),
};

async function runImport(call: Call): Promise<void> {
  const { invocation } = call;
  const source = invocation.args[1] ?? '';
  const isFile = !source.includes('://') && (source.includes('.rdb') || existsSync(source));
  if (isFile) return runFileImport(call, source);
  const options = {
    ...call.admin,
    cluster: readClusterName(invocation),
    source,
    sourcePassword: readSecret(invocation, 'source-password') ?? undefined,
    sourceToken: readSecret(invocation, 'source-token') ?? undefined,
  };
  const isVerifyOnly = invocation.has('verify') && !invocation.has('cut-over');
  return isVerifyOnly ? runVerify(call, options) : runLiveImport(call, options);
}

async function runFileImport({ admin, invocation }: Call, path: string): Promise<void> {
  const flag = ['cut-over', 'verify', 'speed'].find((name) => invocation.has(name));
  if (flag !== undefined)
    throw new CommandError('USAGE', `--${flag} needs a running source, not an RDB file`);
  const cluster = readClusterName(invocation);
  const { keys, expiredKeys } = await withStopSignals(({ signal }) =>
    importRdbFile({ ...admin, signal, cluster, path, onWarning: printWarning }),
  );
  const skipped = expiredKeys === 0 ? '' : ` (${expiredKeys} more had expired)`;
  if (invocation.has('json')) printJson({ event: 'loaded', cluster, keys, expired: expiredKeys });
  else printText(`cluster ${cluster} imported ${keys} keys${skipped}`);
}

function printWarning(message: string): void {
  process.stderr.write(`undermoon: ${message}\n`);
}

const DIFFERENCES: Record<KeyDifference['reason'], string> = {
  missing: 'is missing from the cluster',
  extra: 'exists only in the cluster',
  type: 'has a different type',
  value: 'has a different value',
  expiry: 'has a different expiry',
  function: 'is a function library that is missing or different in the cluster',
};

async function runVerify({ invocation }: Call, options: VerifyOptions): Promise<void> {
  const { cluster } = options;
  const report = await withStopSignals(({ signal }) => verifyImport({ ...options, signal }));
  const { keys, differenceCount, differences } = report;
  if (invocation.has('json')) printJson({ event: 'compared', cluster, ...report });
  else if (differenceCount === 0)
    printText(`cluster ${cluster} matches the source: compared ${keys} keys`);
  else {
    for (const { database, key, reason } of differences)
      printText(`db${database} ${JSON.stringify(key)} ${DIFFERENCES[reason]}`);
  }
  if (differenceCount === 0) return;
  const advice = invocation.has('cut-over')
    ? 'Do not switch clients. The source rejects writes until you run "CONFIG SET min-replicas-to-write 0"'
    : '--verify alone imports nothing. If clients wrote to either side, stop them and verify again';
  throw new CommandError(
    'FAILED',
    `cluster ${cluster} differs from the source in ${differenceCount} ${differenceCount === 1 ? 'key' : 'keys'}. ${advice}`,
  );
}

async function runLiveImport(call: Call, options: VerifyOptions): Promise<void> {
  const { invocation } = call;
  const cluster = readClusterName(invocation);
  const isJson = invocation.has('json');
  const cutOver = invocation.has('cut-over');
  const screen = process.stdout.isTTY && !isJson ? new LiveScreen(process.stdout) : null;
  const print = (event: Milestone, { evictedKeys, transfers }: ImportReport): void => {
    if (isJson) printJson({ event, cluster, evicted: evictedKeys, transfers });
    else {
      const deferred = transfers.reduce((sum, { deferredValues }) => sum + deferredValues, 0);
      printText(MESSAGES[event](cluster, describeEvictions(evictedKeys), deferred));
    }
  };
  const onProgress = (event: ImportEvent): void => {
    if (event.type === 'warning') printWarning(event.message);
    else if (event.type !== 'progress') print(event.type, event);
    else if (isJson) printJson({ event: 'progress', transfers: event.transfers });
    else screen?.draw(formatTable(HEAD, event.transfers.map(formatRow)).split('\n'));
  };
  const bytesPerSecond = readBytesPerSecond(invocation, 'speed');
  const report = await withStopSignals((signals) =>
    importData({ ...options, ...signals, cutOver, bytesPerSecond, onProgress }),
  );
  if (invocation.has('verify')) {
    print('verifying', report);
    await runVerify(call, options);
  }
  print(cutOver ? 'cut-over' : 'stopped', report);
}

type Milestone = 'in-sync' | 'stopping' | 'stopped' | 'verifying' | 'cut-over';

const MESSAGES: Record<
  Milestone,
  (cluster: string, evictions: string, deferred: number) => string
> = {
  'in-sync': (cluster, evictions, deferred) =>
    deferred === 0
      ? `cluster ${cluster} is in sync: every key was copied${evictions}; replicating writes from the source`
      : `cluster ${cluster} is in sync except for ${deferred} large ${deferred === 1 ? 'value' : 'values'} that can be copied only while writes pause${evictions}; replicating writes from the source`,
  stopping: () => 'waiting for the last writes; press Ctrl-C again to exit immediately',
  stopped: (cluster, evictions) =>
    `cluster ${cluster} has all writes so far${evictions}; replication stopped`,
  verifying: () =>
    'comparing both sides; do not switch clients yet. The source rejects writes until you run "CONFIG SET min-replicas-to-write 0"',
  'cut-over': (cluster, evictions) =>
    `cluster ${cluster} has all writes${evictions}. Switch your clients now. The source rejects writes until you run "CONFIG SET min-replicas-to-write 0"`,
};

function describeEvictions(count: number | null): string {
  if (count === null) return ', but did not report whether it evicted keys';
  return count > 0 ? `, but evicted ${count} keys because it ran out of memory` : '';
}

function formatRow({
  from,
  to,
  database,
  state,
  done,
  keys,
  bytes,
  lagBytes,
}: ImportProgress): string[] {
  const percent = `${Math.floor(done * 100)} %`;
  return [
    from,
    to,
    `${database}`,
    state,
    percent,
    `${keys}`,
    (bytes / 1e6).toFixed(1),
    `${lagBytes} B`,
  ];
}
