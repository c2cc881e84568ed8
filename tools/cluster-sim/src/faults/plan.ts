// Generates a scenario from a seed.

import { DEFAULT_FAILURE_TIMEOUT_MS, type Durability } from '@undermoon/cluster-meta';
import { getToleranceMs, STALL_MS_MAX } from '../checks/tolerance.ts';
import { type LinkFault, SeededRandom } from '../engine/index.ts';
import type {
  Fault,
  FaultDetails,
  Incident,
  Scenario,
  ShardShape,
  Target,
  Transition,
} from '../scenario.ts';

type Setup = Omit<Scenario, 'incidents'>;

const SHARDS_MAX = 7;
const SERVERS_MAX = 6;
const HOUR_MS = 3_600_000;
/** From well below one lease to above every timeout of the protocol. */
const DURATIONS_MS = [20, 200, 700, 1200, 1200, 2000, 2000, 3000, 3000, 5000, 8000, 14_000, 24_000];
const DURABILITIES = ['async', 'replicated', 'replicated_strict'] as const;
const RESHAPE_TRANSITIONS: readonly Transition[] = [
  'handed-over',
  'server-added',
  'server-removed',
];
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
  'server-added',
];

/** Generates a scenario with this many incidents, about an hour apart. */
export function planScenario(seed: number, length: number): Scenario {
  const random = new SeededRandom(seed);
  const durability = DURABILITIES[seed % DURABILITIES.length] ?? 'async';
  // A backup from before a migration needs an operator, so only the other seeds restore the broker.
  const isScaling = random.chance(0.6);
  const setup: Setup = {
    seed,
    durability,
    maxLoss: random.pick([0, 2, 5, 30, 30]),
    ...planCluster(random, durability, isScaling),
    coordinators: random.pick([1, 2, 2, 3]),
    failureQuorum: random.pick([1, null]),
    leaseMs: random.pick([1000, 1000, 1000, 4000]),
    persistence: random.pick(['none', 'rdb', 'everysec', 'always'] as const),
    fullSyncMs: random.pick([100, 100, 800, 4000]),
    // With the shorter one, more of the faults cause a failover.
    failureTimeoutMs: random.pick([1200, DEFAULT_FAILURE_TIMEOUT_MS]),
  };
  const incidents = Array.from({ length }, () => planIncident(random, setup, isScaling));
  return {
    ...setup,
    incidents,
    ...(random.chance(0.4) && { second: planSecondCluster(random, setup) }),
  };
}

/** Few spares make it likely that a host that one cluster has given up repairs the other. */
function planSecondCluster(random: SeededRandom, { zones }: Setup): NonNullable<Setup['second']> {
  const shape = { shards: 1 + random.below(3), replicas: 1 };
  const drawHost = (): number => 1 + random.below(4);
  const hosts = [drawHost()];
  while (!hasCapacity(hosts, zones, shape.shards, shape.replicas)) hosts.push(drawHost());
  return { shape, hosts, spares: [drawHost()] };
}

/** Generates a scenario for a cache whose shape stays the same. Each host has at most two masters. */
export function planCacheScenario(seed: number, length: number): Scenario {
  const random = new SeededRandom(seed);
  const setup: Setup = {
    ...planScenario(seed, 0),
    durability: random.pick(['async', 'replicated'] as const),
    shape: { shards: 1 + random.below(4), replicas: 0 },
    second: undefined,
    isCache: true,
    hosts: [3, 3, 3],
    persistence: 'none',
  };
  const incidents = Array.from({ length }, () => {
    const { idleMs, faults } = planIncident(random, setup, false);
    // A drain moves masters, and a backup from before a recreation needs an operator.
    return {
      idleMs,
      faults: faults.filter(({ kind }) => kind !== 'drain' && kind !== 'broker-restored'),
    };
  });
  return { ...setup, incidents };
}

