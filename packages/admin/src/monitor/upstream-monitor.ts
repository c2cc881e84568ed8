import type { NodeAddress, NodeMeta, ProxyReport } from '@undermoon/cluster-meta';

import { sleep } from '../abort.ts';
import { checkOptionNames, checkPositiveInteger, toAddress, toClusterName } from '../context.ts';
import { AdminError } from '../errors.ts';
import { buildProxy } from '../status/collect/build-snapshot.ts';
import { toObservation } from '../status/collect/observe.ts';
import { addFixes, createFinding } from '../status/problem.ts';
import { computeRates } from '../status/collect/rates.ts';
import { summarizeCluster } from '../status/describe/summarize.ts';
import type { ClusterView } from '../status/view.ts';
import {
  fetchUpstream,
  UPSTREAM_PROXY_OPTIONS,
  type UpstreamProxyOptions,
} from '../upstream-proxy.ts';
import type { MonitorOptions } from './cluster-monitor.ts';
import { getInstructions } from '../status/describe/installation.ts';

/**
 * Like `ClusterMonitor`, for a proxy in upstream mode. Each view has one cluster named `upstream`, or a problem if the
 * proxy does not reply. Resolves when the signal is aborted.
 * @throws AdminError REFUSED if the first poll fails, INVALID_OPTION or INVALID_ARGUMENT
 */
export async function monitorUpstreamProxy(
  options: UpstreamProxyOptions &
    Pick<MonitorOptions, 'intervalMs'> &
    Required<Pick<MonitorOptions, 'onUpdate'>>,
): Promise<void> {
  checkOptionNames(options, [...UPSTREAM_PROXY_OPTIONS, 'onUpdate', 'intervalMs']);
  const { signal = new AbortController().signal, intervalMs = 1000, onUpdate } = options;
  checkPositiveInteger('intervalMs', intervalMs);
  const address = toAddress(options.proxy, 'proxy');
  const view = { brokerError: null, pollIntervalMs: intervalMs, snapshot: null };
  for (let before: ProxyReport | null = null; !signal.aborted; await sleep(intervalMs, signal)) {
    try {
      const { report, nodes } = await fetchUpstream(options);
      const clusters = [summarize(address, nodes, before, report)];
      before = report;
      onUpdate({ ...view, time: Date.now(), clusters, problems: [] });
    } catch (error) {
      if (signal.aborted) return;
      if (before === null || !(error instanceof AdminError)) throw error;
      const details = { message: error.message, needsSpare: false };
      const finding = createFinding('PROXY_UNREACHABLE', 'critical', address, details);
      const problems = addFixes([finding], getInstructions({}));
      onUpdate({ ...view, time: Date.now(), clusters: [], problems });
    }
  }
}

function summarize(
  address: NodeAddress,
  servers: readonly NodeMeta[],
  before: ProxyReport | null,
  report: ProxyReport,
): ClusterView {
  const cluster = toClusterName('upstream');
  const placement = { host: address, zone: null, replicaAddress: null, isDrained: false };
  const nodes = servers.map((server, index) => ({ shard: index + 1, ...server }));
  const assignment = { ...placement, address, cluster, nodes, desiredEpoch: report.epoch };
  const proxy = buildProxy(assignment, {
    layout: { clusters: new Map() },
    failures: { failed: new Set(), reported: new Set() },
    proxies: new Map([[address, toObservation(report)]]),
  });
  const rates = computeRates(before, report);
  return { ...summarizeCluster(cluster, null, [proxy], () => rates), migrations: [] };
}
