import type { NodeAddress, ServerProfile } from '@undermoon/cluster-meta';
import { fetchReport } from './fetch-report.ts';
import type { ProxyAccess } from './proxy-command.ts';

/**
 * Fetches the versions and memory of a proxy's Redis servers, in the order of `nodes`. Resolves to `null` if they are
 * not known yet, and to an empty list if the broker cannot learn them from this proxy. A proxy of undermoon 0.6.2
 * rejects `UMCTL REPORT`, and only coordinators decide that a proxy is down.
 */
export async function fetchServers(
  proxy: NodeAddress,
  nodes: readonly NodeAddress[],
  access: ProxyAccess,
): Promise<readonly ServerProfile[] | null> {
  const report = await fetchReport(proxy, access);
  if (!report.ok) return report.code === 'COMMAND_TIMEOUT' ? null : [];
  const profiles = nodes.flatMap((node) => {
    const usage = report.value.servers.find(({ address }) => address === node)?.usage;
    if (!usage) return [];
    const { engine, version, usedBytes, maxBytes, systemBytes } = usage;
    return { engine, version, usedBytes, maxBytes, systemBytes };
  });
  return profiles.length === nodes.length ? profiles : null;
}