function planCluster(
  random: SeededRandom,
  durability: Durability,
  isScaling: boolean,
): Pick<Setup, 'shape' | 'hosts' | 'zones'> {
  const spares = random.pick(isScaling ? [0, 2, 2, 3] : [0, 0, 1, 2]);
  if (random.chance(0.2)) {
    const chunks = random.pick([1, 1, 1, 2, 2, 3]);
    const hosts = Array.from({ length: 2 * chunks + spares }, () => 2);
    return { shape: { chunks }, hosts, zones: random.pick([2, 3]) };
  }
  const zones = random.pick([1, 2, 3, 3]);
  const { shards, replicas } = planShape(random, durability);
  const drawHost = (): number => 1 + random.below(Math.min(shards + 2, SERVERS_MAX));
  const hosts = [drawHost()];
  while (!hasCapacity(hosts, zones, shards, replicas)) hosts.push(drawHost());
  hosts.push(...Array.from({ length: spares }, drawHost));
  return { shape: { shards, replicas }, hosts, zones };
}

function planShape(random: SeededRandom, durability: Durability): ShardShape {
  const shards = random.pick([1, 1, 2, 2, 3, 3, 1 + random.below(SHARDS_MAX), SHARDS_MAX]);
  const replicas = random.pick([durability === 'replicated_strict' ? 1 : 0, 1, 1, 2, 2, 2]);
  return { shards, replicas };
}

/** Plans an operator's change of the shape. A cluster of chunks is mostly scaled as such. */
function planChange(random: SeededRandom, setup: Setup, target: Target): FaultDetails {
  if (setup.second && random.chance(0.2)) return { kind: 'release' };
  if ('chunks' in setup.shape && random.chance(0.7)) return { kind: 'scale' };
  const { shards, replicas } = planShape(random, setup.durability);
  if (random.chance(0.2)) return { kind: 'vacate', target };
  return { kind: 'reshape', shape: random.pick([{ shards }, { replicas }, { shards, replicas }]) };
}

/** Checks whether each shard can have its servers on different hosts, spread evenly over the zones. */
function hasCapacity(
  hosts: readonly number[],
  zones: number,
  shards: number,
  replicas: number,
): boolean {
  const usable = Array.from({ length: zones }, () => 0);
  for (const [index, servers] of hosts.entries())
    usable[index % zones] = (usable[index % zones] ?? 0) + Math.min(servers, shards);
  const zoneMax = shards * Math.ceil((replicas + 1) / zones);
  return usable.reduce((sum, each) => sum + Math.min(each, zoneMax), 0) >= shards * (replicas + 1);
}

function planIncident(random: SeededRandom, setup: Setup, isScaling: boolean): Incident {
  const idleMs = Math.round(random.between(0.5, 1.5) * HOUR_MS);
  // Most faults hit one shard, because overlapping faults there are the most likely to expose bugs.
  const shard = random.below(SHARDS_MAX);
  const pickTarget = (): Target => {
    const server = { role: random.pick(['master', 'replica'] as const), replica: random.below(6) };
    if (random.chance(0.8)) return { shard, ...server };
    if (random.chance(0.2)) return { spare: random.below(SERVERS_MAX) };
    return { shard: random.below(SHARDS_MAX), ...server };
  };
  if (random.chance(0.15)) return { idleMs, faults: planHostFailures(random, setup, pickTarget) };
  const hasChange = isScaling && random.chance(0.6);
  const faults = Array.from({ length: random.pick([1, 2, 3, 3, 4, 5]) }, (_, index): Fault => {
    const details = planFault(random, setup, pickTarget());
    const forMs = Math.round(random.pick(DURATIONS_MS) * random.between(0.7, 1.3));
    if (index === 0 || random.chance(0.4)) return { ...details, at: random.below(2000), forMs };
    const after = random.pick(hasChange && random.chance(0.5) ? RESHAPE_TRANSITIONS : TRANSITIONS);
    return { ...details, after, at: random.pick([0, 0, 2, 10, 100, 500]), forMs };
  });
  if (random.chance(0.2)) faults.push(planDegradedHost(random, { shard, role: 'master' }));
  if (isScaling && random.chance(0.1))
    faults.push({ kind: 'add-host', servers: 1 + random.below(SERVERS_MAX), at: 0, forMs: 0 });
  // A second change may replace the first one halfway.
  for (const withinMs of hasChange ? random.pick([[1000], [1000], [1000, 4000]]) : [])
    faults.push({
      ...planChange(random, setup, pickTarget()),
      at: random.below(withinMs),
      forMs: 0,
    });
  return { idleMs, restoresBroker: !isScaling && random.chance(0.1), faults };
}

