import type { ClusterSummary, ProxyStatus, ShardMember, ShardView } from '@undermoon/admin';
import {
  formatFullSync,
  getProxyHealth,
  isUnresponsive,
  isUnused,
} from '@undermoon/admin/internal';
import { formatShape } from '@undermoon/broker-api/internal';
import { getAddressHost, getAddressPort } from '@undermoon/cluster-meta';
import { formatBytes, formatDuration } from '@undermoon/runtime';

import {
  type Cell,
  type CellLine,
  formatOwner,
  formatTable,
  paintCell,
  paintHealth,
  type TableStyle,
} from './status-table.ts';
import { formatAmount, formatCount } from './units.ts';

interface Column<Row> {
  readonly isNumeric?: boolean;
  readonly format: (row: Row, style: TableStyle) => Cell;
}

/** More servers than this are counted instead of listed. */
const SERVERS_LISTED_MAX = 4;
/** Longer lists of slot ranges are summarized. */
const SLOTS_WIDTH_MAX = 13;

const SHARD_COLUMNS = {
  SHARD: { format: ({ id }) => `${id}` },
  FAILING: { format: formatFailing },
  SLOTS: { format: ({ master }) => formatSlotRanges(master) },
  MASTER: { format: ({ master }, style) => formatServer(master, style) },
  REPLICAS: {
    format: ({ replicas }, style) =>
      replicas.length === 0 ? '-' : replicas.map((each) => formatServer(each, style)),
  },
  LAG: { isNumeric: true, format: formatLag },
  KEYS: { isNumeric: true, format: ({ master }) => formatCount(master.keyCount) },
  MEMORY: { isNumeric: true, format: ({ master }, style) => formatMemory(master, style) },
  'OPS/S': { isNumeric: true, format: ({ traffic }) => formatCount(traffic?.opsPerSecond) },
  'ERR/S': { isNumeric: true, format: ({ traffic }) => formatCount(traffic?.errorsPerSecond) },
  P50: { isNumeric: true, format: ({ traffic }) => formatDuration(traffic?.p50Ms) },
  P99: { isNumeric: true, format: ({ traffic }) => formatDuration(traffic?.p99Ms) },
} satisfies Record<string, Column<ShardView>>;

const PROXY_COLUMNS = {
  PROXY: { format: ({ address }) => address },
  REDIS: { format: formatServers },
  HOST: { format: ({ host }) => host },
  ZONE: { format: ({ zone }) => zone ?? '-' },
  CLUSTER: { format: formatOwner },
  CONNS: { isNumeric: true, format: ({ clientCount }) => formatCount(clientCount) },
  HEALTH: { format: (proxy, style) => paintHealth(getProxyHealth(proxy), style) },
} satisfies Record<string, Column<ProxyStatus>>;

/** The heading of a column of `formatShardTable`. */
export type ShardColumn = keyof typeof SHARD_COLUMNS;

/** Formats the totals of a cluster in one line. */
export function formatTotals(cluster: ClusterSummary): string {
  const { shape, shards, keyCount, memoryBytes, clientCount, traffic } = cluster;
  return [
    shape?.plannedShardCount === null
      ? formatShape({ shards: shards.length, replicas: shape.replicas })
      : formatAmount(shards.length, 'shard'),
    memoryBytes !== null &&
      (keyCount === null ? '' : `${formatAmount(keyCount, 'key')}, `) + formatBytes(memoryBytes),
    clientCount > 0 && formatAmount(clientCount, 'connection'),
    traffic !== null && `${formatCount(traffic.opsPerSecond)} ops/s`,
    (traffic?.errorsPerSecond ?? 0) > 0 && `${formatCount(traffic?.errorsPerSecond)} errors/s`,
    (traffic?.p99Ms ?? null) !== null && `p99 ${formatDuration(traffic?.p99Ms)}`,
  ]
    .filter((part) => part !== false)
    .join(', ');
}

