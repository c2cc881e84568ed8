import os from 'node:os';
import process from 'node:process';
import { getAddressPort } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { renderInfo, type ProcessInfo } from '../stats/info.ts';
import { getProxyRole } from '../stats/proxy-role.ts';
import { countDownSlots } from './cluster-command.ts';
import type { ControlCall, ControlState } from './control-state.ts';
import { decodeArg } from './command-args.ts';

export function executeInfo(state: ControlState, { args, writer, session }: ControlCall): void {
  const { options, table, heartbeatAt } = state;
  const sections = args.slice(1).map((_, i) => decodeArg(args, i + 1) ?? '');
  const statuses = state.replication.statuses();
  const text = renderInfo(
    {
      version: options.version,
      nodeId: state.clusterReplies.getSelfId(table),
      port: getAddressPort(options.announceAddress),
      tls: options.tls,
      clusterName: table.clusterName ?? '',
      epoch: table.epoch,
      replicationEpoch: state.replicationEpoch,
      isClusterOk:
        state.clusterReplies.coveredCount(table) === SLOT_COUNT && countDownSlots(state) === 0,
      isStandalone: session.isStandalone,
      collected: session.fromServers,
      role: getProxyRole(statuses, session),
      lease: [
        ['lease_ms', state.replication.leaseMs ?? 0],
        [
          'coordinator_seen_ms',
          heartbeatAt === null ? -1 : Math.round(options.clock.monotonicMs() - heartbeatAt),
        ],
      ],
      stats: options.stats(),
      process: readProcessInfo(),
      localNodes: statuses,
    },
    sections,
  );
  writer.verbatim('txt', text);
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
