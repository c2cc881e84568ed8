import type {
  ClusterView,
  KeyStats,
  MigrationView,
  MonitorView,
  ShardView,
} from '@undermoon/admin';
import { formatOutage, isUnresponsive } from '@undermoon/admin/internal';
import { formatDuration } from '@undermoon/runtime';

import { formatShardTable, formatTotals, type ShardColumn } from '../output/cluster-tables.ts';
import { NO_CLUSTERS } from '../output/print.ts';
import {
  formatProblems,
  LABEL_WIDTH,
  SEVERITY_COLORS,
  type TextStyle,
} from '../output/problem-list.ts';
import { toPlainText } from '../output/print.ts';
import { formatTable, paint } from '../output/status-table.ts';
import { formatCount } from '../output/units.ts';

/** The hot keys, why they are unavailable, or `null` if they were not requested. */
export type HotKeys = KeyStats['hotKeys'] | Error | null;

/** The content of one update. */
export interface Frame {
  /** Or the address of a proxy in upstream mode. */
  readonly brokerUrl: string;
  readonly view: MonitorView;
  readonly hotKeys: HotKeys;
}

/** The style and the size of a frame. */
export interface FrameStyle extends TextStyle {
  /** `null` if the output scrolls. */
  readonly rows: number | null;
}

const COLUMNS: readonly ShardColumn[] = [
  'SHARD',
  'MASTER',
  'OPS/S',
  'ERR/S',
  'P50',
  'P99',
  'KEYS',
  'MEMORY',
  'LAG',
];
const KEY_WIDTH_MAX = 44;
/** With fewer rows for the clusters, the hot keys are left out. */
const CLUSTER_ROWS_MIN = 8;
/** A blank line, the totals and the heading of the table. */
const CLUSTER_HEAD_ROWS = 3;

/** Formats an update. If the rows are limited, it prefers problems, and shards that are degraded or busy. */
export function formatFrame({ brokerUrl, view, hotKeys }: Frame, style: FrameStyle): string[] {
  const rows = style.rows ?? Infinity;
  const time = new Date(view.time).toTimeString().slice(0, 8);
  const title = [
    `undermoon top  ${time}  ${brokerUrl}`,
    ...(view.pollIntervalMs > 1000 ? [`polls every ${formatDuration(view.pollIntervalMs)}`] : []),
    ...(style.rows === null ? [] : [paint('q to quit', 'faint', style)]),
  ];
  const head = [title.join('  '), ...formatFittingProblems(view, Math.floor(rows / 3), style)];
  if (view.clusters.length === 0) {
    // A broker that is unreachable or has lost metadata does not know whether there are clusters.
    const isKnown = view.snapshot?.differences.length === 0;
    return isKnown ? [...head, '', NO_CLUSTERS] : head;
  }
  const migrations = formatMigrations(
    view.clusters.flatMap((cluster) => cluster.migrations),
    Math.floor(rows / 6),
  );
  const keys = formatHotKeys(hotKeys, style);
  const available = rows - head.length - migrations.length;
  const shownKeys = available - keys.length < CLUSTER_ROWS_MIN ? [] : keys;
  const clusters = formatClusters(view.clusters, available - shownKeys.length, style);
  return [...head, ...clusters, ...migrations, ...shownKeys];
}

function formatFittingProblems(
  { problems }: MonitorView,
  rows: number,
  style: TextStyle,
): string[] {
  if (problems.length === 0) return [];
  const full = formatProblems(problems, style);
  if (full.length < rows) return ['', ...full];
  const brief = problems
    .slice(0, Math.max(1, rows - 2))
    .map(
      ({ severity, message }) =>
        paint(severity.padEnd(LABEL_WIDTH), SEVERITY_COLORS[severity], style) +
        toPlainText(message),
    );
  const rest = problems.length > brief.length ? `${problems.length - brief.length} more, and ` : '';
  return ['', ...brief, `${' '.repeat(LABEL_WIDTH)}"undermoon status" shows ${rest}the fixes`];
}

