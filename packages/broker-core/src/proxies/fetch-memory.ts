import type { ClusterMemory, StoredCluster } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { isFree } from '../core/operations/scale-ops.ts';
import { listShards } from '../core/state/shard.ts';
import { mapInBatches, sendProxyCommand, type ProxyAccess } from './proxy-command.ts';

/** Sends `INFO memory`, for which a proxy returns the sum over its masters. */
export async function fetchMemory(
  proxy: NodeAddress,
  access: ProxyAccess = {},
): Promise<ClusterMemory | null> {
  const reply = await sendProxyCommand(proxy, ['INFO', 'memory'], access);
  if (!reply.ok) return null;
  const text = getReplyText(reply.value) ?? '';
  const getField = (name: string): string | undefined =>
    new RegExp(`^${name}:(.*?)\\r?$`, 'm').exec(text)?.[1];
  const [used, own, max] = ['used_memory', 'used_memory_startup', 'maxmemory'].map((name) =>
    Number(getField(name) ?? Number.NaN),
  );
  const policy = getField('maxmemory_policy');
  if (used === undefined || own === undefined || max === undefined || policy === undefined) {
    return null;
  }
  if (!Number.isSafeInteger(used - own) || !Number.isSafeInteger(max)) return null;
  return {
    usedBytes: Math.max(0, used - own),
    maxBytes: max === 0 ? null : max,
    isEvicting: policy.startsWith('allkeys-'),
  };
}

/** Sums the memory of all masters of a cluster. Returns `null` if any of them does not report it. */
export async function fetchClusterMemory(
  { chunks }: StoredCluster,
  fetchOne: (proxy: NodeAddress) => Promise<ClusterMemory | null>,
): Promise<ClusterMemory | null> {
  // Skip proxies that serve no slots, because they would report their own process memory.
  const used = chunks.filter((chunk) => !isFree(chunk));
  const proxies = used.flatMap((chunk) => [
    ...new Set(listShards(chunk).map(({ masterProxy }) => masterProxy)),
  ]);
  const results = await mapInBatches(proxies, fetchOne);
  return results.reduce((sum, one) => {
    if (sum === null || one === null) return null;
    const isLimited = sum.maxBytes !== null && one.maxBytes !== null;
    return {
      usedBytes: sum.usedBytes + one.usedBytes,
      maxBytes: isLimited ? (sum.maxBytes ?? 0) + (one.maxBytes ?? 0) : null,
      isEvicting: sum.isEvicting || one.isEvicting,
    };
  }, ZERO_MEMORY);
}

const ZERO_MEMORY: ClusterMemory | null = { usedBytes: 0, maxBytes: 0, isEvicting: false };
