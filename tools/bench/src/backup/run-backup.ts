import { setTimeout as wait } from 'node:timers/promises';
import { queryText } from '@undermoon/e2e/query-node';
import { killAll, startIdleCluster } from '@undermoon/e2e/test-cluster';
import type { LocalCluster } from '@undermoon/local-cluster';
import { type RedisServer, startRedis } from '@undermoon/testkit';
import type { ClusterLoad, LoadStats } from '../cluster-load.ts';
import { describeMachine } from '../machine.ts';
import { peakResidentBytes, processCpuUs } from '../os-counters.ts';
import { buildApp, REPOSITORY } from '../programs.ts';
import { renderMarkdown } from '../render.ts';
import { median } from '../statistics.ts';
import { BackupCli } from './backup-cli.ts';
import {
  type DataSet,
  fill,
  listHeartbeatKeys,
  startWrites,
  VALUE_BYTES,
  WRITE_BYTES,
  writeHeartbeats,
  WRITES_PER_SECOND,
} from './backup-load.ts';

/** Options of `bench backup`. */
export interface BackupCommand {
  readonly isJson: boolean;
  readonly isBuilt: boolean;
  readonly rounds: number;
  readonly only: readonly string[];
  readonly megabytes: number;
}

const PARTS = ['archiver', 'loss', 'export'];
const APPS = ['undermoon', 'undermoon-broker', 'undermoon-coordinator', 'undermoon-proxy'];
const GOALS = { cores: 0.25, megabytes: 300, p99Ratio: 1.1, lostSeconds: 15 };
/** The default upload interval, so that each sample includes one upload. */
const SAMPLE_MS = 10_000;
const WARM_UP_MS = 3000;
/** How long before the next upload everything is killed. */
const KILL_MARGIN_MS = 300;
const LOAD_TIMEOUT_MS = 600_000;

/** One result, and the range in which it meets its goal. */
interface Figure {
  readonly name: string;
  readonly value: number;
  /** The samples that `value` is the median of. */
  readonly samples?: readonly number[];
  readonly min?: number;
  readonly max?: number;
}

interface Testbed {
  readonly cli: BackupCli;
  readonly cluster: LocalCluster;
  readonly data: DataSet;
}

/** Runs `bench backup` and returns its exit code: 1 when a goal is missed. */
export async function runBackup(command: BackupCommand): Promise<number> {
  const unknown = command.only.find((name) => !PARTS.includes(name));
  if (unknown !== undefined) throw new Error(`--only ${unknown}: expected ${PARTS.join(', ')}`);
  if (command.isBuilt) for (const name of APPS) buildApp(REPOSITORY, name);
  const figures: Figure[] = [];
  for await (const figure of measure(command)) {
    figures.push(figure);
    process.stderr.write(`${figure.name}: ${formatNumber(figure.value)}\n`);
  }
  const report = { date: new Date().toISOString(), machine: describeMachine(), figures };
  const section = {
    title: `Backup of two shards to a directory, with writes of ${WRITE_BYTES} bytes`,
    head: ['', 'result', 'samples', 'goal'],
    rows: figures.map(formatRow),
  };
  process.stdout.write(
    command.isJson ? `${JSON.stringify(report, null, 2)}\n` : renderMarkdown([section]),
  );
  return figures.every(isMet) ? 0 : 1;
}

async function* measure({ only, rounds, megabytes }: BackupCommand): AsyncGenerator<Figure> {
  const parts = only.length === 0 ? PARTS : only;
  const cli = new BackupCli();
  await using cluster = await startCluster();
  const testbed = { cli, cluster, data: await fill(cluster, megabytes * 1e6) };
  yield { name: `keys of ${VALUE_BYTES} bytes`, value: testbed.data.keyCount };
  await cluster.waitUntilHealthy();
  await cli.init(cluster);
  yield* await measureSnapshot(testbed);
  const snapshotTime = cli.getNewestTime();
  if (parts.includes('archiver')) yield* await measureArchiver(testbed, rounds);
  const killedAt = parts.includes('loss') ? await killEverything(testbed) : null;
  await cluster.stop();
  const hasLog = killedAt !== null || (parts.includes('archiver') && parts.includes('export'));
  const withLogSeconds = hasLog ? await cli.export() : null;
  if (killedAt !== null) yield await measureLoss(cli, killedAt);
  if (!parts.includes('export')) return;
  const exportSeconds = await cli.export(snapshotTime);
  yield { name: 'export without replay (s)', value: exportSeconds };
  if (withLogSeconds === null) return;
  const logMs = cli.getNewestTime().getTime() - snapshotTime.getTime();
  yield { name: 'length of the log (s)', value: logMs / 1000 };
  yield { name: 'time that its replay adds (s)', value: withLogSeconds - exportSeconds };
}

function startCluster(): Promise<LocalCluster> {
  // The backlog holds the writes of a sample without an archiver, so the next archiver needs no snapshot.
  const settings = { redis: { 'repl-backlog-size': '128mb' } };
  return startIdleCluster({ preset: 'test', spareProxies: 0, settings });
}

