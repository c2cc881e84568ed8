import { expect, test } from 'vitest';
import { address, createHeartbeat, stable } from '../../test/fixtures.ts';
import { World, type SimulatedCoordinator } from '../../test/world.ts';
import { step } from './coordinator.ts';
import type { CoordinatorEffect } from './effect.ts';
import type { CoordinatorInput } from './event.ts';
import { isRoutineReply } from './pacing.ts';

const A = address('10.0.0.1:6001');
const B = address('10.0.0.2:6001');
const SPARE = address('10.0.0.3:6001');

function createIdleWorld(seed = 1): { world: World; coordinator: SimulatedCoordinator } {
  const world = new World(seed);
  world.offersWatch = true;
  for (const proxy of [A, B, SPARE]) world.addProxy(proxy);
  world.broker.createCluster('demo', [
    { proxies: [A, B], position: 'normal', parts: [[stable(0, 8191)], [stable(8192, 16_383)]] },
  ]);
  const coordinator = world.addCoordinator('c0');
  world.run(5000 + 99 * seed);
  expect(coordinator.state.pacing.isIdle).toBe(true);
  world.log.length = 0;
  return { world, coordinator };
}

function count(world: World, fields: Partial<CoordinatorEffect>): number {
  const matcher = expect.objectContaining(fields) as { asymmetricMatch(value: unknown): boolean };
  return world.log.filter(({ effect }) => matcher.asymmetricMatch(effect)).length;
}

test('an idle coordinator probes once per second, and does little else', () => {
  const { world } = createIdleWorld();
  let ticks = 0;
  world.onDeliver = (_, { kind }) => void (ticks += Number(kind === 'tick'));
  world.run(60_000);
  expect(ticks).toBe(60);
  expect(count(world, { kind: 'probe', address: A })).toBe(60);
  expect(count(world, { kind: 'watch-proxy', address: A })).toBe(3);
  expect(count(world, { kind: 'probe', address: SPARE })).toBe(60);
  expect(count(world, { kind: 'inspect' })).toBeLessThanOrEqual(3 * 6);
  expect(count(world, { kind: 'read-inventory', isBrief: false })).toBeLessThanOrEqual(6);
  const polls = world.log.filter(({ effect }) => effect.kind === 'read-inventory');
  const gapsMs = polls.slice(1).map(({ at }, index) => at - polls[index]!.at);
  expect(Math.max(...gapsMs)).toBeLessThanOrEqual(1100);
});

test.each([
  ['dead', 600, 50],
  ['frozen', 5000, 1000],
] as const)(
  'an idle coordinator reports a %s member %i ms after a probe that follows within %i ms',
  (mode, downMs, probeMs) => {
    for (let seed = 1; seed <= 10; seed++) {
      const { world } = createIdleWorld(seed);
      const failedAt = world.now;
      world.proxy(A).mode = mode;
      world.run(downMs + 2000);
      const report = world.log.find(({ effect }) => effect.kind === 'report-failure')!;
      expect(report.at - failedAt).toBeGreaterThanOrEqual(downMs - world.faults.delayMs);
      // The last 50 ms are one tick.
      expect(report.at - failedAt).toBeLessThanOrEqual(probeMs + downMs + 50);
    }
  },
);

test('a proxy of undermoon 0.6.2 cannot be watched, and is still probed five times per second', () => {
  const { world } = createIdleWorld();
  world.proxy(A).bootId = null;
  world.run(10_000);
  world.log.length = 0;
  world.run(10_000);
  expect(count(world, { kind: 'probe', address: A })).toBe(50);
});

test('a proxy whose heartbeat changes is inspected without the long pause', () => {
  const { world } = createIdleWorld();
  const proxy = world.proxy(A);
  proxy.leaseEpoch = proxy.replEpoch = proxy.clusterEpoch = 1000;
  world.run(2500);
  expect(world.notices('epoch-ahead')).toMatchObject([{ notice: { address: A } }]);
});

test('an idle coordinator sleeps through the copy of a migration, and wakes up at its end', () => {
  const { world, coordinator } = createIdleWorld();
  world.proxy(A).incomingMigration = 'running';
  world.run(5000);
  world.log.length = 0;
  world.run(10_000);
  expect(count(world, { kind: 'probe', address: A })).toBe(10);
  world.log.length = 0;
  world.proxy(A).incomingMigration = 'finished';
  world.run(200);
  expect(coordinator.state.pacing.isIdle).toBe(false);
  expect(count(world, { kind: 'inspect', address: A })).toBeGreaterThan(0);
});

test('routine replies have the same result together as one by one', () => {
  const { state: idle } = createIdleWorld().coordinator;
  const moment = { at: idle.pacing.nextTickAt, draw: 0.5 };
  const { state, effects } = step(idle, { kind: 'tick', ...moment });
  const replies = effects
    .filter((effect) => effect.kind === 'probe')
    .map(({ id, address: proxy }) => {
      const { heartbeat } = state.detector.targets.get(proxy)!;
      return { kind: 'probe-succeeded', id, address: proxy, heartbeat } as const;
    });
  expect(replies.filter((reply) => isRoutineReply(state, reply)).length).toBeGreaterThan(1);
  const apply = (inputs: readonly CoordinatorInput[]) =>
    inputs.reduce((from, input) => step(from, { ...input, ...moment }).state, state);
  expect(apply([{ kind: 'probes-repeated', replies }])).toEqual(apply(replies));
  const restarted = { ...replies[0]!, heartbeat: createHeartbeat({ bootId: 'other' }) };
  expect(isRoutineReply(state, restarted)).toBe(false);
});
