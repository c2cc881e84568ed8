import { isUnknownSubcommand, type NodeAddress, type ServerProfile } from '@undermoon/cluster-meta';
import { fetchReport } from './fetch-report.ts';
import type { ProxyAccess } from './proxy-command.ts';

/**
 * Fetches the versions and memory of a proxy's Redis servers, in the order of `nodes`, with `null` for one that is down.
 * Resolves to `null` if they are not known yet, and to `legacy` for a proxy of undermoon 0.6.2, which rejects
 * `UMCTL REPORT`. The list is empty after any other error, because only coordinators decide that a proxy is down.
 */
export async function fetchServers(
  proxy: NodeAddress,
  nodes: readonly NodeAddress[],
  access: ProxyAccess,
): Promise<readonly (ServerProfile | null)[] | 'legacy' | null> {
  const report = await fetchReport(proxy, access);
  if (!report.ok && isUnknownSubcommand(report.message)) return 'legacy';
  if (!report.ok) return report.code === 'COMMAND_TIMEOUT' ? null : [];
  const profiles = nodes.flatMap((node) => {
    const server = report.value.servers.find(({ address }) => address === node);
    if (!server?.usage) return (server?.downForMs ?? 0) > 0 ? [null] : [];
    const { engine, version, usedBytes, maxBytes, systemBytes } = server.usage;
    return { engine, version, usedBytes, maxBytes, systemBytes };
  });
  return profiles.length === nodes.length ? profiles : null;
}