async function measureSnapshot({ cli, cluster }: Testbed): Promise<Figure[]> {
  const startedAt = performance.now();
  await using archiver = await cli.startArchiver(cluster);
  const value = peakResidentBytes(archiver.pid) / 1e6;
  return [
    { name: 'time until the first full index (s)', value: (performance.now() - startedAt) / 1000 },
    { name: 'archiver peak RSS during snapshots (MB)', value, max: GOALS.megabytes },
  ];
}

/** Alternates between samples without and with an archiver, under the same load. */
async function measureArchiver({ cli, cluster, data }: Testbed, rounds: number): Promise<Figure[]> {
  const pairs: { off: LoadStats; on: LoadStats; cores: number; megabytes: number }[] = [];
  const load = startWrites(data);
  try {
    await wait(WARM_UP_MS);
    while (pairs.length < rounds) {
      const off = await sample(load);
      await using archiver = await cli.startArchiver(cluster);
      await wait(WARM_UP_MS);
      const cpuUs = processCpuUs(archiver.pid);
      const on = await sample(load);
      const cores = (processCpuUs(archiver.pid) - cpuUs) / 1000 / SAMPLE_MS;
      pairs.push({ off, on, cores, megabytes: peakResidentBytes(archiver.pid) / 1e6 });
      process.stderr.write(`round ${pairs.length} of ${rounds}\n`);
    }
  } finally {
    load.stop();
  }
  const summarize = (name: string, pick: (pair: (typeof pairs)[number]) => number): Figure => {
    const samples = pairs.map(pick);
    return { name, value: median(samples), samples };
  };
  const before = summarize('client p99 without an archiver (ms)', ({ off }) => off.p99Ms);
  const after = summarize('client p99 with an archiver (ms)', ({ on }) => on.p99Ms);
  const peak = Math.max(...pairs.map(({ megabytes }) => megabytes));
  return [
    summarize('writes/s without an archiver', ({ off }) => off.rps),
    // At a lower rate, the other goals would be met too easily.
    {
      ...summarize('writes/s with an archiver', ({ on }) => on.rps),
      min: 0.97 * WRITES_PER_SECOND,
    },
    { ...summarize('archiver CPU (cores)', ({ cores }) => cores), max: GOALS.cores },
    { name: 'archiver peak RSS under load (MB)', value: peak, max: GOALS.megabytes },
    before,
    after,
    { name: 'p99 with ÷ without', value: after.value / before.value, max: GOALS.p99Ratio },
  ];
}

async function sample(load: ClusterLoad): Promise<LoadStats> {
  load.take();
  await wait(SAMPLE_MS);
  const stats = load.take();
  if (stats.errors > 0) throw new Error(`writes failed: ${stats.errorTexts.join('; ')}`);
  return stats;
}

/** Kills the cluster and the archiver under load, at the worst moment: just before an upload. Returns that time. */
async function killEverything({ cli, cluster, data }: Testbed): Promise<number> {
  const stopping = new AbortController();
  const heartbeats = writeHeartbeats(data, stopping.signal);
  const load = startWrites(data);
  try {
    await using archiver = await cli.startArchiver(cluster);
    const uploadedAt = performance.now();
    await cli.waitForUpload(archiver);
    await wait(performance.now() - uploadedAt - KILL_MARGIN_MS);
    const killedAt = Date.now();
    archiver.kill('SIGKILL');
    await killAll(cluster.processes);
    return killedAt;
  } finally {
    load.stop();
    stopping.abort();
    await heartbeats;
  }
}

/** Reads the heartbeats in the last export. */
async function measureLoss(cli: BackupCli, killedAt: number): Promise<Figure> {
  await using server = await loadExport(cli);
  const times = await Promise.all(
    listHeartbeatKeys().map((key) => queryText(server.address, 'GET', key)),
  );
  const value = (killedAt - Math.min(...times.map(Number))) / 1000;
  return { name: 'writes lost when every process is killed (s)', value, max: GOALS.lostSeconds };
}

function loadExport({ directory }: BackupCli): Promise<RedisServer> {
  return startRedis({ args: ['--dir', directory], readyTimeoutMs: LOAD_TIMEOUT_MS });
}

function isMet({ value, min = -Infinity, max = Infinity }: Figure): boolean {
  return value >= min && value <= max;
}

function formatRow(figure: Figure): string[] {
  const { name, value, samples = [], min, max } = figure;
  const limit = min ?? max;
  const goal =
    limit === undefined
      ? ''
      : `${min === undefined ? '≤' : '≥'} ${formatNumber(limit)}: ${isMet(figure) ? 'met' : 'MISSED'}`;
  return [name, formatNumber(value), samples.map(formatNumber).join(' '), goal];
}

function formatNumber(value: number): string {
  return value.toLocaleString('en', { maximumFractionDigits: value < 100 ? 2 : 0 });
}
