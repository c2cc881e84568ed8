import { styleText } from 'node:util';

import type { NodeStatus, ProxyHealth, ProxyStatus, Snapshot } from '@undermoon/admin';
import {
  formatFullSync,
  formatSlotsWithMigrations,
  getProxyHealth,
  isUnresponsive,
  isUnused,
} from '@undermoon/admin/internal';
import Table from 'cli-table3';

import { toPlainText } from './print.ts';

/** Table rendering options. */
export interface TableStyle {
  readonly hasColor: boolean;
}

/** One line of a cell. A string is always shown as plain text, so a color needs `paintCell`. */
export type CellLine = string | { readonly text: string; readonly color: keyof typeof COLORS };

/** A cell of a table: one line, or several. */
export type Cell = CellLine | CellLine[];

const COLORS = {
  good: 'green',
  bad: 'red',
  caution: 'yellow',
  faint: 'dim',
  strong: 'bold',
} as const;

/** Formats the roles and health of the proxies, with one row per Redis server. */
export function formatStatusTable(
  { proxies }: Pick<Snapshot, 'proxies'>,
  style: TableStyle,
): string {
  // Omit the column if no proxy has a replica address.
  const hasReplicas = proxies.some(({ replicaAddress }) => replicaAddress !== null);
  const heads = ['PROXY', ...(hasReplicas ? ['REPLICAS AT'] : []), 'CLUSTER', 'EPOCH', 'HEALTH'];
  const rows = proxies.flatMap((proxy) => formatProxyRows(proxy, hasReplicas, style));
  return formatTable([...heads, 'REDIS', 'SHARD', 'ROLE', 'SLOTS'], rows);
}

/** Formats a borderless table. The columns named in `numeric` are aligned to the right. */
export function formatTable(
  head: readonly string[],
  rows: readonly (readonly Cell[])[],
  numeric: readonly string[] = [],
): string {
  const table = new Table({
    head: [...head],
    colAligns: head.map((name) => (numeric.includes(name) ? 'right' : 'left')),
    style: { head: [], border: [], compact: true, 'padding-left': 0, 'padding-right': 2 },
    chars: NO_LINES,
  });
  for (const row of rows) table.push(row.map(formatCell));
  return table
    .toString()
    .split('\n')
    .map((line) => line.trimEnd())
    .join('\n');
}

function formatCell(cell: Cell): string {
  if (Array.isArray(cell)) return cell.map(formatCell).join('\n');
  if (typeof cell === 'string') return toPlainText(cell);
  return paint(toPlainText(cell.text), cell.color, { hasColor: true });
}

const NO_LINES = {
  top: '',
  'top-mid': '',
  'top-left': '',
  'top-right': '',
  bottom: '',
  'bottom-mid': '',
  'bottom-left': '',
  'bottom-right': '',
  left: '',
  'left-mid': '',
  mid: '',
  'mid-mid': '',
  right: '',
  'right-mid': '',
  middle: '',
} as const;

/** Formats the CLUSTER column of a proxy. */
export function formatOwner({
  cluster,
  assignedTo,
  isFailed,
}: {
  cluster: string | null;
  assignedTo?: string | undefined;
  isFailed: boolean;
}): string {
  if (assignedTo !== undefined) return `(spare of ${assignedTo})`;
  return cluster ?? (isFailed ? '-' : '(spare)');
}

function formatProxyRows(proxy: ProxyStatus, hasReplicas: boolean, style: TableStyle): Cell[][] {
  const head = [
    proxy.address,
    ...(hasReplicas ? [proxy.replicaAddress ?? '-'] : []),
    formatOwner(proxy),
    proxy.epoch === null ? '-' : String(proxy.epoch),
    paintHealth(getProxyHealth(proxy), style),
  ];
  return proxy.nodes.map((node, index) => [
    ...(index === 0 ? head : head.map(() => '')),
    node.address,
    ...formatNodeCells(proxy, node, style),
  ]);
}

function formatNodeCells(proxy: ProxyStatus, node: NodeStatus, style: TableStyle): Cell[] {
  if (proxy.cluster === null) {
    return ['', proxy.isFailed ? '' : paintCell('free', 'faint', style), ''];
  }
  const role = isUnresponsive(node)
    ? paintCell(node.condition ?? 'unreachable', 'bad', style)
    : isUnused(node)
      ? paintCell('free', 'faint', style)
      : node.role + (node.fullSync ? ` (${formatFullSync(node.fullSync)})` : '');
  return [String(node.shard ?? ''), role, formatSlotsWithMigrations(node.slots, node.migrations)];
}

/** Colors the health of a proxy. */
export function paintHealth(health: ProxyHealth, style: TableStyle): CellLine {
  return paintCell(health, health === 'ok' || health === 'drained' ? 'good' : 'bad', style);
}

/** Colors a line of a cell if the style allows it. */
export function paintCell(text: string, color: keyof typeof COLORS, style: TableStyle): CellLine {
  return style.hasColor ? { text, color } : text;
}

/** Colors text outside a table if the style allows it. */
export function paint(text: string, color: keyof typeof COLORS, { hasColor }: TableStyle): string {
  return hasColor ? styleText(COLORS[color], text, { validateStream: false }) : text;
}
