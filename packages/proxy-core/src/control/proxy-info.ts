import os from 'node:os';
import process from 'node:process';
import { formatRedisSettingProblems, getAddressPort } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { renderInfo, type InfoSnapshot, type ProcessInfo } from '../stats/info.ts';
import { getProxyRole } from '../stats/proxy-role.ts';
import { countDownSlots } from './cluster-command.ts';
import type { ControlCall, ControlState, ProxyControlOptions } from './control-state.ts';
import { decodeArg } from './command-args.ts';

export function executeInfo(state: ControlState, call: ControlCall): void {
  const { options, table, heartbeatAt } = state;
  const statuses = state.replication.statuses();
  const isClusterOk =
    state.clusterReplies.coveredCount(table) === SLOT_COUNT && countDownSlots(state) === 0;
  writeInfo(options, call, {
    nodeId: state.clusterReplies.getSelfId(table),
    role: getProxyRole(statuses, call.session),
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

/** Writes the reply to INFO. `node` has the parts that differ in upstream mode. */
export function writeInfo(
  options: ProxyControlOptions,
  { args, writer, session }: ControlCall,
  node: Pick<InfoSnapshot, 'nodeId' | 'role' | 'isSingleServer' | 'localNodes' | 'topology'>,
): void {
  const sections = args.slice(1).map((_, i) => decodeArg(args, i + 1) ?? '');
  const info = {
    ...node,
    version: options.version,
    port: getAddressPort(options.announceAddress),
    tls: options.tls,
    isStandalone: session.isStandalone,
    collected: session.fromServers,
    stats: options.stats(),
    process: readProcessInfo(),
  };
  writer.verbatim('txt', renderInfo(info, sections));
}

function readProcessInfo(): ProcessInfo {
  const memory = process.memoryUsage();
  const cpu = process.cpuUsage();
  return {
    processId: process.pid,
    os: `${os.type()} ${os.release()} ${os.arch()}`,
    usedMemoryBytes: memory.heapUsed + memory.external,
    residentMemoryBytes: memory.rss,
    peakMemoryBytes: process.resourceUsage().maxRSS * 1024,
    systemMemoryBytes: os.totalmem(),
    executable: process.argv[1] ?? process.execPath,
    cpuSystemSeconds: cpu.system / 1e6,
    cpuUserSeconds: cpu.user / 1e6,
  };
}