/** One host degrades and dies, or two die together or in turn. They stay down until the `tolerance` rule is checked. */
function planHostFailures(random: SeededRandom, setup: Setup, pickTarget: () => Target): Fault[] {
  const downMs = getToleranceMs(setup);
  const target = pickTarget();
  if (random.chance(0.2)) return [planDegradedHost(random, target, downMs)];
  if (random.chance(0.25)) {
    const cut = { fault: { mode: 'drop' }, reachesControl: true } as const;
    return [{ ...planDegradedHost(random, target, downMs), ...cut }];
  }
  const after = random.pick([
    null,
    null,
    'promoted',
    'took-over',
    'followed',
    'marked-out-of-sync',
  ] as const);
  const gapMs = after === null ? random.pick([0, random.below(2000), random.below(8000)]) : 5000;
  const loss = { kind: 'host-down', keepsDisk: random.chance(0.8) } as const;
  const second =
    after === null ? { at: STALL_MS_MAX + gapMs } : { after, at: random.pick([0, 10, 100]) };
  const fault = { mode: 'drop', isReplicationOnly: true } as const;
  return [
    { kind: 'link', target, from: 'partner', direction: 'out', fault, at: 1, forMs: STALL_MS_MAX },
    { ...loss, target, at: STALL_MS_MAX, forMs: gapMs + downMs },
    { ...loss, target: pickTarget(), ...second, forMs: downMs },
  ];
}

/** A host loses packets, or delays them, for 1 to 10 s, and then loses power for `downMs`. */
export function planDegradedHost(
  random: SeededRandom,
  target: Target,
  downMs = 15_000,
): Extract<Fault, { kind: 'host-degraded' }> {
  const degradedMs = Math.round(random.between(1000, 10_000));
  const fault = random.pick<LinkFault>([
    { mode: 'loss' },
    { mode: 'loss' },
    { mode: 'delay', delayMs: 400 },
  ]);
  const [keepsDisk, forMs] = [random.chance(0.5), degradedMs + downMs];
  return { kind: 'host-degraded', target, fault, degradedMs, keepsDisk, at: 0, forMs };
}

function planFault(random: SeededRandom, setup: Setup, target: Target): FaultDetails {
  const index = random.below(setup.coordinators);
  const direction = random.pick(['both', 'both', 'in', 'out'] as const);
  const mode = random.pick(['drop', 'drop', 'reject', 'reject', 'delay', 'loss'] as const);
  const fault: LinkFault =
    mode === 'delay' ? { mode, delayMs: random.pick([50, 300, 1500]) } : { mode };
  const peers = random.pick(['peers', 'partner'] as const);
  const link = { kind: 'link', target, direction, fault } as const;
  const weighted: readonly (readonly [weight: number, FaultDetails])[] = [
    [4, { kind: 'proxy-down', target }],
    [4, { kind: 'redis-down', target }],
    [4, { kind: 'host-down', target, keepsDisk: random.chance(0.8) }],
    [1, { kind: 'masters-down', target }],
    [1, { kind: 'zone-down', target }],
    [2, { kind: 'client-port-closed', target }],
    [1, { kind: 'proxy-frozen', target }],
    [1, { kind: 'redis-frozen', target }],
    [1, { kind: 'host-frozen', target }],
    [3, { ...link, from: 'all' }],
    [3, { ...link, from: peers }],
    [3, { ...link, from: peers, fault: { ...fault, isReplicationOnly: true } }],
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
