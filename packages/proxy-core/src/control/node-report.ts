import process from 'node:process';
import { encodeProxyReport, type ServerState } from '@undermoon/cluster-meta';
import { countSlots, SLOT_COUNT } from '@undermoon/slots';
import type { ReplicationStatus } from '../node/replication/replication-runner.ts';
import { findLocalRanges } from '../routing/departures.ts';
import { getPeerAddresses } from '../routing/routing-table.ts';
import type { NodeStats } from '../stats/stats-snapshot.ts';
import { readBackend } from '../stats/traffic-counters.ts';
import { countDownSlots } from './cluster-command.ts';
import { writeError } from './command-args.ts';
import type { ControlCall, ControlState } from './control-state.ts';
import { readOpenFileLimit } from './open-files.ts';

/** Returns the part of `stats()` that the control plane knows. */
export function getNodeStats(state: ControlState): NodeStats {
  const { table, heartbeatAt, options } = state;
  const uncovered = SLOT_COUNT - state.clusterReplies.coveredCount(table);
  return {
    cluster: table.clusterName,
    unavailableSlots:
      table.clusterName === null ? null : Math.min(SLOT_COUNT, uncovered + countDownSlots(state)),
    coordinatorSeenMs:
      heartbeatAt === null ? null : Math.round(options.clock.monotonicMs() - heartbeatAt),
    servers: state.replication.statuses().map((status) => describeServer(state, status)),
    migrations: state.migrator.listProgress(),
  };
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
export function writeReport(state: ControlState, { writer, session }: ControlCall): void {
  const { options, table, replication } = state;
  if (options.getReportSource === undefined) return writeError(writer, 'Invalid sub command');
  const { stats, traffic, ...own } = options.getReportSource();
  const { families, errors, commands, latency } = stats.requests;
  const { user, system } = process.cpuUsage();
  const openFilesMax = readOpenFileLimit();
  const partners = replication
    .statuses()
    .flatMap(({ desired }) => desired.peers.map(({ proxyAddress }) => proxyAddress));
  const report = encodeProxyReport({
    ...stats,
    ...own,
    bootId: state.bootId,
    cluster: table.clusterName,
    epoch: table.epoch,
    coveredSlots: state.clusterReplies.coveredCount(table),
    peers: [...new Set([...getPeerAddresses(state.metadata), ...partners])],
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
    servers: stats.servers.map((server) => ({
      ...server,
      slotRanges: findLocalRanges(table, [server.address]),
      traffic: readBackend(traffic, server.address),
    })),
    settingProblems: replication.listServerSettings().flatMap(({ problems }) => problems),
  });
  writer.bulk(report);
}

function omitZeros(counts: readonly (readonly [string, number])[]): Record<string, number> {
  return Object.fromEntries(counts.filter(([, count]) => count > 0));
}
