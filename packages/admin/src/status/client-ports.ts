// Proxies that run but accept no clients.
import { describeFileShortage } from '@undermoon/cluster-meta';

import type { Instructions } from './installation.ts';
import { createProblem, type Problem } from './problem.ts';
import type { ProxyStatus, Snapshot } from './snapshot.ts';

const LIMIT_SETTINGS: Partial<Record<Instructions['kind'], string>> = {
  manual: ' (LimitNOFILE in its systemd unit, or ulimit -n)',
  machines: ' (LimitNOFILE, with "systemctl edit undermoon-proxy")',
  compose: ' (ulimits.nofile in compose.yaml)',
};

/** Adds why a proxy accepts no clients to its other problems. If it is out of file descriptors, it only seems to be down. */
export function withClientPortProblem(
  others: readonly Problem[],
  proxy: ProxyStatus,
  snapshot: Pick<Snapshot, 'controlPlane'>,
  how: Instructions,
): readonly Problem[] {
  const problem = findClientPortProblem(proxy, snapshot, how);
  if (problem === null) return others;
  return problem.code === 'PROXY_OUT_OF_FILES' && proxy.epoch === null
    ? [problem]
    : [problem, ...others];
}

function findClientPortProblem(
  proxy: ProxyStatus,
  { controlPlane }: Pick<Snapshot, 'controlPlane'>,
  how: Instructions,
): Problem | null {
  const { address, cluster, host, epoch, isReported, clientOutage, nodes } = proxy;
  const outage =
    clientOutage?.phase === 'failing' && !(isReported && epoch === null) ? clientOutage : null;
  const shortage =
    findFileShortage(proxy, controlPlane) ?? (outage?.cause === 'files' ? outage.error : null);
  const hasSlots = nodes.some(({ slotCount }) => slotCount > 0);
  const severity = hasSlots ? 'critical' : 'warning';
  const details = {
    cluster,
    remediation: outage && describeRemediation(outage.keepsMasters, hasSlots),
  };
  if (shortage !== null) {
    return createProblem('PROXY_OUT_OF_FILES', severity, address, {
      ...details,
      message: `proxy ${address} turns new connections away: ${shortage}`,
      fix: `Raise its open file limit${LIMIT_SETTINGS[how.kind] ?? ''}, and restart it${how.restart('proxy', address)}. If the limit is high already, check fs.file-max on ${host}`,
    });
  }
  if (outage === null) return null;
  const port = outage.address.slice(outage.address.lastIndexOf(':') + 1);
  return createProblem('PROXY_UNUSABLE', severity, address, {
    ...details,
    message: `proxy ${address} is running, but the coordinators cannot use its ${outage.port} port ${outage.address}: ${outage.error}`,
    fix:
      outage.cause === 'network'
        ? `Allow connections from clients and coordinators to TCP port ${port} on ${host}`
        : `Check its CPU usage and its log${how.log('proxy', address)}, and any firewall in front of TCP port ${port}`,
  });
}

/** Notes that a proxy is still held back after such a problem. */
export function findClientPortRecovery({ address, cluster, clientOutage }: ProxyStatus): Problem[] {
  if (clientOutage?.phase !== 'recovering') return [];
  return [
    createProblem('PROXY_RECOVERING', 'info', address, {
      cluster,
      message: `proxy ${address} accepts clients again, but gets no masters yet`,
      remediation: 'It is used again once it has stayed usable for a while',
      fix: `To use it now, run "undermoon proxy undrain ${address}"`,
    }),
  ];
}

/** Such a proxy replies only on connections that are already open, such as those of the coordinators. */
function findFileShortage(
  { address, report }: ProxyStatus,
  controlPlane: Snapshot['controlPlane'],
): string | null {
  if (report?.isOutOfFiles === true) return describeFileShortage(report.openFilesMax ?? 0);
  const links = controlPlane?.links?.reports.flatMap((each) => each.links) ?? [];
  return (
    links.find(({ name, error }) => name === address && error.kind === 'files')?.error.message ??
    null
  );
}

function describeRemediation(keepsMasters: boolean, hasSlots: boolean): string {
  if (!hasSlots) return 'It has no masters, and gets none until it has been usable for a while';
  return keepsMasters
    ? 'Its masters stay, because another proxy has had the same problem, which may follow the clients'
    : 'Its masters move as soon as they have in-sync replicas on a usable proxy';
}
