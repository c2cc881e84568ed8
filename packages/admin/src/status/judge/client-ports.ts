// Proxies that run but accept no clients.
import { describeFileShortage, getAddressPort } from '@undermoon/cluster-meta';

import { createFinding, type Finding } from '../problem.ts';
import type { ProxyStatus, Snapshot } from '../snapshot.ts';

/**
 * Adds the reason why a proxy accepts no clients to its other problems. A proxy without file descriptors seems to be
 * down although it runs, so that reason replaces the others.
 */
export function withClientPortProblem(
  others: readonly Finding[],
  proxy: ProxyStatus,
  snapshot: Pick<Snapshot, 'controlPlane'>,
): readonly Finding[] {
  const problem = findClientPortProblem(proxy, snapshot);
  if (problem === null) return others;
  return problem.code === 'PROXY_OUT_OF_FILES' && proxy.epoch === null
    ? [problem]
    : [problem, ...others];
}

function findClientPortProblem(
  proxy: ProxyStatus,
  { controlPlane }: Pick<Snapshot, 'controlPlane'>,
): Finding | null {
  const { address, cluster, host, epoch, isReported, clientOutage, nodes } = proxy;
  const outage =
    clientOutage?.phase === 'failing' && !(isReported && epoch === null) ? clientOutage : null;
  const shortage =
    findFileShortage(proxy, controlPlane) ?? (outage?.cause === 'files' ? outage.error : null);
  const hasSlots = nodes.some(({ slotCount }) => slotCount > 0);
  const severity = hasSlots ? 'critical' : 'warning';
  const details = {
    cluster,
    host,
    remediation: outage && describeRemediation(outage.keepsMasters, hasSlots),
  };
  if (shortage !== null) {
    return createFinding('PROXY_OUT_OF_FILES', severity, address, {
      ...details,
      message: `proxy ${address} turns new connections away: ${shortage}`,
    });
  }
  if (outage === null) return null;
  return createFinding('PROXY_UNUSABLE', severity, address, {
    ...details,
    message: `proxy ${address} is running, but the coordinators cannot use its ${outage.port} port ${outage.address}: ${outage.error}`,
    cause: outage.cause,
    port: getAddressPort(outage.address),
  });
}

/** Reports a proxy that accepts clients again, but that the broker does not give masters yet. */
export function findClientPortRecovery({ address, cluster, clientOutage }: ProxyStatus): Finding[] {
  if (clientOutage?.phase !== 'recovering') return [];
  return [
    createFinding('PROXY_DRAINED', 'info', address, {
      cluster,
      message: `proxy ${address} accepts clients again, but gets no masters yet`,
      remediation: 'It is used again once it has stayed usable for a while',
      purpose: 'recovery',
    }),
  ];
}

/**
 * Describes a proxy's lack of file descriptors, or returns `null`. Such a proxy may reject our connection, so the
 * coordinators' link checks count too: their connections were already open.
 */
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
    ? 'Its masters stay, because another proxy has had the same problem, so the clients may be the cause'
    : 'Its masters move as soon as they have in-sync replicas on a usable proxy';
}
