// Generates a scenario from a seed.

import { type LinkFault, SeededRandom } from '../engine/index.ts';
import type { Fault, FaultDetails, Incident, Scenario, Target, Transition } from '../scenario.ts';

type Setup = Omit<Scenario, 'incidents'>;

const HOUR_MS = 3_600_000;
/** From well below one lease to above every timeout of the protocol. */
const DURATIONS_MS = [20, 200, 700, 1200, 1200, 2000, 2000, 3000, 3000, 5000, 8000, 14_000, 24_000];
const DURABILITIES = ['async', 'async', 'replicated', 'replicated', 'replicated_strict'] as const;
const TRANSITIONS: readonly Transition[] = [
  'lease-requested',
  'lagging',
  'lagging',
  'mark-out-of-sync-requested',
  'marked-out-of-sync',
  'mark-in-sync-requested',
  'marked-in-sync',
  'promoted',
  'promoted',
  'took-over',
  'followed',
  'replaced',
];

/** Generates a scenario with this many incidents, about an hour apart. */
export function planScenario(seed: number, length: number): Scenario {
  const random = new SeededRandom(seed);
  const setup: Setup = {
    seed,
    durability: random.pick(DURABILITIES),
    maxLoss: random.pick([0, 2, 5, 30, 30]),
    chunks: random.pick([1, 1, 1, 2, 2, 3]),
    spares: random.pick([0, 0, 1, 2]),
    zones: random.pick([2, 3]),
    coordinators: random.pick([1, 2, 2, 3]),
    failureQuorum: random.pick([1, null]),
    leaseMs: random.pick([1000, 1000, 1000, 4000]),
    persistence: random.pick(['none', 'rdb', 'everysec', 'always'] as const),
    fullSyncMs: random.pick([100, 100, 800, 4000]),
  };
  // A backup from before a migration needs an operator.
  const isScaling = (setup.chunks > 1 || setup.spares > 1) && random.chance(0.6);
  const incidents = Array.from({ length }, () => planIncident(random, setup, isScaling));
  return { ...setup, incidents };
}

function planIncident(random: SeededRandom, setup: Setup, isScaling: boolean): Incident {
  // Most faults hit one shard, because overlapping faults there are the most likely to expose bugs.
  const pickShard = (): number => 2 * random.below(setup.chunks) + random.pick([0, 1]);
  const shard = pickShard();
  const pickTarget = (): Target => {
    const role = random.pick(['master', 'replica'] as const);
    if (random.chance(0.8)) return { shard, role };
    if (setup.spares > 0 && random.chance(0.3)) return { spare: random.below(setup.spares) };
    return { shard: pickShard(), role };
  };
  const hasMigration = isScaling && random.chance(0.5);
  const faults = Array.from({ length: random.pick([1, 2, 3, 3, 4, 5]) }, (_, index): Fault => {
    const details = planFault(random, setup, pickTarget());
    const forMs = Math.round(random.pick(DURATIONS_MS) * random.between(0.7, 1.3));
    if (index === 0 || random.chance(0.4)) return { ...details, at: random.below(2000), forMs };
    const after = hasMigration && random.chance(0.5) ? 'handed-over' : random.pick(TRANSITIONS);
    return { ...details, after, at: random.pick([0, 0, 2, 10, 100, 500]), forMs };
  });
  if (random.chance(0.2)) faults.push(planDegradedHost(random, { shard, role: 'master' }));
  if (hasMigration) faults.push({ kind: 'scale', at: random.below(1000), forMs: 0 });
  const idleMs = Math.round(random.between(0.5, 1.5) * HOUR_MS);
  return { idleMs, restoresBroker: !isScaling && random.chance(0.1), faults };
}

/** A host loses packets, or delays them, for 1 to 10 s, and then loses power. */
export function planDegradedHost(random: SeededRandom, target: Target): Fault {
  const degradedMs = Math.round(random.between(1000, 10_000));
  const fault = random.pick<LinkFault>([
    { mode: 'loss' },
    { mode: 'loss' },
    { mode: 'delay', delayMs: 400 },
  ]);
  const [keepsDisk, forMs] = [random.chance(0.5), degradedMs + 15_000];
  return { kind: 'host-degraded', target, fault, degradedMs, keepsDisk, at: 0, forMs };
}

function planFault(random: SeededRandom, setup: Setup, target: Target): FaultDetails {
  const index = random.below(setup.coordinators);
  const direction = random.pick(['both', 'both', 'in', 'out'] as const);
  const mode = random.pick(['drop', 'drop', 'reject', 'reject', 'delay', 'loss'] as const);
  const fault: LinkFault =
    mode === 'delay' ? { mode, delayMs: random.pick([50, 300, 1500]) } : { mode };
  const link = { kind: 'link', target, direction, fault } as const;
  const weighted: readonly (readonly [weight: number, FaultDetails])[] = [
    [4, { kind: 'proxy-down', target }],
    [4, { kind: 'redis-down', target }],
    [4, { kind: 'host-down', target, keepsDisk: random.chance(0.8) }],
    [1, { kind: 'masters-down', target }],
    [1, { kind: 'zone-down', target }],
    [1, { kind: 'proxy-frozen', target }],
    [1, { kind: 'redis-frozen', target }],
    [1, { kind: 'host-frozen', target }],
    [3, { ...link, from: 'all' }],
    [3, { ...link, from: 'partner' }],
    [3, { ...link, from: 'partner', fault: { ...fault, isReplicationOnly: true } }],
    [2, { ...link, from: 'control' }],
    [1, { ...link, from: 'first-coordinator' }],
    [1, { ...link, from: 'zones' }],
    [3, { kind: 'partition', seed: random.below(2 ** 30), density: random.pick([0.1, 0.3, 0.5]) }],
    [1, { kind: random.pick(['coordinator-down', 'coordinator-frozen'] as const), index }],
    [2, { kind: 'coordinator-stale', index }],
    [2, { kind: random.pick(['broker-down', 'control-down'] as const) }],
    [
      1,
      random.pick<FaultDetails>([
        { kind: 'balance' },
        { kind: 'broker-clock', byMs: random.below(400_000) - 200_000 },
      ]),
    ],
    [3, { kind: 'drain', target }],
    [1, { kind: 'configure', field: 'failover_max_loss', value: random.pick(['0', '1', '60']) }],
    [1, { kind: 'configure', field: 'durability', value: random.pick(DURABILITIES) }],
  ];
  return random.pick(
    weighted.flatMap(([weight, details]) => Array.from({ length: weight }, () => details)),
  );
}
