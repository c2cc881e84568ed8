// Chooses random faults. A plan refers to hosts by their role at the time of the fault, so that it keeps hitting
// members after spares have replaced them.
import type { SeededRandom } from '@undermoon/testkit';
import type { Timeouts } from './data-host.ts';
import { type Degradation, planDegradation } from './degrade.ts';
import { type HostLoss, planHostLoss } from './host-failures.ts';
import {
  type Counts,
  DATA_HOSTS,
  getReplicasMin,
  listScalingTargets,
  type Shape,
} from './shapes.ts';

/** The data hosts are followed by the broker and two coordinators. */
const HOSTS = Array.from({ length: DATA_HOSTS + 3 }, (_, index) => index);
const MIN_DURATION_MS = 300;
const MAX_DURATION_MS = 5000;
/** Shorter than the defaults, so that faults can outlast every deadline without making a round much longer. */
export const SHORT_TIMEOUTS: Timeouts = { failureTimeoutMs: 1500, replacementDelayMs: 4000 };
/** Added to some faults. It exceeds the longest wait of a command, and the time until a silent server is replaced. */
const LONG_EXTRA_MS = 9500;
const LONG_PROBABILITY = 0.15;
/** Faults come in bursts. Without pauses, replicas would rarely be in sync, and there would be few failovers to test. */
const MAX_GAP_MS = 600;
const PAUSE_MS = 3000;
const PAUSE_PROBABILITY = 0.25;

/** The relative frequency of each fault. */
const WEIGHTS = {
  'partition-drop': 5,
  'partition-drop-replies': 2,
  'partition-reject': 4,
  'delay-replication': 4,
  'packet-loss': 4,
  'delay-host': 2,
  'pause-host': 2,
  'fill-disk': 8,
  'crash-redis': 3,
  'crash-proxy': 2,
  'crash-host': 3,
  'crash-broker': 1,
  'crash-coordinator': 1,
  'freeze-redis': 2,
  'freeze-proxy': 2,
  'freeze-host': 2,
  'freeze-broker': 1,
  'freeze-coordinator': 1,
  drain: 3,
  scale: 4,
} as const;

/**
 * The themes of rounds, and the faults that each one omits. A master may run without its replica at any time, so
 * these combinations could destroy the last copy of a write.
 */
const OMITTED = {
  crash: ['fill-disk'],
  loss: ['fill-disk'],
  // Starts with the loss of as many hosts as the shape tolerates.
  tolerance: ['fill-disk'],
  // A restarted replica is no longer known to be in sync, and a full disk makes a replica exit.
  wipe: ['fill-disk', 'crash-redis', 'crash-host'],
  // With a full disk, the latest writes are only in memory.
  disk: ['crash-redis', 'crash-host'],
} as const;

/** After `wipe-…`, Redis restarts empty. After `lose-…`, the victim never returns. */
export type FaultType =
  | keyof typeof WEIGHTS
  | `wipe-${'redis' | 'host'}`
  | `lose-${'redis' | 'host' | 'coordinator'}`;

/** The latest position in a plan of the fault that never heals. */
const LOSS_INDEX_MAX = 30;

export interface Fault extends Degradation {
  readonly type: FaultType;
  /** Time since the start of the round. */
  readonly atMs: number;
  readonly durationMs: number;
  /** Index into `ChaosCluster.listHostsByRole`. */
  readonly host: number;
  /** Selects a Redis server or a coordinator, modulo their number. */
  readonly instance: number;
  /** For `delay-replication`. */
  readonly delayMs: number;
  /** For `scale`. */
  readonly target: Counts;
  /** For partitions: the blocked links, as pairs of host indexes. */
  readonly links: readonly (readonly [from: number, to: number])[];
}

export interface Plan {
  /** Precedes the faults, and must be survived without an operator. */
  readonly hostLoss: HostLoss | null;
  readonly faults: readonly Fault[];
}

/**
 * Plans one round of overlapping faults. Data is wiped only by the first fault, while the cluster is healthy. At most
 * one fault never heals. That one may take the last copy of a write with it, and then the shard must wait for an operator.
 * Data is destroyed only in rounds whose shards have replicas throughout.
 */
