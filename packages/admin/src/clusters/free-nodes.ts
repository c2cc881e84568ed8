import { BrokerClientError } from '@undermoon/broker-api/client';
import type { NodeMeta } from '@undermoon/cluster-meta';

import { sleep, throwIfAborted } from '../abort.ts';
import { retryWhileBrokerIsDown } from '../broker-retry.ts';
import { countKeysWithFallback } from '../key-counts.ts';
import type { ScalingContext } from '../migrations/follow-migrations.ts';
import { hasMigrations } from '../migrations/slot-ownership.ts';

/** Redis servers per chunk. Nodes join and leave a cluster in chunks. */
export const CHUNK_NODES = 4;
const POLL_INTERVAL_MS = 250;
/** Proxies start deleting migrated keys within seconds and do not pause, so a longer stall is final. */
const STALL_MS_MAX = 15_000;
const REPORT_INTERVAL_MS = 5000;

/** Checks for a chunk without slots. The broker lists nodes chunk by chunk. */
export function hasFreeChunk(nodes: readonly NodeMeta[]): boolean {
  const used = nodes.flatMap(({ slots }, index) =>
    slots.length === 0 ? [] : Math.floor(index / CHUNK_NODES),
  );
  return new Set(used).size * CHUNK_NODES < nodes.length;
}

/**
 * Removes the nodes without slots from a cluster. It first waits for them to delete their migrated
 * keys, because nothing is deleted from a server outside a cluster.
 * @param targetNodes The cluster size that the caller is scaling to, if any.
 */
export async function freeNodes(context: ScalingContext, targetNodes?: number): Promise<void> {
  const { broker, cluster, signal, emit } = context;
  emit({ type: 'waiting', phase: 'cleanup' });
  const keysLeft = await waitUntilEmpty(context);
  throwIfAborted(signal);
  await broker.deleteFreeNodes(cluster).catch(async (error: unknown) => {
    // A concurrent call may have removed them already.
    const areGone = error instanceof BrokerClientError && error.code === 'FREE_NODE_NOT_FOUND';
    if (!areGone || (await broker.clusterInfo(cluster)).nodeNumber !== targetNodes) throw error;
  });
  const { nodeNumber } = await broker.clusterInfo(cluster);
  emit({ type: 'nodes-removed', nodes: nodeNumber, keysLeft });
}

/** Returns the number of keys left on masters without slots, or `null` if it is unknown. */
async function waitUntilEmpty(context: ScalingContext): Promise<number | null> {
  const { broker, cluster, access, signal, emit } = context;
  const onDown = (): void => emit({ type: 'broker-unreachable' });
  let fewest = { keys: Infinity, at: performance.now() };
  let reportedAt = -Infinity;
  for (;;) {
    // Fetched on every poll, because a concurrent call may assign slots to these nodes again.
    const meta = await retryWhileBrokerIsDown(() => broker.cluster(cluster), onDown, signal);
    const nodes = meta?.nodes ?? [];
    // The broker will reject the removal.
    if (hasMigrations(nodes)) return null;
    const withoutSlots = nodes.filter(({ slots }) => slots.length === 0);
    const keys = await countKeysWithFallback(withoutSlots, access);
    const now = performance.now();
    if (keys !== null && keys < fewest.keys) fewest = { keys, at: now };
    if (keys === 0 || now - fewest.at > STALL_MS_MAX) return keys;
    if (now - reportedAt >= REPORT_INTERVAL_MS) {
      reportedAt = now;
      emit({ type: 'emptying', keys });
    }
    await sleep(POLL_INTERVAL_MS, signal);
  }
}
