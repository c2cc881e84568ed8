import { existsSync } from 'node:fs';

import type {
  CommonImportOptions,
  ExtraPolicy,
  ImportEvent,
  ImportProgress,
  ImportReport,
  KeyDifference,
  LeftOut,
  VerifyImportOptions,
} from '@undermoon/backup';
import { parsePrefixes } from '@undermoon/cluster-meta';

import { usage, type Command, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { LiveScreen } from '../output/live-screen.ts';
import { printJson, printText, toPrintable } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { formatAmount } from '../output/units.ts';
import { withStopSignals } from '../stop-signals.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { startsWithLocation } from './only-cluster.ts';
import { readBytesPerSecond } from './scale.ts';
import { formatUndo, readSourceLogins, runUndoCutOver } from './undo-cut-over.ts';

/** The command did all that it could, but the result lacks data. */
export const INCOMPLETE_EXIT_CODE = 3;

const HEAD = ['FROM', 'TO', 'DB', 'STATE', 'DONE', 'KEYS', 'MB', 'LAG'] as const;

/** `undermoon import`. */
export const IMPORT_COMMAND: Command = {
  name: 'import',
  args: ['[cluster]', 'source'],
  omitsCluster: startsWithLocation,
  rest: 'source',
  summary: 'Import data from Redis or Valkey servers, clusters or RDB files.',
  details:
    'A source is a server or any node of a Redis Cluster (redis[s]://host:port), a master behind Sentinel ' +
    '(redis+sentinel://host:port/name), an undermoon cluster (http[s]://broker:port/name), an RDB file or a backup directory.\n' +
    'Several sources are merged; keys that two of them have are named before anything is written. ' +
    'ACL users and cached Lua scripts are not imported. Do not scale either side during the import.\n' +
    'Data that is left out, such as keys named undermoon:*, is named and the exit code is 3.\n' +
    'For logins, set UNDERMOON_SOURCE_PASSWORD, UNDERMOON_SENTINEL_PASSWORD or UNDERMOON_SOURCE_TOKEN (broker). ' +
    'With rediss:// and a private CA, set NODE_EXTRA_CA_CERTS.\n' +
    'Writes are replicated until you press Ctrl-C. With --cut-over, the command exits once the cluster has all data. ' +
    'The source then rejects writes, and you can switch clients to the cluster.',
  flags: [
    {
      name: 'cut-over',
      doc: "Once in sync, block the source's writes, copy the last ones, and exit",
    },
    {
      name: 'undo-cut-over',
      doc: 'Make the source and its replicas accept writes again, and import nothing',
    },
    {
      name: 'verify',
      doc: 'Compare every key on both sides instead of importing; with --cut-over, after the import',
    },
    {
      name: 'db',
      value: 'list',
      doc: 'Databases to import, each as N or FROM:TO, such as 0,3:1 (default: all, with the same numbers)',
    },
    {
      name: 'on-conflict',
      value: 'policy',
      doc: 'For keys that the cluster has: "skip", "replace", or "fail" (default)',
    },
    {
      name: 'on-duplicate',
      value: 'policy',
      doc: 'For keys of several sources: take the "first", or "fail" (default)',
    },
    {
      name: 'on-extra',
      value: 'policy',
      doc: 'For keys that an earlier import may have copied and the source lacks: "delete" or "keep" them',
      isAdvanced: true,
    },
    {
      name: 'source-prefixes',
      value: 'list',
      doc: 'For RDB files saved during a slot migration: the key prefixes of their cluster, such as "bull:* rq:*"',
      isAdvanced: true,
    },
    {
      name: 'speed',
      value: 'MB/s',
      doc: 'Fixed transfer rate, even if it slows the source (default: adaptive)',
    },
    { name: 'force', doc: 'Import even if the cluster may run out of memory or evict keys' },
    {
      name: 'allow-clock-skew',
      doc: 'Import keys that expire even if the clocks of both sides differ',
      isAdvanced: true,
    },
    {
      name: 'allow-writable-replicas',
      doc: 'Cut over even if a replica of the source cannot be made to reject writes',
      isAdvanced: true,
    },
    ...BROKER_FLAGS,
  ],
  examples: [
    'undermoon import demo redis://10.0.0.9:6379',
    'undermoon import demo http://10.0.0.8:7799/old --cut-over',
    'undermoon import demo redis://10.0.0.9:6379 --verify',
    'undermoon import demo redis://10.0.0.9:6379 redis://10.0.0.10:6379 --cut-over',
    'undermoon import demo dump.rdb --db 3:0 --on-conflict skip',
  ],
  run: (invocation) => {
    if (invocation.has('undo-cut-over')) return runUndoCutOver(invocation);
    if (invocation.text('on-extra') === 'delete' && startsWithLocation(invocation.args))
      throw usage('--on-extra delete deletes keys, so name the cluster before the source');
    if (invocation.text('on-conflict') === 'replace' && startsWithLocation(invocation.args))
      throw usage('--on-conflict replace overwrites keys, so name the cluster before the source');
    return runWithBroker(invocation, runImport);
  },
};

async function runImport(call: Call): Promise<number | void> {
  const { invocation } = call;
  const source = invocation.args.slice(1);
  const common = {
    ...call.admin,
    cluster: readClusterName(invocation),
    databases: readDatabases(invocation),
    onConflict: readConflictPolicy(invocation),
    onDuplicate: readDuplicatePolicy(invocation),
    force: invocation.has('force'),
  };
  if (source.every(isPath)) return runFileImport(call, common, source);
  if (source.some(isPath))
    throw usage(
      'cannot import files and running servers together. Import the files first, then the servers with --on-conflict replace, or with --on-conflict skip to keep the values of the files',
    );
  if (invocation.has('source-prefixes')) throw usage('--source-prefixes needs RDB files');
  const options = { ...common, source, ...readSourceLogins(invocation) };
  const isVerifyOnly = invocation.has('verify') && !invocation.has('cut-over');
  return isVerifyOnly ? runVerify(call, options) : runLiveImport(call, options);
}

/** An address without a scheme, such as `host:6379`, is not taken for a missing file. */
function isPath(source: string): boolean {
  return (
    !source.includes('://') && (!/:\d+(?:,|$)|,\s*password\s*=/i.test(source) || existsSync(source))
  );
}

function readDatabases(invocation: Invocation): CommonImportOptions['databases'] {
  const text = invocation.text('db');
  if (text === null) return undefined;
  const databases: Record<number, number> = {};
  for (const item of text.split(',')) {
    const [, from, to = from] = /^(\d{1,9})(?::(\d{1,9}))?$/.exec(item) ?? [];
    if (from === undefined || Number(from) in databases)
      throw usage(`--db: expected different databases such as 0,3:1, got ${JSON.stringify(text)}`);
    databases[Number(from)] = Number(to);
  }
  return databases;
}

/** Reads `--on-conflict`, which defaults to `fail`. */
export function readConflictPolicy(invocation: Invocation): CommonImportOptions['onConflict'] {
  const text = invocation.text('on-conflict') ?? 'fail';
  if (text === 'fail' || text === 'skip' || text === 'replace') return text;
  throw usage(`--on-conflict: expected fail, skip or replace, got ${JSON.stringify(text)}`);
}

function readDuplicatePolicy(invocation: Invocation): CommonImportOptions['onDuplicate'] {
  const text = invocation.text('on-duplicate') ?? 'fail';
  if (text === 'fail' || text === 'first') return text;
  throw usage(`--on-duplicate: expected fail or first, got ${JSON.stringify(text)}`);
}

function readExtraPolicy(invocation: Invocation): ExtraPolicy | undefined {
  const text = invocation.text('on-extra') ?? undefined;
  if (text === undefined || text === 'delete' || text === 'keep') return text;
  throw usage(`--on-extra: expected delete or keep, got ${JSON.stringify(text)}`);
}

function readSourcePrefixes(invocation: Invocation): readonly string[] | undefined {
  const text = invocation.text('source-prefixes');
  if (text === null) return undefined;
  const prefixes = parsePrefixes(text);
  if (prefixes !== null) return prefixes;
  throw usage(
    `--source-prefixes: expected a list such as "bull:* rq:*", got ${JSON.stringify(text)}`,
  );
}

async function runFileImport(
  { invocation }: Call,
  options: CommonImportOptions,
  path: readonly string[],
): Promise<number> {
  const flag = ['cut-over', 'verify', 'speed', 'on-extra', 'allow-clock-skew'].find((name) =>
    invocation.has(name),
  );
  if (flag !== undefined)
    throw new CommandError('USAGE', `--${flag} needs a running source, not an RDB file`);
  const { cluster } = options;
  const sourcePrefixes = readSourcePrefixes(invocation);
  const { importRdbFile } = await import('@undermoon/backup');
  const { keys, expiredKeys, skippedKeys, leftOut } = await withStopSignals(({ signal }) =>
    importRdbFile({ ...options, signal, path, sourcePrefixes, onWarning: printWarning }),
  );
  const expired = expiredKeys === 0 ? '' : ` (${expiredKeys} more had expired)`;
  const exceptions = expired + describeSkipped(skippedKeys) + describeLeftOut(leftOut);
  if (invocation.has('json')) {
    const counts = { keys, expired: expiredKeys, skipped: skippedKeys };
    printJson({ event: 'loaded', cluster, ...counts, leftOut });
  } else printText(`cluster ${cluster} imported ${keys} keys${exceptions}`);
  return reportLeftOut(leftOut);
}

/** Names what an import or a restore has left out, and returns the exit code. */
export function reportLeftOut(leftOut: readonly LeftOut[]): number {
  for (const { message } of leftOut) printWarning(toPrintable(message));
  return leftOut.length === 0 ? 0 : INCOMPLETE_EXIT_CODE;
}

/** Returns the end of a sentence about a result, or nothing if it is complete. */
export function describeLeftOut({ length }: readonly LeftOut[]): string {
  return length === 0 ? '' : ', but some data was left out';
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

/** @param undo After a cut-over, the sentence that says how to undo it. */
async function runVerify(
  { invocation }: Call,
  options: VerifyImportOptions,
  undo?: string,
): Promise<void> {
  const { cluster } = options;
  const { verifyImport } = await import('@undermoon/backup');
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
  const advice =
    undo !== undefined
      ? `Do not switch clients. ${undo}`
      : '--verify alone imports nothing. If clients wrote to either side, stop them and verify again';
  throw new CommandError(
    'FAILED',
    `cluster ${cluster} differs from the source in ${differenceCount} ${differenceCount === 1 ? 'key' : 'keys'}. ${advice}`,
  );
}

async function runLiveImport(call: Call, options: VerifyImportOptions): Promise<number> {
  const { invocation } = call;
  const cluster = readClusterName(invocation);
  const isJson = invocation.has('json');
  const cutOver = invocation.has('cut-over');
  const screen = process.stdout.isTTY && !isJson ? new LiveScreen(process.stdout) : null;
  const print = (event: Milestone, report: ImportReport): void => {
    const { evictedKeys, skippedKeys, transfers, leftOut, fenced } = report;
    if (isJson)
      printJson({
        event,
        cluster,
        evicted: evictedKeys,
        skipped: skippedKeys,
        leftOut,
        fenced,
        transfers,
      });
    else {
      const deferred = transfers.reduce((sum, { deferredValues }) => sum + deferredValues, 0);
      printText(
        MESSAGES[event](
          cluster,
          describeEvictions(evictedKeys) + describeSkipped(skippedKeys) + describeLeftOut(leftOut),
          { deferred, undo: formatUndo(invocation, fenced) },
        ),
      );
    }
  };
  const onProgress = (event: ImportEvent): void => {
    if (event.type !== 'warning') invocation.onChange?.();
    if (event.type === 'warning') printWarning(event.message);
    else if (event.type !== 'progress') print(event.type, event);
    else if (isJson) printJson({ event: 'progress', transfers: event.transfers });
    else screen?.draw(formatTable(HEAD, event.transfers.map(formatRow)).split('\n'));
  };
  const live = {
    cutOver,
    bytesPerSecond: readBytesPerSecond(invocation, 'speed'),
    onExtra: readExtraPolicy(invocation),
    allowClockSkew: invocation.has('allow-clock-skew'),
    allowWritableReplicas: invocation.has('allow-writable-replicas'),
  };
  const { importData } = await import('@undermoon/backup');
  const report = await withStopSignals((signals) =>
    importData({ ...options, ...signals, ...live, onProgress }),
  );
  const exitCode = reportLeftOut(report.leftOut);
  if (invocation.has('verify')) {
    print('verifying', report);
    await runVerify(call, options, formatUndo(invocation, report.fenced));
  }
  print(cutOver ? 'cut-over' : 'stopped', report);
  return (report.evictedKeys ?? 0) > 0 ? INCOMPLETE_EXIT_CODE : exitCode;
}

type Milestone = 'in-sync' | 'stopping' | 'stopped' | 'verifying' | 'cut-over';

const MESSAGES: Record<
  Milestone,
  (cluster: string, exceptions: string, details: { deferred: number; undo: string }) => string
> = {
  'in-sync': (cluster, exceptions, { deferred }) =>
    deferred === 0
      ? `cluster ${cluster} is in sync: every key was copied${exceptions}; replicating writes from the source`
      : `cluster ${cluster} is in sync except for ${deferred} large ${deferred === 1 ? 'value' : 'values'} that can be copied only while writes pause${exceptions}; replicating writes from the source`,
  stopping: () => 'waiting for the last writes; press Ctrl-C again to exit immediately',
  stopped: (cluster, exceptions) =>
    `cluster ${cluster} has all writes so far${exceptions}; replication stopped`,
  verifying: (_cluster, _exceptions, { undo }) =>
    `comparing both sides; do not switch clients yet. ${undo}`,
  'cut-over': (cluster, exceptions, { undo }) =>
    `cluster ${cluster} has all writes${exceptions}. Switch your clients now. ${undo}`,
};

function describeEvictions(count: number | null): string {
  if (count === null) return ', but did not report whether it evicted keys';
  return count > 0 ? `, but evicted ${count} keys because it ran out of memory` : '';
}

/** Returns the end of a sentence about a cluster, or nothing if it skipped no keys. */
export function describeSkipped(count: number): string {
  return count > 0 ? `, and skipped ${formatAmount(count, 'key')} that it already had` : '';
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
