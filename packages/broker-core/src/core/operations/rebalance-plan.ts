import type {
  RebalancePlan,
  RebalanceWarning,
  SlotLoad,
  StoredCluster,
} from '@undermoon/broker-api';
import { getFreeBytes } from '@undermoon/broker-api/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { formatBytes } from '@undermoon/runtime';
import {
  listSlots,
  SLOT_COUNT,
  type SlotRanges,
  subtractRanges,
  unionRanges,
} from '@undermoon/slots';
import { planLoad, sumSlots, type LoadBlocker } from '../placement/plan-load.ts';
import { estimateSlotMemory, type MemorySample } from '../placement/slot-memory.ts';
import type { StoreState } from '../state/model.ts';
import { getShardWeight } from '../state/shard.ts';

/** What the proxies of a cluster have measured. */
export interface ClusterSample {
  /** One entry per master, in the order of the shards. */
  readonly memory: readonly MemorySample[];
  /** The key accesses per slot within `seconds`, or `null` to rebalance by memory. */
  readonly traffic: { readonly accesses: Float64Array; readonly seconds: number } | null;
}

/** Differences in memory usage below this are not worth a migration. */
const NOISE_BYTES = 1_000_000;
/** The same for traffic, in key accesses per second. */
const NOISE_PER_SECOND = 10;
/** A warning is added if more than this fraction of a master's memory is in keys that the scan has missed. */
const UNLOCATED_FRACTION_MAX = 0.1;

/** Plans the migrations that even out the memory or traffic of a cluster. It must have no migrations. */
export function buildRebalancePlan(
  state: StoreState,
  cluster: StoredCluster,
  { memory, traffic }: ClusterSample,
  thresholdPercent: number,
): RebalancePlan {
  const bytes = new Float64Array(SLOT_COUNT);
  const warnings: RebalanceWarning[] = [];
  // As in a scale-in, a cache makes space by itself. A migration waits if only its destination evicts keys.
  const isCache = memory.every(({ isEvicting, maxBytes }) => isEvicting && maxBytes > 0);
  const masters = cluster.shards.map((shard, index) => {
    const { master: address, slots: ranges } = shard;
    const sample = memory[index]!;
    const slots = listSlots(ranges);
    const estimate = estimateSlotMemory(sample, slots);
    for (const [i, slot] of slots.entries()) bytes[slot] = estimate.bytes[i]!;
    if (estimate.unlocatedBytes > UNLOCATED_FRACTION_MAX * sample.datasetBytes) {
      warnings.push(describeIncompleteSample(address, sample, estimate.unlocatedBytes));
    }
    const isUnlimited = isCache || sample.maxBytes === 0;
    const freeBytes = isUnlimited ? Infinity : getFreeBytes(sample.usedBytes, sample.maxBytes);
    return { address, ranges, weight: getShardWeight(state, shard), freeBytes };
  });
  const loads = traffic?.accesses ?? bytes;
  const total = loads.reduce((sum, load) => sum + load, 0);
  // Arrivals vary by the square root of their number (Poisson), and three standard deviations are rarely chance.
  const noise =
    traffic === null
      ? NOISE_BYTES
      : Math.max(3 * Math.sqrt(total / masters.length), NOISE_PER_SECOND * traffic.seconds);
  const plan = planLoad({ masters, loads, bytes, threshold: thresholdPercent / 100, noise });
  const after = masters.map(({ ranges }) => ranges);
  for (const { source, destination, ranges } of plan.moves) {
    after[source] = subtractRanges(after[source]!, ranges);
    after[destination] = unionRanges(after[destination]!, ranges);
  }
  const by = traffic === null ? 'memory' : 'traffic';
  const describe = (blocker: LoadBlocker): RebalanceWarning =>
    describeBlocker(masters[blocker.master]!.address, blocker, by, (slot) => loads[slot]! / total);
  return {
    clusterName: cluster.name,
    by,
    masters: masters.map(({ address, ranges }, index) => ({
      address,
      before: measureSlots(ranges, bytes, traffic),
      after: measureSlots(after[index]!, bytes, traffic),
    })),
    moves: plan.moves.map(({ source, destination, ranges }) => ({
      from: masters[source]!.address,
      to: masters[destination]!.address,
      ranges,
      ...measureSlots(ranges, bytes, traffic),
    })),
    warnings: [...plan.blockers.map(describe), ...warnings],
  };
}

function measureSlots(
  ranges: SlotRanges,
  bytes: Float64Array,
  traffic: ClusterSample['traffic'],
): SlotLoad {
  const slots = listSlots(ranges);
  return {
    slotCount: slots.length,
    bytes: Math.round(sumSlots(bytes, slots)),
    traffic: traffic && Math.round(sumSlots(traffic.accesses, slots) / traffic.seconds),
  };
}

function describeBlocker(
  master: NodeAddress,
  blocker: LoadBlocker,
  by: RebalancePlan['by'],
  getFraction: (slot: number) => number,
): RebalanceWarning {
  const prefix = `${master} stays above its share`;
  if (blocker.reason === 'needs-another-plan') {
    const message = `${prefix} for now. Rebalance again after these migrations`;
    return { code: 'NEEDS_ANOTHER_RUN', master, slot: null, message };
  }
  if (blocker.reason !== 'slot') {
    const message = `${prefix}: the other masters would exceed 90% of their maxmemory. Increase maxmemory, or add nodes`;
    return { code: 'INSUFFICIENT_MEMORY', master, slot: null, message };
  }
  const { slot } = blocker;
  const cause = `a ${by === 'memory' ? 'big' : 'hot'} key, a hash tag or a one-slot database`;
  const message = `${prefix}: slot ${slot} alone has ${(100 * getFraction(slot)).toFixed(1)}% of the cluster's ${by}, and a slot cannot be split. Look for ${cause} with CLUSTER GETKEYSINSLOT ${slot} 10`;
  return { code: 'SLOT_TOO_LARGE', master, slot, message };
}

function describeIncompleteSample(
  master: NodeAddress,
  { scannedKeys, keyCount }: MemorySample,
  unlocatedBytes: number,
): RebalanceWarning {
  const message = `${formatBytes(unlocatedBytes)} of ${master} are probably in big keys whose slots are unknown: only ${scannedKeys} of its ${keyCount} keys were scanned. Sample for longer`;
  return { code: 'INCOMPLETE_SAMPLE', master, slot: null, message };
}
