import os from 'node:os';
import process from 'node:process';
import { portOf } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { renderInfo, type ProcessFacts } from '../stats/info.ts';
import { proxyRoleOf } from '../stats/proxy-role.ts';
import { downSlotsOf } from './cluster-command.ts';
import type { ControlCall, ControlState } from './control-state.ts';
import { wordAt } from './command-words.ts';

export function executeInfo(state: ControlState, { args, writer, session }: ControlCall): void {
  const { options, table } = state;
  const sections = args.slice(1).map((_, i) => wordAt(args, i + 1) ?? '');
  const statuses = state.replication.statuses();
  const text = renderInfo(
    {
      version: options.version,
      nodeId: state.clusterReplies.selfIdIn(table),
      port: portOf(options.announceAddress),
      clusterName: table.clusterName ?? '',
      epoch: table.epoch,
      replicationEpoch: state.replicationEpoch,
      isClusterOk:
        state.clusterReplies.coveredCount(table) === SLOT_COUNT && downSlotsOf(state) === 0,
      isPlain: session.isPlain,
      told: session.fromServers,
      role: proxyRoleOf(statuses, session),
      lease: state.lease.facts(),
      stats: options.stats(),
      process: processFacts(),
      localNodes: statuses,
    },
    sections,
  );
  writer.verbatim('txt', text);
}

function processFacts(): ProcessFacts {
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
