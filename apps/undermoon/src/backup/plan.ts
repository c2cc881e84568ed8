// The text of the plan that precedes a restore or an export.
import type { DatabasePlan, ExportPlan, RestorePlan, UserChange } from '@undermoon/backup';
import { formatBytes, formatDuration, formatTime, nameSome } from '@undermoon/runtime';

import { formatTable } from '../output/status-table.ts';
import { formatAmount } from '../output/units.ts';
import { nameFlags } from './output.ts';

const COUNT_COLUMNS = [
  ['EXPIRED', 'expiredKeys'],
  ['SKIPPED', 'skippedKeys'],
  ['OVERWRITTEN', 'overwrittenKeys'],
] as const;

/** Formats a count with thousands separators. Unlike `formatCount`, it never rounds. */
const formatExactly = (count: number): string => count.toLocaleString('en-US');

/** Formats a plan, without its blockers and the names of what it leaves out. */
export function formatPlan(title: string, plan: ExportPlan | RestorePlan): string {
  const { time, before, ageMs, warnings, databases, libraries, leftOut } = plan;
  const sections = [
    [
      `Plan: ${title}`,
      `Point: ${before === null ? '' : `just before the write ${before}, which ran after `}${formatTime(time)}, ${formatDuration(ageMs)} old`,
      ...warnings.map((warning) => `Warning: ${nameFlags(warning)}`),
    ],
    formatKeyCounts(plan),
    [databases.length === 0 ? 'No keys are selected.' : formatDatabases(databases)],
    [
      ...(libraries > 0 ? [`Function libraries: ${libraries}`] : []),
      ...(leftOut.length > 0 ? [`Writes or values that are left out: ${leftOut.length}`] : []),
    ],
    ...('masters' in plan ? [[formatMemory(plan)], formatChanges(plan)] : []),
  ];
  return sections.flatMap((lines) => (lines.length > 0 ? lines.join('\n') : [])).join('\n\n');
}

function formatKeyCounts({ keyCounts, time }: ExportPlan): string[] {
  if (keyCounts.length < 2) return [];
  const rows = keyCounts.map((one) => [
    formatTime(one.time),
    formatExactly(one.keys),
    one.time > time ? 'after this point' : '',
  ]);
  const table = formatTable(['TIME', 'KEYS', ''], rows, ['KEYS']);
  return ['Keys in the selected databases over time. For another point, pass --at:', table];
}

function formatDatabases(databases: readonly DatabasePlan[]): string {
  const columns = COUNT_COLUMNS.filter(([, name]) => databases.some((one) => one[name] > 0));
  const head = ['DATABASE', 'KEYS TO WRITE', 'SIZE', ...columns.map(([title]) => title)];
  const rows = databases.map((one) => [
    `${one.database}`,
    formatExactly(one.keys),
    formatBytes(one.bytes),
    ...columns.map(([, name]) => formatExactly(one[name])),
  ]);
  return formatTable(head, rows, head.slice(1));
}

function formatMemory({ masters }: RestorePlan): string {
  const sizes = ['MEMORY NOW', 'ESTIMATE AFTER', 'MAXMEMORY'];
  const rows = masters.map(({ address, usedBytes, addedBytes, maxBytes, evictionPolicy }) => [
    address,
    formatBytes(usedBytes),
    formatBytes(usedBytes + addedBytes),
    maxBytes === 0 ? 'none' : formatBytes(maxBytes),
    evictionPolicy,
  ]);
  return formatTable(['MASTER', ...sizes, 'POLICY'], rows, sizes);
}

function formatChanges({ settings, risks, users }: RestorePlan): string[] {
  const list = (title: string, lines: readonly string[]): string[] =>
    lines.length === 0
      ? [`${title}: unchanged`]
      : [`${title}:`, ...lines.map((line) => `  ${line}`)];
  const changes = settings.map(
    ({ name, from, to }) => `${name}: ${from ?? '(not set)'} -> ${to ?? '(not set)'}`,
  );
  return [...list('Settings', [...changes, ...risks]), ...list('Logins', users.map(formatUser))];
}

function formatUser({ name, isNew, replaced, endsLogins }: UserChange): string {
  if (isNew) return `${name}: created`;
  const clients = name === 'default' ? 'Clients that give no user name' : 'Its clients';
  const warning = endsLogins ? `. ${clients} may no longer be able to log in as they do now` : '';
  return `${name}: gets the backup's ${replaced.join(', ')}${warning}`;
}

/** Says why a plan needs confirmation, or returns `null` if it only adds to the cluster. */
export function describeDanger(
  { databases, users, risks }: RestorePlan,
  isReplacing: boolean,
): string | null {
  const keys = databases.reduce((sum, { overwrittenKeys }) => sum + overwrittenKeys, 0);
  const names = users.filter(({ isNew }) => !isNew).map(({ name }) => name);
  const dangers = [
    ...(isReplacing
      ? [`This overwrites ${formatAmount(keys, 'key')}; later writes to them are lost.`]
      : []),
    ...(names.length > 0 ? [`This changes the logins of ${nameSome(names, 10)}.`] : []),
    ...(risks.length > 0 ? ['The new settings have risks.'] : []),
  ];
  return dangers.length === 0 ? null : dangers.join(' ');
}
