import type { RebalanceMetric, StoredCluster } from '@undermoon/broker-api';
import {
  isUnknownSubcommand,
  parseSlotMemoryStep,
  parseSlotTraffic,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { type Clock, err, ok, type Outcome, sleep } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';
import type { ClusterSample } from '../core/operations/rebalance-plan.ts';
import type { MemorySample } from '../core/placement/slot-memory.ts';
import { listShards, type Shard } from '../core/state/shard.ts';
import { BrokerError } from '../errors.ts';
import { createProxyClient, mapInBatches, type ProxyAccess } from './proxy-command.ts';

/** Sends `UMCTL SLOTSTATS` with these arguments to a proxy, and resolves to the text of its reply. */
export type FetchSlotStats = (
  proxy: NodeAddress,
  args: readonly string[],
) => Promise<Outcome<string, 'FAILED'>>;

/** The options of `sampleCluster`. */
export interface SampleOptions {
  readonly by: RebalanceMetric;
  readonly durationMs: number;
  /** Proxies that are out of service, and therefore have no traffic. */
  readonly failedProxies: ReadonlySet<NodeAddress>;
  readonly fetchSlotStats: FetchSlotStats;
  readonly clock: Clock;
  /** Polled several times per second. Sampling fails once it returns true. */
  readonly isCancelled: () => boolean;
}

const TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 250;

/** Implements `FetchSlotStats` with a ten-second timeout. */
export async function fetchSlotStats(
  proxy: NodeAddress,
  args: readonly string[],
  access: ProxyAccess,
): ReturnType<FetchSlotStats> {
  const client = createProxyClient(proxy, access, TIMEOUT_MS, TIMEOUT_MS);
  const reply = await client.call(['UMCTL', 'SLOTSTATS', ...args]);
  client.destroy();
  if (reply.ok) return ok(getReplyText(reply.value) ?? '');
  const isOld = isUnknownSubcommand(reply.message);
  return err('FAILED', isOld ? 'it has no slot statistics; upgrade it' : reply.message);
}

/**
 * Scans the keys of all masters, and measures the traffic meanwhile if requested. A missing measurement would look
 * like an idle master, so any failure throws STATS_UNAVAILABLE.
 */
export async function sampleCluster(
  cluster: StoredCluster,
  given: SampleOptions,
): Promise<ClusterSample> {
  let isOver = false;
  const options = { ...given, isCancelled: () => isOver || given.isCancelled() };
  const shards = listShards(cluster);
  const masterProxies = new Set(shards.map(({ masterProxy }) => masterProxy));
  const proxies = cluster.proxies.filter(
    (proxy) => masterProxies.has(proxy) || !options.failedProxies.has(proxy),
  );
  try {
    const [memory, traffic] = await Promise.all([
      Promise.all(shards.map((shard) => scanMaster(shard, options))),
      options.by === 'traffic' ? measureTraffic(proxies, options) : null,
    ]);
    return { memory, traffic };
  } finally {
    isOver = true;
  }
}

async function scanMaster(
  { master, masterProxy }: Shard,
  options: SampleOptions,
): Promise<MemorySample> {
  const endMs = options.clock.monotonicMs() + options.durationMs;
  const slots = new Map<number, number>();
  let scannedKeys = 0;
  for (let cursor = '0'; ;) {
    const step = await query(masterProxy, ['MEMORY', master, cursor], parseSlotMemoryStep, options);
    for (const [slot, bytes] of step.slots) slots.set(slot, (slots.get(slot) ?? 0) + bytes);
    scannedKeys += step.scannedKeys;
    cursor = step.cursor;
    if (cursor === '0' || options.clock.monotonicMs() >= endMs) {
      return { ...step, slots, scannedKeys };
    }
  }
}

/** Subtracts the proxies' counters at the start from those at the end. */
async function measureTraffic(
  proxies: readonly NodeAddress[],
  options: SampleOptions,
): Promise<ClusterSample['traffic']> {
  const { clock, durationMs, isCancelled } = options;
  const accesses = new Float64Array(SLOT_COUNT);
  const addCounters = (sign: number): Promise<string[]> =>
    mapInBatches(proxies, async (proxy) => {
      const { bootId, slots } = await query(proxy, ['TRAFFIC'], parseSlotTraffic, options);
      for (const [slot, count] of slots) accesses[slot] = (accesses[slot] ?? 0) + sign * count;
      return bootId;
    });
  const startMs = clock.monotonicMs();
  const before = await addCounters(-1);
  while (clock.monotonicMs() - startMs < durationMs && !isCancelled()) {
    await sleep(clock, POLL_INTERVAL_MS);
  }
  const seconds = (clock.monotonicMs() - startMs) / 1000;
  const after = await addCounters(1);
  const restarted = proxies.find((_, index) => before[index] !== after[index]);
  if (restarted !== undefined) throw unavailable(restarted, 'it has restarted; try again');
  return { accesses: accesses.map((count) => Math.max(0, count)), seconds };
}

async function query<T>(
  proxy: NodeAddress,
  args: readonly string[],
  parse: (text: string) => T | null,
  options: SampleOptions,
): Promise<T> {
  if (options.isCancelled()) throw unavailable(proxy, 'the measurement was interrupted');
  const reply = await options.fetchSlotStats(proxy, args);
  if (!reply.ok) throw unavailable(proxy, reply.message);
  const value = parse(reply.value);
  if (value === null) throw unavailable(proxy, 'its reply is malformed');
  return value;
}

function unavailable(proxy: NodeAddress, reason: string): BrokerError {
  return new BrokerError('STATS_UNAVAILABLE', `cannot measure the load of ${proxy}: ${reason}`);
}
