import type { ClusterMemory, StoredCluster } from '@undermoon/broker-api';
import type { NodeAddress, ServerUsage } from '@undermoon/cluster-meta';
import { listShards } from '../core/state/shard.ts';
import { fetchReport } from './fetch-report.ts';
import { mapInBatches, type ProxyAccess } from './proxy-command.ts';

/** Sums the memory of a proxy's masters with slots, as of about a second ago. Returns `null` if it is unknown. */
export async function fetchMemory(
  proxy: NodeAddress,
  access: ProxyAccess = {},
): Promise<ClusterMemory | null> {
  const report = await fetchReport(proxy, access);
  const masters = report.ok ? report.value.servers.filter(({ slotCount }) => slotCount > 0) : [];
  if (masters.length === 0) return null;
  return sumMemory(masters.map(({ usage }) => usage && toMemory(usage)));
}

function toMemory(usage: ServerUsage): ClusterMemory {
  return {
    usedBytes: Math.max(0, usage.usedBytes - usage.startupBytes),
    maxBytes: usage.maxBytes === 0 ? null : usage.maxBytes,
    isEvicting: usage.evictionPolicy.startsWith('allkeys-'),
  };
}

/** Sums the memory of all masters of a cluster. Returns `null` if any of them does not report it. */
export async function fetchClusterMemory(
  cluster: StoredCluster,
  fetchOne: (proxy: NodeAddress) => Promise<ClusterMemory | null>,
): Promise<ClusterMemory | null> {
  const used = listShards(cluster).filter(({ hasSlots }) => hasSlots);
  const proxies = [...new Set(used.map(({ masterProxy }) => masterProxy))];
  return sumMemory(await mapInBatches(proxies, fetchOne));
}

function sumMemory(parts: readonly (ClusterMemory | null)[]): ClusterMemory | null {
  return parts.reduce((sum, one) => {
    if (sum === null || one === null) return null;
    const isLimited = sum.maxBytes !== null && one.maxBytes !== null;
    return {
      usedBytes: sum.usedBytes + one.usedBytes,
      largestBytes: Math.max(sum.largestBytes ?? 0, one.largestBytes ?? one.usedBytes),
      maxBytes: isLimited ? (sum.maxBytes ?? 0) + (one.maxBytes ?? 0) : null,
      isEvicting: sum.isEvicting || one.isEvicting,
    };
  }, ZERO_MEMORY);
}

const ZERO_MEMORY: ClusterMemory | null = { usedBytes: 0, maxBytes: 0, isEvicting: false };