function formatClusters(
  clusters: readonly ClusterView[],
  rows: number,
  style: TextStyle,
): string[] {
  const formatTitle = (cluster: ClusterView): string => {
    const outage = formatOutage(cluster);
    const prefix = outage === null ? '' : `${paint(outage, 'bad', style)}; `;
    return `${paint(cluster.name, 'strong', style)}: ${prefix}${formatTotals(cluster)}`;
  };
  const shardRows = Math.floor(rows / clusters.length) - CLUSTER_HEAD_ROWS;
  if (shardRows < 2) {
    const shown = clusters.length < rows ? clusters : clusters.slice(0, Math.max(1, rows - 2));
    const rest = clusters.length - shown.length;
    const hint = rest > 0 ? [`and ${rest} more clusters; select one with --cluster`] : [];
    return ['', ...shown.map(formatTitle), ...hint];
  }
  return clusters.flatMap((cluster) => {
    const { shards } = cluster;
    const rates = formatRates(cluster).slice(0, shardRows - 2);
    const left = shardRows - rates.length;
    const shown = shards.length <= left ? shards : shards.toSorted(byUrgency).slice(0, left - 1);
    const rest = shards.length - shown.length;
    const hint = rest > 0 ? [paint(`and ${rest} more shards`, 'faint', style)] : [];
    return [
      '',
      formatTitle(cluster),
      ...formatShardTable(shown, COLUMNS, style),
      ...hint,
      ...rates,
    ];
  });
}

function formatRates({ errors, commands }: ClusterView): string[] {
  const failed = errors
    .slice(0, 3)
    .map(({ type, perSecond, sampleCommand, users: [user, other] }) => {
      const who = user === undefined ? '' : ` (${user}${other === undefined ? '' : ', ...'})`;
      const sample = sampleCommand === null ? '' : ` on ${sampleCommand.toUpperCase()}`;
      return `${type} ${formatCount(perSecond)}${sample}${who}`;
    });
  const sent = commands
    .slice(0, 5)
    .map(({ name, perSecond }) => `${name.toUpperCase()} ${formatCount(perSecond)}`);
  return [
    ...(failed.length > 0 ? [`errors/s:   ${failed.join('  ')}`] : []),
    ...(sent.length > 0 ? [`commands/s: ${sent.join('  ')}`] : []),
  ];
}

function byUrgency(a: ShardView, b: ShardView): number {
  const rank = ({ master, replicas, service }: ShardView): number => {
    if (service.failures.length > 0) return 3;
    if (isUnresponsive(master) || master.isFull || master.mode === 'waiting') return 2;
    return replicas.some((each) => isUnresponsive(each) || (each.isOutOfSync && !each.isIncoming))
      ? 1
      : 0;
  };
  return rank(b) - rank(a) || (b.traffic?.opsPerSecond ?? 0) - (a.traffic?.opsPerSecond ?? 0);
}

function formatMigrations(migrations: readonly MigrationView[], rows: number): string[] {
  if (migrations.length === 0) return [];
  const cells = migrations
    .slice(0, Math.max(1, rows))
    .map(({ from, to, slotCount, progress, secondsLeft }) => [
      from,
      to,
      `${slotCount}`,
      progress?.state ?? 'starting',
      `${Math.floor(100 * (progress?.done ?? 0))}%`,
      formatDuration(secondsLeft === null ? null : 1000 * Math.max(1, Math.ceil(secondsLeft))),
    ]);
  const head = ['MIGRATING FROM', 'TO', 'SLOTS', 'STATE', 'DONE', 'TIME LEFT'];
  const rest = migrations.length - cells.length;
  return [
    '',
    ...formatTable(head, cells, ['SLOTS', 'DONE', 'TIME LEFT']).split('\n'),
    ...(rest > 0 ? [`and ${rest} more migrations`] : []),
  ];
}

function formatHotKeys(hotKeys: HotKeys, style: TextStyle): string[] {
  if (hotKeys instanceof Error) {
    return ['', paint(`hot keys are unavailable: ${hotKeys.message}`, 'faint', style)];
  }
  if (hotKeys === null || hotKeys.length === 0) return [];
  const cells = hotKeys.map(({ key, database, readsPerSecond, writesPerSecond, master }) => [
    `"${key.slice(0, KEY_WIDTH_MAX)}"${key.length > KEY_WIDTH_MAX ? '...' : ''}${database === 0 ? '' : ` (db ${database})`}`,
    formatCount(readsPerSecond),
    formatCount(writesPerSecond),
    master ?? '-',
  ]);
  const head = ['HOT KEY', 'READS/S', 'WRITES/S', 'MASTER'];
  return ['', ...formatTable(head, cells, ['READS/S', 'WRITES/S']).split('\n')];
}
