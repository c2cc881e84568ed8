// Generates a scenario from a seed.

import { SeededRandom } from '../engine/index.ts';
import type { Fault, HostRole, Scenario, Incident } from '../scenario.ts';

const HOUR_MS = 3_600_000;
const QUIET_MS = { low: 0.5 * HOUR_MS, high: 1.5 * HOUR_MS };

/** Generates a scenario of about `hours` hours with one incident per hour. */
export function planScenario(seed: number, hours: number): Scenario {
  const random = new SeededRandom(seed);
  const chunks = random.chance(0.6) ? 1 : 2;
  const coordinators = random.pick([1, 2, 2, 3]);
  const base = {
    seed,
    chunks,
    spares: random.pick([0, 0, 1, 1, 2]),
    coordinators,
    failureQuorum: random.chance(0.6) ? 1 : Math.floor(coordinators / 2) + 1,
    persistence: random.pick(['aof', 'aof', 'rdb', 'none'] as const),
    fullSyncMs: random.pick([200, 2000, 12_000]),
  };
  const incidents = Array.from({ length: Math.round(hours) }, () => planIncident(random, base));
  return { ...base, incidents };
}

type Base = Omit<Scenario, 'incidents'>;

function planIncident(random: SeededRandom, base: Base): Incident {
  const count = random.pick([1, 1, 2, 2, 3]);
  // Target one chunk, because overlapping faults there are the most likely to expose bugs.
  const chunk = random.below(base.chunks);
  const faults = Array.from({ length: count }, () => planFault(random, base, chunk));
  return { quietMs: Math.round(random.between(QUIET_MS.low, QUIET_MS.high)), faults };
}

function planFault(random: SeededRandom, base: Base, chunk: number): Fault {
  const at = random.below(12_000);
  // Durations range from well below the failure detection time to well above it.
  const forMs = random.pick([300, 1500, 3000, 5000, 10_000, 25_000]) + random.below(1000);
  const time = { at, forMs };
  const isSpare = base.spares > 0 && random.chance(0.1);
  const host: HostRole = isSpare
    ? { spare: random.below(base.spares) }
    : { chunk, half: random.chance(0.5) ? 0 : 1 };
  return random.chance(0.75)
    ? planHostFault(random, base, { ...time, host })
    : planControlFault(random, base, time);
}

interface FaultTime {
  readonly at: number;
  readonly forMs: number;
}

function planHostFault(
  random: SeededRandom,
  { persistence }: Base,
  base: FaultTime & { readonly host: HostRole },
): Fault {
  const server = random.chance(0.5) ? 0 : 1;
  const way = random.pick(['both', 'both', 'in', 'out'] as const);
  const chunk = 'chunk' in base.host ? base.host.chunk : 0;
  const { at, forMs } = base;
  const faults: readonly Fault[] = [
    { ...base, kind: 'proxy-down' },
    { ...base, kind: 'redis-down', server },
    { ...base, kind: 'host-down', keepsDisk: persistence !== 'none' },
    { ...base, kind: 'host-down', keepsDisk: persistence !== 'none' },
    { ...base, kind: 'proxy-frozen' },
    { ...base, kind: 'redis-frozen', server },
    { ...base, kind: 'host-suspended' },
    { ...base, kind: 'cut', from: 'all', way },
    { ...base, kind: 'cut', from: 'control', way },
    { ...base, kind: 'cut', from: 'members', way },
    { ...base, kind: 'slow', delayMs: random.below(400), lossRatio: random.between(0, 0.3) },
    { at, forMs, kind: 'switch-down', chunk },
    ...(persistence === 'aof' ? [{ at, forMs, kind: 'power-cut', chunk } as const] : []),
  ];
  return random.pick(faults);
}

function planControlFault(random: SeededRandom, base: Base, time: FaultTime): Fault {
  const index = random.below(base.coordinators);
  const way = random.pick(['both', 'in', 'out'] as const);
  const faults: readonly Fault[] = [
    { ...time, kind: 'coordinator-down', index },
    { ...time, kind: 'coordinator-cut', index, way },
    { ...time, kind: 'broker-down' },
    { ...time, kind: 'control-down' },
    { ...time, kind: 'broker-restored' },
    { ...time, kind: 'broker-clock', byMs: random.pick([-1, 1]) * random.below(200_000) },
    { ...time, kind: 'balance' },
  ];
  return random.pick(faults);
}
