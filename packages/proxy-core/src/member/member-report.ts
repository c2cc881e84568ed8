// What a cluster member reports about itself in INFO, UMCTL REPORT and `stats()`. None of it queries a server.
import { type ServerState, formatRedisSettingProblems } from '@undermoon/cluster-meta';
import { countSlots, SLOT_COUNT } from '@undermoon/slots';
import type { ReplicationStatus } from './replication/replication-runner.ts';
import { getServerState, listPeerServers } from './replication/replication.ts';
import { findLocalRanges } from '../routing/departures.ts';
import { getPeerAddresses } from '../routing/routing-table.ts';
import type { NodeStats } from '../stats/stats-snapshot.ts';
import { countDownSlots } from './cluster-command.ts';
import { writeError } from '../control/command-args.ts';
import type { ControlCall } from '../control/control-state.ts';
import type { ControlState } from './member-state.ts';
import { getClientRole } from './role-command.ts';
import { writeProxyReport } from '../control/node-report.ts';
import { writeInfo } from '../control/proxy-info.ts';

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
  { table, replication, migrator }: ControlState,
  status: ReplicationStatus,
): ServerState {
  const { desired, observedRole, link, state, downForMs, runId, hasSynced, mode } = status;
  const address = desired.nodeAddress;
  const [peer = null, ...otherPeers] = listPeerServers(desired);
  return {
    address,
    role: desired.role,
    peer,
    ...(otherPeers.length > 0 && { otherPeers }),
    shard: desired.shard,
    cleanedKeyCount: migrator.getCleanedKeyCount(address),
    slotCount: countSlots(findLocalRanges(table, [address])),
    observedRole,
    link,
    state,
    downForMs,
    condition: status.condition,
    runId,
    hasSynced,
    mode,
    sync: getServerState(desired),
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
    upgradeReason: state.upgradeReason,
    settingProblems: replication.listServerSettings().flatMap(({ problems }) => problems),
  });
}

/** Handles UMCTL CHARTS, which stores its argument, or without one returns what is stored. */
export function handleCharts({ history }: ControlState, { args, writer }: ControlCall): void {
  const charts = args[2];
  if (charts === undefined) return void writer.bulk(history.charts);
  if (charts.length > CHARTS_BYTES_MAX) return writeError(writer, 'ERR the charts are too large');
  history.charts = charts.toString();
  writer.simple('OK');
}

export function executeInfo(state: ControlState, call: ControlCall): void {
  const { options, table, heartbeatAt } = state;
  const statuses = state.replication.statuses();
  const isClusterOk =
    state.clusterReplies.coveredCount(table) === SLOT_COUNT && countDownSlots(state) === 0;
  writeInfo(options, call, {
    nodeId: state.clusterReplies.getSelfId(table),
    zone: table.zone,
    role: getClientRole(state, call.session, statuses),
    localNodes: statuses,
    topology: [
      ['cluster_name', table.clusterName ?? ''],
      ['cluster_state', isClusterOk ? 'ok' : 'fail'],
      ['epoch', table.epoch],
      ['replication_epoch', state.replicationEpoch],
      ['lease_ms', state.replication.leaseMs ?? 0],
      [
        'coordinator_seen_ms',
        heartbeatAt === null ? -1 : Math.round(options.clock.monotonicMs() - heartbeatAt),
      ],
      ...formatRedisSettingProblems(
        state.replication.listServerSettings().flatMap(({ problems }) => problems),
      ),
    ],
  });
}
