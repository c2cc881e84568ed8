// Generates scenarios with transactions across shards.

import { SeededRandom } from '../engine/index.ts';
import type { Fault, Scenario } from '../scenario.ts';
import { planScenario } from './plan.ts';

/** What the transactions are exposed to. */
export const THEMES = [
  'failures',
  'switchovers',
  'migrations',
  'evictions',
  'power-losses',
] as const;

export type Theme = (typeof THEMES)[number];

/** Every server has a host of its own, so that a fault of one shard spares the others. */
const SPREAD = {
  shape: { shards: 3, replicas: 1 },
  hosts: [1, 1, 1, 1, 1, 1],
  zones: 1,
  second: undefined,
};

/** The model of a migration does not wait for the disks, so none accompanies a power loss. */
const PLANNED: readonly Fault['kind'][] = ['drain', 'balance', 'vacate'];

/** Without a theme, the scenario has no transactions. */
export function planSeed(theme: Theme | undefined, seed: number, length: number): Scenario {
  return theme === undefined
    ? planScenario(seed, length)
    : planTransactionScenario(theme, seed, length);
}

function planTransactionScenario(theme: Theme, seed: number, length: number): Scenario {
  const random = new SeededRandom(seed).fork();
  const base: Scenario = {
    ...planScenario(seed, length),
    durability: seed % 2 === 0 ? 'replicated' : 'replicated_strict',
    persistence: 'always',
    hasTransactions: true,
  };
  const withFaults = (
    plan: (faults: readonly Fault[]) => readonly Fault[],
  ): Scenario['incidents'] =>
    base.incidents.map((incident) => ({ idleMs: incident.idleMs, faults: plan(incident.faults) }));
  if (theme === 'failures') {
    const incidents = base.incidents.map((each) => ({ ...each, faults: keepData(each.faults) }));
    return { ...base, incidents };
  }
  if (theme === 'switchovers')
    return { ...base, ...SPREAD, incidents: withFaults(() => planSwitchover(random)) };
  if (theme === 'migrations')
    return { ...base, ...SPREAD, incidents: withFaults(() => planMigration(random)) };
  // A master that loses both a record and its memory of it cannot finish the transaction.
  if (theme === 'evictions')
    return {
      ...base,
      ...SPREAD,
      mayEvictRecords: true,
      incidents: withFaults(() => planEviction(random)),
    };
  return {
    ...base,
    persistence: 'everysec',
    incidents: withFaults((faults) => planPowerLoss(random, faults)),
  };
}

/** Leaves out the settings and faults that lose writes. */
function keepData(faults: readonly Fault[]): Fault[] {
  return faults
    .filter((fault) => fault.kind !== 'configure' || fault.field !== 'durability')
    .map((fault) => ('keepsDisk' in fault ? { ...fault, keepsDisk: true } : fault));
}

/** Makes the transactions with one shard slow, or loses their messages for a moment, without causing a failover. */
function planSlowShard(random: SeededRandom, shard: number, forMs: number): Fault[] {
  const link = { kind: 'link', target: { shard, role: 'master' }, from: 'all' } as const;
  const direction = random.pick(['in', 'out'] as const);
  return [
    { ...link, direction: 'both', fault: { mode: 'delay', delayMs: 100 }, at: 0, forMs },
    { ...link, direction, fault: { mode: 'reject' }, at: random.below(forMs), forMs: 60 },
  ];
}

/** A master is drained while it waits for another shard with locked keys. */
function planSwitchover(random: SeededRandom): Fault[] {
  const shard = random.below(SPREAD.shape.shards);
  const target = { shard, role: 'master' } as const;
  const drain: Fault = { kind: 'drain', target, at: 500 + random.below(500), forMs: 2000 };
  return [...planSlowShard(random, shard + 1, 2000), drain];
}

function planMigration(random: SeededRandom): Fault[] {
  const shape = { shards: 2 + random.below(2) };
  const reshape: Fault = { kind: 'reshape', shape, at: random.below(500), forMs: 0 };
  return [...planSlowShard(random, random.below(SPREAD.shape.shards), 4000), reshape];
}

function planEviction(random: SeededRandom): Fault[] {
  const eviction: Fault = { kind: 'eviction', seed: random.below(2 ** 30), at: 0, forMs: 4000 };
  return [...planSlowShard(random, random.below(SPREAD.shape.shards), 3000), eviction];
}

/** The second one may interrupt the repair after the first. */
function planPowerLoss(random: SeededRandom, others: readonly Fault[]): Fault[] {
  const first: Fault = { kind: 'power-loss', at: 1000 + random.below(2000), forMs: 1000 };
  const second = { ...first, at: first.at + first.forMs + random.below(5000) };
  const planned = others.filter(({ kind }) => PLANNED.includes(kind));
  return [
    ...planned,
    ...planSlowShard(random, random.below(7), first.at),
    first,
    ...(random.chance(0.5) ? [second] : []),
  ];
}