export function planFaults(
  random: SeededRandom,
  shape: Shape,
  durability: string,
  count: number,
): Plan {
  const harmless = ['crash', 'disk'] as const;
  const theme = random.pick(
    shape.replicas === 0 ? harmless : ([...harmless, 'loss', 'wipe', 'tolerance'] as const),
  );
  const losses = { crash: 0, disk: 0, wipe: 0, loss: 1, tolerance: shape.replicas }[theme];
  const replicasMin = losses > 0 || theme === 'wipe' ? 1 : getReplicasMin(durability);
  const targets = listScalingTargets(shape, replicasMin, losses);
  const hostLoss = theme === 'tolerance' ? planHostLoss(random, losses) : null;
  const copies = shape.layout === 'chunks' ? shape.shards : shape.shards * (shape.replicas + 1);
  const members = Math.min(DATA_HOSTS, copies);
  const omitted: readonly FaultType[] = OMITTED[theme];
  const types = (Object.keys(WEIGHTS) as (keyof typeof WEIGHTS)[])
    .filter((type) => !omitted.includes(type))
    .flatMap((type) => Array.from({ length: WEIGHTS[type] }, () => type));
  const lossIndex = random.int(LOSS_INDEX_MAX + 1);
  const listChoices = (index: number): readonly FaultType[] => {
    if (theme === 'wipe' && index === 0) return ['wipe-redis', 'wipe-host'];
    if (theme !== 'loss' || index !== lossIndex) return types;
    return ['lose-host', 'lose-host', 'lose-host', 'lose-redis', 'lose-coordinator'];
  };
  let nextAtMs = 0;
  const faults = Array.from({ length: count }, (_, index): Fault => {
    const type = random.pick(listChoices(index));
    const host = random.int(random.chance(0.75) ? members : DATA_HOSTS);
    const atMs = nextAtMs;
    nextAtMs += random.int(MAX_GAP_MS) + (random.chance(PAUSE_PROBABILITY) ? PAUSE_MS : 0);
    // Most faults end at about the time at which the cluster reacts to them.
    const extraMs = Math.min(
      random.int(MAX_DURATION_MS - MIN_DURATION_MS),
      random.int(MAX_DURATION_MS),
    );
    return {
      type,
      atMs,
      durationMs: MIN_DURATION_MS + extraMs + (random.chance(LONG_PROBABILITY) ? LONG_EXTRA_MS : 0),
      host,
      instance: random.int(12),
      target: random.pick(targets),
      delayMs: random.pick([20, 50, 100, 200, 500]),
      ...planDegradation(random),
      links: type.startsWith('partition') ? planLinks(random, host, shape) : [],
    };
  });
  return { hostLoss, faults };
}

/** Chooses a partition matrix. It always separates `host` from a partner, its neighbor in the list of hosts, in at least one direction. */
function planLinks(random: SeededRandom, host: number, { layout }: Shape): Fault['links'] {
  const isFirst = layout === 'chunks' ? host % 2 === 0 : host === 0 || random.chance(0.5);
  const partner = isFirst ? host + 1 : host - 1;
  const side = new Set(
    HOSTS.filter((other) => other === host || (other !== partner && random.chance(0.4))),
  );
  const density = random.pick([0.1, 0.3, 0.6]);
  const isBlocked = random.pick<(from: number, to: number) => boolean>([
    // Two zones.
    (from, to) => side.has(from) !== side.has(to),
    // Two zones, of which only one can open connections to the other.
    (from, to) => side.has(from) && !side.has(to),
    // One host that reaches only some of the others.
    (from, to) => (from === host && !side.has(to)) || (to === host && !side.has(from)),
    // One host that loses its partner and the control plane.
    (from, to) =>
      [from, to].includes(host) && [from, to].some((end) => end === partner || end >= DATA_HOSTS),
    // One host that reaches only the control plane.
    (from, to) =>
      [from, to].includes(host) && [from, to].every((end) => end < DATA_HOSTS || end === partner),
    // Arbitrary links.
    (from, to) => (from === host && to === partner) || random.chance(density),
  ]);
  return HOSTS.flatMap((from) =>
    HOSTS.filter((to) => from !== to && isBlocked(from, to)).map((to) => [from, to] as const),
  );
}
