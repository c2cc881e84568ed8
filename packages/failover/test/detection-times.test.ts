import type { NodeAddress } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import { address, createOutOfSyncRequest, getNodeAddresses, stable } from './fixtures.ts';
import { World } from './world.ts';

const A = address('10.0.0.1:6001');
const B = address('10.0.0.2:6001');
const SPARES = [address('10.0.0.3:6001'), address('10.0.0.4:6001')];
const SEEDS = Array.from({ length: 10 }, (_, index) => index + 1);

function settledWorld(
  seed: number,
  coordinators: number,
  spares = SPARES,
  quorum = 1,
  offersWatch = false,
): World {
  const world = new World(seed, quorum);
  world.offersWatch = offersWatch;
  for (const proxy of [A, B, ...spares]) world.addProxy(proxy);
  world.broker.createCluster('demo', [
    { proxies: [A, B], position: 'normal', parts: [[stable(0, 8191)], [stable(8192, 16_383)]] },
  ]);
  for (let index = 0; index < coordinators; index++) world.addCoordinator(`c${index}`);
  world.run(5000 + world.random.next() * 1000);
  for (const proxy of [A, B, ...spares]) {
    expect(world.proxy(proxy).clusterEpoch).toBe(world.broker.document(proxy)?.epoch);
  }
  return world;
}

/** Creates a chunk for each pair of zone letters, and a spare for each single letter. */
function createZones(...groups: string[]): {
  world: World;
  getZone: (zone: string) => NodeAddress[];
} {
  const world = new World(1);
  const toAddress = (zone: string, index: number, half: number): NodeAddress =>
    address(`${zone}${index}-${half}:6001`);
  const proxies = groups.map((zones, index) =>
    zones.split('').map((zone, half) => toAddress(zone, index, half)),
  );
  for (const proxy of proxies.flat()) world.addProxy(proxy);
  const chunks = proxies
    .filter((group) => group.length === 2)
    .map(([first, second], index) => ({
      proxies: [first!, second!] as const,
      position: 'normal' as const,
      parts: [[stable(2 * index, 2 * index)], [stable(2 * index + 1, 2 * index + 1)]] as const,
    }));
  world.broker.createCluster('demo', chunks);
  world.addCoordinator('c0');
  world.run(2000);
  return { world, getZone: (zone) => proxies.flat().filter((proxy) => proxy.startsWith(zone)) };
}

function listFailedOver(world: World): NodeAddress[] {
  return world.notices('failover-done').map(({ notice }) => notice.address);
}

describe('the circuit breaker', () => {
  test('does not count dead spares: a zone with two members and two spares is failed over', () => {
    const { world, getZone } = createZones('ab', 'ab', 'a', 'a');
    for (const proxy of getZone('a')) world.proxy(proxy).mode = 'frozen';
    world.run(5400);
    expect(world.notices('circuit-breaker-opened')).toEqual([]);
    expect(listFailedOver(world).toSorted()).toEqual(getZone('a').slice(0, 2));
  });

  test('opens only when the silence of all proxies has lasted for the failure timeout', () => {
    const { world, getZone } = createZones('ab', 'ab');
    const proxies = [...getZone('a'), ...getZone('b')].map((each) => world.proxy(each));
    for (const proxy of proxies) proxy.mode = 'frozen';
    world.run(3000);
    expect(world.notices('circuit-breaker-opened')).toEqual([]);
    world.run(2400);
    expect(world.notices('circuit-breaker-opened')).toHaveLength(1);
  });

  test('does not delay proxies whose partner responds, and holds back the others', () => {
    const { world, getZone } = createZones('ab', 'ab', 'aa', 'aa');
    for (const proxy of getZone('a')) world.proxy(proxy).mode = 'frozen';
    world.run(5400);
    expect(world.notices('circuit-breaker-opened')).toMatchObject([
      { notice: { failing: expect.any(Number) as number, targets: 8 } },
    ]);
    expect(listFailedOver(world).toSorted()).toEqual(getZone('a').slice(0, 2));
    world.run(10_000);
    expect([...world.broker.reports.keys()].toSorted()).toEqual(getZone('a').slice(0, 2));
  });
});

