// The names arrive as printable ASCII, so they are only quoted here.
import type { KeyStats, SlowLogEntry } from '@undermoon/admin';
import type { AccessRates, KeyMemory, KeyUsage } from '@undermoon/cluster-meta';
import { formatBytes, formatDuration, formatTime } from '@undermoon/runtime';

import { formatTable } from './status-table.ts';
import { formatCount } from './units.ts';

const RATE_HEADS = ['READS/S', 'WRITES/S', 'SHARE'];
const USAGE_HEADS = ['KEYS', 'MEMORY', 'SHARE'];
const NUMERIC_HEADS = [...RATE_HEADS, ...USAGE_HEADS, 'DB', 'SLOT'];
/** The table shows this much of a command. The JSON output has all of it. */
const COMMAND_LENGTH_MAX = 100;

/** Formats the output of `undermoon hotkeys`. */
export function formatHotKeys(stats: Omit<KeyStats, 'memory'>): string {
  const total = stats.readsPerSecond + stats.writesPerSecond;
  const formatRates = ({ readsPerSecond, writesPerSecond }: AccessRates): string[] => [
    formatCount(readsPerSecond),
    formatCount(writesPerSecond),
    formatShare(readsPerSecond + writesPerSecond, total),
  ];
  const summary =
    total === 0
      ? 'no key accesses in the last 10 seconds'
      : `${formatCount(stats.readsPerSecond)} reads/s and ${formatCount(stats.writesPerSecond)} writes/s in the last 10 seconds (estimated from samples)`;
  const warning = 'warning  the traffic of proxies with key_samples_per_second = 0 is missing';
  return joinSections(stats.isSampling ? summary : `${summary}\n${warning}`, [
    [
      ['KEY', 'DB', ...RATE_HEADS, 'SLOT', 'MASTER'],
      stats.hotKeys.map((key) => [
        `"${key.key}"`,
        `${key.database}`,
        ...formatRates(key),
        `${key.slot}`,
        key.master ?? '-',
      ]),
    ],
    [
      ['PREFIX', 'DB', ...RATE_HEADS],
      stats.prefixes.map((row) => [
        formatPrefix(row.prefix),
        `${row.database}`,
        ...formatRates(row),
      ]),
    ],
    [['USER', ...RATE_HEADS], stats.users.map((row) => [row.user, ...formatRates(row)])],
  ]);
}

/** Formats the output of `undermoon bigkeys`. */
export function formatBigKeys(memory: KeyMemory): string {
  const { keyCount, scannedKeys, bytes: total } = memory;
  const formatUsage = (usage: KeyUsage): string[] => [
    formatCount(usage.keyCount),
    formatBytes(usage.bytes),
    formatShare(usage.bytes, total),
  ];
  const summary = `${formatCount(keyCount)} keys use about ${formatBytes(total)}`;
  const caveat =
    `scanned ${formatShare(scannedKeys, keyCount)} of them, so sizes are extrapolated and big keys may be missing. ` +
    'Run the command again to continue, or increase --sample';
  return joinSections(scannedKeys < keyCount ? `${summary}\n${caveat}` : summary, [
    [
      ['KEY', 'DB', 'TYPE', 'MEMORY', 'SLOT'],
      memory.bigKeys.map(({ key, database, type, bytes, slot }) => [
        `"${key}"`,
        `${database}`,
        type,
        formatBytes(bytes),
        `${slot}`,
      ]),
    ],
    [
      ['PREFIX', 'DB', ...USAGE_HEADS],
      memory.prefixes.map((row) => [
        formatPrefix(row.prefix),
        `${row.database}`,
        ...formatUsage(row),
      ]),
    ],
    [
      ['KEY PATTERNS OF USER', ...USAGE_HEADS],
      memory.users.map((row) => [row.user, ...formatUsage(row)]),
    ],
  ]);
}

/** Formats the output of `undermoon slowlog`. */
export function formatSlowLog(entries: readonly SlowLogEntry[]): string {
  if (entries.length === 0) return 'the slow log is empty';
  const rows = entries.map(({ atMs, durationUs, proxy, client, clientName, user, args }) => {
    const command = args.map((arg) => (/^[^ \\']+$/.test(arg) ? arg : `"${arg}"`)).join(' ');
    return [
      formatTime(atMs, 'seconds'),
      formatDuration(durationUs / 1000),
      proxy,
      clientName === '' ? client : `${client} (${clientName})`,
      user || '-',
      command.length > COMMAND_LENGTH_MAX ? `${command.slice(0, COMMAND_LENGTH_MAX)}...` : command,
    ];
  });
  return formatTable(['TIME', 'DURATION', 'PROXY', 'CLIENT', 'USER', 'COMMAND'], rows, [
    'DURATION',
  ]);
}

type Table = readonly [head: readonly string[], rows: readonly (readonly string[])[]];

function joinSections(summary: string, tables: readonly Table[]): string {
  const filled = tables.filter(([, rows]) => rows.length > 0);
  return [summary, ...filled.map(([head, rows]) => formatTable(head, rows, NUMERIC_HEADS))].join(
    '\n\n',
  );
}

function formatPrefix(prefix: string): string {
  return prefix === '' ? '(none)' : `"${prefix}"`;
}

function formatShare(part: number, total: number): string {
  // Parts and totals are estimated separately.
  return total === 0 ? '-' : `${Math.min(100, (100 * part) / total).toFixed(1)}%`;
}