/** Formats one line per shard, below a heading. With the column `REPLICAS`, each further replica adds a line. `FAILING` is added when needed. */
export function formatShardTable(
  shards: readonly ShardView[],
  head: readonly ShardColumn[],
  style: TableStyle,
): string[] {
  const hasReplicas = shards.some(({ replicas }) => replicas.length > 0);
  const columns = head.filter((name) => hasReplicas || (name !== 'REPLICAS' && name !== 'LAG'));
  if (shards.some(({ service }) => service.failures.length > 0)) columns.splice(1, 0, 'FAILING');
  const LAG = head.includes('REPLICAS')
    ? { isNumeric: true, format: formatLags }
    : SHARD_COLUMNS.LAG;
  return formatColumns({ ...SHARD_COLUMNS, LAG }, columns, shards, style);
}

/** Formats one line per proxy, below a heading. */
export function formatProxyTable(proxies: readonly ProxyStatus[], style: TableStyle): string[] {
  const zone = proxies.some((proxy) => proxy.zone !== null) ? (['ZONE'] as const) : [];
  const head = ['PROXY', 'REDIS', 'HOST', ...zone, 'CLUSTER', 'CONNS', 'HEALTH'] as const;
  return formatColumns(PROXY_COLUMNS, head, proxies, style);
}

function formatColumns<Name extends string, Row>(
  columns: Readonly<Record<Name, Column<Row>>>,
  head: readonly Name[],
  rows: readonly Row[],
  style: TableStyle,
): string[] {
  const cells = rows.map((row) => head.map((name) => columns[name].format(row, style)));
  const numeric = head.filter((name) => columns[name].isNumeric === true);
  return formatTable(head, cells, numeric).split('\n');
}

function formatFailing({ service }: ShardView, style: TableStyle): CellLine {
  const failing = (['reads', 'writes'] as const).filter((access) => service[access] === 'failing');
  return failing.length === 0 ? '-' : paintCell(failing.join('+'), 'bad', style);
}

function formatSlotRanges({ slots, slotCount }: ShardMember): string {
  if (slotCount === 0) return 'none';
  return slots.length <= SLOTS_WIDTH_MAX ? slots : `${slotCount} slots`;
}

function formatServer(server: ShardMember, style: TableStyle): CellLine {
  return isUnresponsive(server) ? paintCell(server.address, 'bad', style) : server.address;
}

/** Shows the replica that is worst off. */
function formatLag({ master, replicas }: ShardView, style: TableStyle): CellLine {
  const worst =
    replicas.find(isUnresponsive) ??
    replicas.find((each) => !each.isInSync && !each.isIncoming) ??
    replicas[0];
  return worst === undefined ? '-' : formatReplicaLag(master, worst, style);
}

function formatLags({ master, replicas }: ShardView, style: TableStyle): Cell {
  return replicas.length === 0
    ? '-'
    : replicas.map((each) => formatReplicaLag(master, each, style));
}

function formatReplicaLag(master: ShardMember, replica: ShardMember, style: TableStyle): CellLine {
  if (isUnresponsive(replica)) return paintCell(replica.condition ?? 'down', 'bad', style);
  if (replica.fullSync) return paintCell(formatFullSync(replica.fullSync), 'caution', style);
  if (replica.isIncoming) return 'joining';
  if (isUnresponsive(master)) return '-';
  if (replica.lagging) return paintCell('lagging', 'caution', style);
  if (replica.isOutOfSync || replica.replication?.isLinkUp === false) {
    return paintCell('syncing', 'caution', style);
  }
  return formatDuration(master.lagMs);
}

function formatMemory(master: ShardMember, style: TableStyle): CellLine {
  if (isUnresponsive(master)) return paintCell(master.condition ?? 'down', 'bad', style);
  const { memoryBytes, maxMemoryBytes, isFull } = master;
  if (memoryBytes === null || maxMemoryBytes === null) return formatBytes(memoryBytes);
  const text = `${formatBytes(memoryBytes)} ${Math.floor((100 * memoryBytes) / maxMemoryBytes)}%`;
  return isFull ? paintCell(text, 'bad', style) : text;
}

/** Servers on the host of their proxy are shown by port. */
function formatServers({ address: proxy, cluster, nodes }: ProxyStatus): string {
  const freeServerCount = cluster === null ? 0 : nodes.filter(isUnused).length;
  const names = nodes.map(({ address }) =>
    getAddressHost(address) === getAddressHost(proxy) ? `:${getAddressPort(address)}` : address,
  );
  const text = names.length > SERVERS_LISTED_MAX ? `${names.length} servers` : names.join(' ');
  return freeServerCount === 0 ? text : `${text} (${freeServerCount} free)`;
}
