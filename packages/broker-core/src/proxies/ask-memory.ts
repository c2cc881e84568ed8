import type { ClusterMemory, StoredCluster } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';
import { isFree } from '../core/operations/scale-ops.ts';
import { askEach, askProxy } from './ask-proxy.ts';

/** Asks a proxy that has masters for the memory of these. Null: it does not tell. */
export type AskMemory = (proxy: NodeAddress) => Promise<ClusterMemory | null>;

/** Asks with `INFO memory`, which a proxy answers with what its servers say, added up. */
export async function askMemory(
  proxy: NodeAddress,
  controlPassword: string | null = null,
): Promise<ClusterMemory | null> {
  const reply = await askProxy(proxy, ['INFO', 'memory'], controlPassword);
  if (!reply.ok) return null;
  const text = textOf(reply.value) ?? '';
  const fieldOf = (name: string): string | undefined =>
    new RegExp(`^${name}:(.*?)\\r?$`, 'm').exec(text)?.[1];
  const [used, own, max] = ['used_memory', 'used_memory_startup', 'maxmemory'].map((name) =>
    Number(fieldOf(name) ?? Number.NaN),
  );
  const policy = fieldOf('maxmemory_policy');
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

/** The memory of all masters of a cluster. Null: one of them does not tell. */
export async function memoryOf(
  { chunks }: StoredCluster,
  ask: AskMemory,
): Promise<ClusterMemory | null> {
  // A proxy without masters, or whose masters have no slots, would tell its own memory.
  const used = chunks.filter((chunk) => !isFree(chunk));
  const proxies = used.flatMap(({ proxyAddresses: [first, second], rolePosition }) => {
    if (rolePosition === 'Normal') return [first, second];
    return [rolePosition === 'FirstChunkMaster' ? first : second];
  });
  const answers = await askEach(proxies, ask);
  return answers.reduce((sum, one) => {
    if (sum === null || one === null) return null;
    const isLimited = sum.maxBytes !== null && one.maxBytes !== null;
    return {
      usedBytes: sum.usedBytes + one.usedBytes,
      maxBytes: isLimited ? (sum.maxBytes ?? 0) + (one.maxBytes ?? 0) : null,
      isEvicting: sum.isEvicting || one.isEvicting,
    };
  }, NOTHING);
}

const NOTHING: ClusterMemory | null = { usedBytes: 0, maxBytes: 0, isEvicting: false };
