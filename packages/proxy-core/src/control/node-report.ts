import process from 'node:process';
import { encodeProxyReport, type ProxyReport, type ServerState } from '@undermoon/cluster-meta';
import { countSlots, SLOT_COUNT } from '@undermoon/slots';
import type { ReplicationStatus } from '../node/replication/replication-runner.ts';
import { removeTag } from '../routing/address-tag.ts';
import { findLocalRanges } from '../routing/departures.ts';
import { getPeerAddresses, type RoutingTable } from '../routing/routing-table.ts';
import type { NodeStats } from '../stats/stats-snapshot.ts';
import { readBackend } from '../stats/traffic-counters.ts';
import { countDownSlots } from './cluster-command.ts';
import { writeError } from './command-args.ts';
import type { ControlCall, ControlState, ProxyControlOptions } from './control-state.ts';
import { readOpenFileLimit } from './open-files.ts';

const CHARTS_BYTES_MAX = 1_000_000;

/** Returns the part of `stats()` that the control plane knows. */
export function getNodeStats(state: ControlState): NodeStats {
  const { table, heartbeatAt, options } = state;
  return {
    cluster: table.clusterName,
    unavailableSlots: countUnavailableSlots(state),
    coordinatorSeenMs:
      heartbeatAt === null ? null : Math.round(options.clock.monotonicMs() - heartbeatAt),
    servers: state.replication.statuses().map((status) => describeServer(state, status)),
    migrations: state.migrator.listProgress(),
  };
}

/** Counts the slots that have no known owner or whose owner is down. Returns `null` outside a cluster. */
export function countUnavailableSlots(state: ControlState): number | null {
  if (state.table.clusterName === null) return null;
  const uncovered = SLOT_COUNT - state.clusterReplies.coveredCount(state.table);
  return Math.min(SLOT_COUNT, uncovered + countDownSlots(state));
}

function describeServer(
  { table, replication }: ControlState,
  status: ReplicationStatus,
): ServerState {
  const { desired, observedRole, link, state, downForMs, runId, hasSynced, mode } = status;
  const address = desired.nodeAddress;
  return {
    address,
    role: desired.role,
    peer: desired.peers[0]?.nodeAddress ?? null,
    slotCount: countSlots(findLocalRanges(table, [address])),
    observedRole,
    link,
    state,
    downForMs,
    condition: status.condition,
    runId,
    hasSynced,
    mode,
    sync: desired.sync?.state ?? 'untracked',
    ...replication.getLoad(address),
  };
}

/** Handles UMCTL REPORT. */
export function writeReport(state: ControlState, call: ControlCall): void {
  const { options, table, replication } = state;
  const partners = replication
    .statuses()
    .flatMap(({ desired }) => desired.peers.map(({ proxyAddress }) => proxyAddress));
  writeProxyReport(options, table, call, {
    bootId: state.bootId,
    coveredSlots: state.clusterReplies.coveredCount(table),
    peers: [...new Set([...getPeerAddresses(state.metadata), ...partners])],
    outages: state.history.outages,
    settingProblems: replication.listServerSettings().flatMap(({ problems }) => problems),
  });
}

/** The fields of a report that depend on the kind of control plane. `servers` defaults to those of `stats()`. */
type ControlFields = Pick<
  ProxyReport,
  'bootId' | 'coveredSlots' | 'peers' | 'outages' | 'settingProblems'
> &
  Partial<Pick<NodeStats, 'servers'>>;

/** Writes the reply to UMCTL REPORT. */
export function writeProxyReport(
  options: ProxyControlOptions,
  table: RoutingTable,
  { writer, session }: ControlCall,
  fields: ControlFields,
): void {
  if (options.getReportSource === undefined) return writeError(writer, 'Invalid sub command');
  const { stats, traffic, ...own } = options.getReportSource();
  const { families, errors, commands, latency } = stats.requests;
  const { user, system } = process.cpuUsage();
  const openFilesMax = readOpenFileLimit();
  const report = encodeProxyReport({
    ...stats,
    ...own,
    ...fields,
    cluster: table.clusterName,
    epoch: table.epoch,
    threadCount: stats.threads.length,
    residentBytes: process.memoryUsage.rss(),
    cpuSeconds: (user + system) / 1e6,
    openFilesMax: Number.isFinite(openFilesMax) ? openFilesMax : null,
    clientCount: stats.clients.connected,
    clientsMax: stats.clients.max,
    hasControlPassword: options.hasControlPassword ?? false,
    hasBackendPassword: options.servers.credentials !== null,
    tlsMode: options.tls.mode,
    requests: omitZeros(families.map(({ family, requestsTotal }) => [family, requestsTotal])),
    errors: omitZeros(Object.entries(errors)),
    commands,
    // Any user may read the report, but must not learn the names of the others.
    recent: traffic
      .flatMap(({ recent = [] }) => recent)
      .map((row) => (session.isAdmin === true ? row : { ...row, user: '' })),
    latency,
    servers: (fields.servers ?? stats.servers).map((server) => ({
      ...server,
      address: removeTag(server.address),
      slotRanges: findLocalRanges(table, [server.address]),
      traffic: readBackend(traffic, removeTag(server.address)),
    })),
  });
  writer.bulk(report);
}

/** Handles UMCTL CHARTS, which stores its argument, or without one returns what is stored. */
export function handleCharts({ history }: ControlState, { args, writer }: ControlCall): void {
  const charts = args[2];
  if (charts === undefined) return void writer.bulk(history.charts);
  if (charts.length > CHARTS_BYTES_MAX) return writeError(writer, 'ERR the charts are too large');
  history.charts = charts.toString();
  writer.simple('OK');
}

function omitZeros(counts: readonly (readonly [string, number])[]): Record<string, number> {
  return Object.fromEntries(counts.filter(([, count]) => count > 0));
}