describe('in virtual time, for many seeds', () => {
  test('new proxies get their metadata within 200 ms of the first tick', () => {
    for (const seed of SEEDS) {
      const world = new World(seed);
      for (const proxy of [A, B]) world.addProxy(proxy);
      world.broker.createCluster('demo', [
        { proxies: [A, B], position: 'normal', parts: [[stable(0, 9)], [stable(10, 16_383)]] },
      ]);
      world.addCoordinator('c0');
      world.run(200);
      expect(world.proxy(A).clusterEpoch, `seed ${seed}`).toBe(world.broker.epoch);
      expect(world.proxy(B).clusterEpoch, `seed ${seed}`).toBe(world.broker.epoch);
    }
  });

  test.each([
    ['dead', 600, 950],
    ['frozen', 5000, 6150],
  ] as const)('the partner of a %s proxy is promoted after %i to %i ms', (mode, minMs, maxMs) => {
    for (const seed of SEEDS) {
      const world = settledWorld(seed, 2, SPARES, 2);
      const failedAt = world.now;
      world.proxy(A).mode = mode;
      world.run(minMs - 5);
      expect(world.broker.reports.size, `seed ${seed}`).toBe(0);
      world.runUntil(failedAt + maxMs);
      const masters = world.proxy(B).meta!.nodes.filter((node) => node.role === 'master');
      expect(masters, `seed ${seed}`).toHaveLength(2);
    }
  });

  test('a quorum that shrinks after the report is noticed within 300 ms', () => {
    for (const seed of SEEDS) {
      const world = settledWorld(seed, 1, SPARES, 2);
      world.proxy(A).mode = 'dead';
      world.run(1500);
      expect(world.broker.failoverCalls, `seed ${seed}`).toBe(0);
      world.broker.quorum = 1;
      world.run(300);
      expect(listFailedOver(world), `seed ${seed}`).toEqual([A]);
    }
  });

  test('a dead Redis master is failed over after 0.8 to 1.2 s', () => {
    for (const seed of SEEDS) {
      const world = settledWorld(seed, 2, SPARES, 2);
      const diedAt = world.now;
      const [node] = getNodeAddresses(A);
      world.proxy(A).servers = () => [
        { node, problem: 'down', downForMs: world.now - diedAt, hasSynced: true },
      ];
      world.run(800);
      expect(world.broker.failoverCalls, `seed ${seed}`).toBe(0);
      world.run(400);
      const masters = world.proxy(B).meta!.nodes.filter(({ role }) => role === 'master');
      expect(masters, `seed ${seed}`).toHaveLength(2);
    }
  });

  test.each([true, false])(
    'a mark-out-of-sync request is confirmed within 300 ms although the partner hangs (watch: %s)',
    (offersWatch) => {
      for (const seed of SEEDS) {
        const world = settledWorld(seed, 1, SPARES, 1, offersWatch);
        // Without masters, B would be pushed to first.
        world.broker.clusters.get(world.broker.clusterOfProxy(A)!)!.chunks[0] = {
          proxies: [A, B],
          position: 'first',
          parts: [[stable(0, 8191)], [stable(8192, 16_383)]],
        };
        world.broker.touch('demo');
        world.run(2000);
        world.proxy(B).mode = 'frozen';
        world.proxy(A).requests = [createOutOfSyncRequest(A)];
        world.run(300);
        expect(world.proxy(A).requests, `seed ${seed}`).toEqual([]);
      }
    },
  );

  test('a pending mark-out-of-sync request and failover proceed within 300 ms when the broker returns after minutes', () => {
    const { world, getZone } = createZones('ab', 'cd');
    const [[a], [c], [d]] = ['a', 'c', 'd'].map(getZone) as [
      [NodeAddress],
      [NodeAddress],
      [NodeAddress],
    ];
    world.broker.isDown = true;
    world.proxy(a).requests = [createOutOfSyncRequest(a)];
    world.proxy(c).mode = 'dead';
    world.run(180_000);
    world.broker.isDown = false;
    world.run(300);
    expect(world.proxy(a).requests).toEqual([]);
    expect(world.proxy(d).meta!.nodes.every(({ role }) => role === 'master')).toBe(true);
    expect(world.notices('relay-failed')).toHaveLength(1);
    expect(world.notices('report-failed')).toHaveLength(1);
  });

  test('a pause of 0.8 s is not a failure', () => {
    for (const seed of SEEDS) {
      const world = settledWorld(seed, 2);
      world.proxy(A).mode = 'frozen';
      world.run(800);
      world.proxy(A).mode = 'up';
      world.run(5000);
      expect(world.notices('failure-reported'), `seed ${seed}`).toEqual([]);
    }
  });

  test('a proxy that rejects the password is announced once and not failed over', () => {
    const world = settledWorld(1, 1);
    world.proxy(A).mode = 'rejecting';
    world.run(20_000);
    expect(world.notices('probe-rejected')).toMatchObject([
      { notice: { address: A, message: 'NOAUTH' } },
    ]);
    expect(world.broker.reports.size).toBe(0);
  });

  test.each([
    ['boot-9', 300],
    [null, 1500],
  ])('a restarted proxy with the boot ID %s has its metadata within %i ms', (bootId, limitMs) => {
    for (const seed of SEEDS) {
      const world = settledWorld(seed, 1);
      if (bootId === null) world.proxy(B).bootId = null;
      world.run(1000);
      world.restart(B);
      world.proxy(B).bootId = bootId;
      world.run(limitMs);
      expect(world.proxy(B).clusterEpoch, `seed ${seed}`).toBe(world.broker.document(B)?.epoch);
      expect(world.proxy(B).replEpoch, `seed ${seed}`).toBe(world.broker.document(B)?.epoch);
    }
  });

  test.each([
    ['within 100 ms with a watch', true, 100],
    ['within 1.4 s without a watch', false, 1400],
  ])('a change reaches every proxy %s', (_, offersWatch, limitMs) => {
    for (const seed of SEEDS) {
      const isNew = offersWatch && seed === SEEDS[0];
      const world = settledWorld(seed, 2, SPARES, 1, offersWatch && !isNew);
      world.offersWatch = offersWatch;
      // Watches that failed before are tried again after a while.
      if (isNew) world.run(40_000);
      for (let round = 0; round < 3; round++) {
        world.broker.touch('demo');
        world.run(limitMs);
        for (const proxy of [A, B]) {
          expect(world.proxy(proxy).clusterEpoch, `seed ${seed}`).toBe(world.broker.epoch);
        }
      }
    }
  });

  test('sends no metadata while nothing changes', () => {
    const world = settledWorld(7, 2);
    const before = world.log.length;
    world.run(60_000);
    const kinds = new Set(world.log.slice(before).map(({ effect }) => effect.kind));
    const reads = ['read-inventory', 'watch', 'watch-proxy'];
    expect([...kinds].toSorted()).toEqual(['inspect', 'probe', ...reads]);
  });

  test('without a spare the partner takes over, and a spare that is added later is used', () => {
    const world = settledWorld(3, 1, []);
    world.proxy(A).mode = 'dead';
    world.run(10_000);
    expect(world.proxy(B).meta!.nodes.every((node) => node.role === 'master')).toBe(true);
    expect(listFailedOver(world)).toEqual([A]);
    expect(world.notices('failover-failed')).toEqual([]);
    const calls = world.broker.failoverCalls;
    world.run(60_000);
    expect(world.broker.failoverCalls - calls).toBeGreaterThan(2);
    expect(world.broker.failoverCalls - calls).toBeLessThan(8);
    expect(world.notices('spare-missing')).toHaveLength(1);
    world.addProxy(SPARES[0]!);
    world.run(20_000);
    expect(world.broker.clusterOfProxy(SPARES[0]!)).toBe('demo');
    expect(world.proxy(SPARES[0]!).meta?.clusterName).toBe('demo');
    expect(world.notices('proxy-replaced')).toMatchObject([
      { notice: { address: A, replacement: SPARES[0] } },
    ]);
  });

  test('a replaced proxy that returns gets the metadata of a free proxy', () => {
    const world = settledWorld(4, 2);
    world.proxy(A).mode = 'frozen';
    world.run(10_000);
    expect(world.broker.clusterOfProxy(A)).toBeNull();
    world.proxy(A).mode = 'up';
    world.run(3000);
    expect(world.notices('proxy-returned').some(({ notice }) => notice.address === A)).toBe(true);
    expect(world.proxy(A).meta).toMatchObject({ clusterName: null, address: A });
    expect(world.broker.failed.has(A)).toBe(true);
  });

  test('reports about a proxy stop counting once it recovers', () => {
    for (const seed of SEEDS) {
      // The quorum is two, and in the end only one of three coordinators cannot reach the proxy.
      const world = new World(seed, 2);
      for (const proxy of [A, B, ...SPARES]) world.addProxy(proxy);
      world.broker.createCluster('demo', [
        { proxies: [A, B], position: 'normal', parts: [[stable(0, 9)], [stable(10, 16_383)]] },
      ]);
      const first = world.addCoordinator('c0', { massFailurePercent: 100 });
      const second = world.addCoordinator('c1', { massFailurePercent: 100 });
      world.run(5000);
      first.isCutOff = true;
      world.run(10_000);
      expect(world.broker.reports.get(A)?.size, `seed ${seed}`).toBe(1);
      first.isCutOff = false;
      world.run(3000);
      expect(world.broker.reports.size, `seed ${seed}`).toBe(0);
      second.isCutOff = true;
      world.run(10_000);
      expect(world.broker.failoverCalls, `seed ${seed}`).toBe(0);
    }
  });

  test('frozen proxies do not delay a live one', () => {
    const world = new World(11);
    const crowd = Array.from({ length: 60 }, (_, index) => address(`10.1.0.${index + 1}:6001`));
    for (const proxy of [A, B, ...crowd]) world.addProxy(proxy);
    world.broker.createCluster('demo', [
      { proxies: [A, B], position: 'normal', parts: [[stable(0, 9)], [stable(10, 16_383)]] },
    ]);
    world.addCoordinator('c0');
    world.run(5000);
    for (const proxy of crowd.slice(0, 25)) world.proxy(proxy).mode = 'frozen';
    world.run(20_000);
    world.broker.touch('demo');
    world.run(2000);
    expect(world.proxy(A).clusterEpoch).toBe(world.broker.epoch);
    const dead = world.notices('failure-reported').map(({ notice }) => notice.address);
    expect(dead.toSorted()).toEqual(crowd.slice(0, 25).toSorted());
  });
});
