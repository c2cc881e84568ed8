import { DEFAULT_FAILURE_TIMEOUT_MS } from '@undermoon/cluster-meta';
import { isLongTier, sizeForTier } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import type { Violation } from '../src/checks/rule.ts';
import { SeededRandom } from '../src/engine/index.ts';
import { planCacheScenario, planDegradedHost, planScenario } from '../src/faults/plan.ts';
import type { run, RunResult } from '../src/run.ts';
import type { Fault, Scenario, Target } from '../src/scenario.ts';
import { bundle } from './bundle.ts';
import {
  CACHE,
  createPool,
  DEATH,
  HOST_LOSS,
  ISOLATE,
  LINK,
  MASTER,
  MUTANTS,
  PATIENT,
  REPLACEMENT,
  SLOW_DEATH,
  STALL,
  STRICT_AFTER_STALL,
  TWO_REPLICAS,
} from './mutants.ts';

const SETUP: Omit<Scenario, 'incidents'> = {
  seed: 1,
  durability: 'replicated',
  maxLoss: 30,
  shape: { chunks: 1 },
  hosts: [2, 2],
  zones: 2,
  coordinators: 1,
  failureQuorum: 1,
  leaseMs: 1000,
  // Shorter than the default, so that short faults cause failovers.
  failureTimeoutMs: 1200,
  persistence: 'none',
  fullSyncMs: 100,
};

const WITH_SPARES = { hosts: [2, 2, 2, 2] };

const { run: runOriginal } = await bundle([]);

describe('the simulated cluster', () => {
  it('violates no rule in random incidents', { timeout: 120_000 }, () => {
    const results = listSeeds(sizeForTier({ full: 3, long: 8 })).map((seed) =>
      runOriginal(planScenario(seed, 6)),
    );
    expect(results.map(({ violation }) => violation)).toEqual(results.map(() => null));
    for (const name of ['promotions', 'outOfSyncMarks', 'acknowledged'] as const) {
      expect(
        results.some(({ counts }) => counts[name] > 0),
        `no ${name}`,
      ).toBe(true);
    }
  });

  it('violates no rule of a cache in random incidents', { timeout: 240_000 }, () => {
    const results = listSeeds(sizeForTier({ full: 2, long: 8 })).map((seed) =>
      runOriginal(planCacheScenario(seed, 6)),
    );
    expect(results.map(({ violation }) => violation)).toEqual(results.map(() => null));
    expect(results.some(({ counts }) => counts.promotions > 0)).toBe(true);
  });

  const ONE_REPLICA = { shape: { shards: 3, replicas: 1 }, hosts: [2, 2, 2], zones: 1 };
  const SECOND_DEATH = { ...DEATH, after: 'took-over', at: 0 } as const;

  // Where a shard does not recover, it waits for the host, which is down for more than 15 s.
  it.each<[string, boolean, Partial<Scenario>, readonly Fault[]]>([
    ['no replica, a host dies', false, { shape: { shards: 2, replicas: 0 } }, [DEATH]],
    ['a cache, a host dies', true, CACHE, [DEATH]],
    ['one replica, a host dies', true, ONE_REPLICA, [DEATH]],
    ['one replica, a host degrades first', true, PATIENT, [{ ...SLOW_DEATH, forMs: 30_000 }]],
    [
      'one replica, a host degrades for longer than the failure timeout',
      false,
      ONE_REPLICA,
      [SLOW_DEATH],
    ],
    [
      'one replica and async, a host degrades first',
      true,
      { ...ONE_REPLICA, durability: 'async' },
      [SLOW_DEATH],
    ],
    ['two replicas, a host degrades first', true, TWO_REPLICAS, [SLOW_DEATH]],
    ['two replicas, two hosts die in turn', true, TWO_REPLICAS, [DEATH, SECOND_DEATH]],
  ])('with %s, recovers by itself: %s', (_, recovers, setup, faults) => {
    const incidents = [{ idleMs: 0, faults }];
    const { violation, counts, longestOutageMs } = runOriginal({ ...SETUP, ...setup, incidents });
    expect(violation).toBeNull();
    expect(longestOutageMs < 15_000).toBe(recovers);
    expect(counts.toleratedFailures > 0).toBe(recovers);
  });

  it.each(['async', 'replicated', 'replicated_strict'] as const)(
    'with %s, moves the master of a proxy that accepts no clients within 8 s, and loses nothing',
    (durability) => {
      const fault = { kind: 'client-port-closed', target: MASTER, at: 0, forMs: 8000 } as const;
      const setup = { ...SETUP, durability, coordinators: 3, failureQuorum: null };
      const { violation, counts } = runOriginal({
        ...setup,
        incidents: [{ idleMs: 0, faults: [fault] }],
      });
      expect(violation).toBeNull();
      expect(counts).toMatchObject({ promotions: 1, lost: 0 });
    },
  );

  it('resumes a restarted master whose replica is dead and out of sync', () => {
    const faults: Fault[] = [
      { kind: 'redis-down', target: { shard: 0, role: 'replica' }, at: 0, forMs: 20_000 },
      { kind: 'redis-down', target: MASTER, at: 5000, forMs: 500 },
    ];
    const { violation, longestOutageMs } = runOriginal({
      ...SETUP,
      persistence: 'everysec',
      incidents: [{ idleMs: 0, faults }],
    });
    expect(violation).toBeNull();
    expect(longestOutageMs).toBeLessThan(5000);
  });

  it('reaches a new shape although a host fails on the way', () => {
    const faults: Fault[] = [
      { kind: 'reshape', shape: { shards: 3, replicas: 2 }, at: 0, forMs: 0 },
      { ...HOST_LOSS, after: 'server-added', forMs: 4000 },
    ];
    const setup = { shape: { shards: 2, replicas: 1 }, hosts: [3, 3, 3], zones: 1 };
    const { violation, counts } = runOriginal({
      ...SETUP,
      ...setup,
      incidents: [{ idleMs: 0, faults }],
    });
    expect(violation).toBeNull();
    expect(counts.shapeChanges).toBe(1);
  });

  it.each([1, 2, 3, 4])(
    'repairs a cluster with a host of %i servers that the other has replaced, once it is released',
    (servers) => {
      const release = { kind: 'release', at: 21_000, forMs: 0 } as const;
      const incidents = [
        {
          idleMs: 0,
          faults: [REPLACEMENT, release, { ...REPLACEMENT, target: MASTER, at: 22_000 }],
        },
      ];
      const { violation, counts } = runOriginal({ ...SETUP, ...createPool(servers), incidents });
      expect(violation).toBeNull();
      expect(counts.addedServers).toBe(2);
    },
  );

  it('is deterministic for a seed', () => {
    const trace = (): readonly string[] => {
      const lines: string[] = [];
      runOriginal(planScenario(3, 3), (line) => lines.push(line));
      return lines;
    };
    const lines = trace();
    expect(lines.length).toBeGreaterThan(50);
    expect(trace()).toEqual(lines);
  });

  it(
    'keeps the keys at the source if the solo destination of a migration loses the slots',
    { timeout: 60_000 },
    () => {
      const target = { shard: 2, role: 'master' } as const;
      const fault = { mode: 'reject', isReplicationOnly: true } as const;
      const faults: Fault[] = [
        { kind: 'scale', at: 0, forMs: 0 },
        { kind: 'link', target, from: 'partner', direction: 'both', fault, at: 1, forMs: 25_000 },
        { kind: 'coordinator-stale', index: 0, after: 'handed-over', at: 0, forMs: 1900 },
        { kind: 'redis-down', target, after: 'handed-over', at: 1500, forMs: 20 },
      ];
      const scenario = { ...SETUP, ...WITH_SPARES, incidents: [{ idleMs: 0, faults }] };
      const seeds = listSeeds(12);
      expect(seeds.flatMap((seed) => runOriginal({ ...scenario, seed }).violation ?? [])).toEqual(
        [],
      );
    },
  );

  it.each([
    ['the replica is reachable', 5000, 6000],
    ['the replica returns later', 5000, 14_000],
    ['the master has lost all of its markers', 1900, 4000],
  ])(
    'keeps `replicated` writes if `async` is set while the master is off, and %s',
    { timeout: 60_000 },
    (_, lossAt, returnAt) => {
      const faults: Fault[] = [
        // The master goes solo, but its replica keeps replicating.
        { kind: 'proxy-down', target: { ...MASTER, role: 'replica' }, at: 0, forMs: returnAt },
        {
          kind: 'configure',
          field: 'durability',
          value: 'replicated',
          at: 1500,
          forMs: lossAt - 1000,
        },
        { ...HOST_LOSS, at: lossAt, forMs: 4000 },
      ];
      const setup = { ...SETUP, durability: 'async', maxLoss: 0, persistence: 'everysec' } as const;
      const incidents = [{ idleMs: 0, faults }];
      expect(
        listSeeds(4).flatMap((seed) => runOriginal({ ...setup, seed, incidents }).violation ?? []),
      ).toEqual([]);
    },
  );

  // These test the simulator rather than the product.
  it.runIf(isLongTier()).each(MUTANTS.map((mutant) => [mutant.name, mutant] as const))(
    'catches the mutant in which %s',
    { timeout: 60_000 },
    async (_, mutant) => {
      const scenario = {
        ...SETUP,
        ...mutant.setup,
        incidents: [{ idleMs: 0, faults: mutant.faults }],
      };
      const listViolations = (runOne: typeof run): Violation[] =>
        listSeeds(mutant.seeds ?? 1).flatMap(
          (seed) => runOne({ ...scenario, seed }).violation ?? [],
        );
      expect(listViolations(runOriginal)).toEqual([]);
      const rules = listViolations((await bundle(mutant.patches)).run).map(({ rule }) => rule);
      expect(rules).toContain(mutant.violates);
    },
  );
});

describe.each(['async', 'replicated', 'replicated_strict'] as const)(
  'a stall with the default failure timeout and %s',
  { timeout: 120_000 },
  (durability) => {
    const ONE_REPLICA = { ...TWO_REPLICAS, shape: { shards: 1, replicas: 1 } };
    const DRAIN: Fault = { kind: 'drain', target: MASTER, at: 300, forMs: 13_000 };
    const STALLS = [MASTER, { ...MASTER, role: 'replica' } as const].flatMap((target): Fault[] => [
      { kind: 'proxy-frozen', target, at: 0, forMs: 4000 },
      { kind: 'host-frozen', target, at: 0, forMs: 4000 },
      { kind: 'redis-frozen', target, at: 0, forMs: target === MASTER ? 12_000 : 4000 },
      { ...LINK, target, from: 'all', forMs: 4000 },
      { ...LINK, target, from: 'peers', forMs: 4000 },
    ]);
    const SETUPS = isLongTier() ? [ONE_REPLICA, TWO_REPLICAS] : [TWO_REPLICAS];

    function simulate(setup: Partial<Scenario>, faults: readonly Fault[]): RunResult {
      const settings = { durability, failureTimeoutMs: DEFAULT_FAILURE_TIMEOUT_MS };
      const result = runOriginal({
        ...SETUP,
        ...setup,
        ...settings,
        incidents: [{ idleMs: 0, faults }],
      });
      expect(result.violation).toBeNull();
      return result;
    }

    it.each(SETUPS)('causes no failover and fails no write: $shape', (setup) => {
      for (const stall of STALLS) {
        const { counts } = simulate(setup, [stall]);
        expect({ stall, ...counts }).toMatchObject({
          stall,
          promotions: 0,
          failedWrites: 0,
          lost: 0,
        });
      }
    });

    it.each(SETUPS)('fails no write during a switchover: $shape', (setup) => {
      const results = STALLS.flatMap((stall) =>
        [50, 299].map((at) => ({
          stall,
          at,
          ...simulate(setup, [DRAIN, { ...stall, at }]).counts,
        })),
      );
      expect(results.filter(({ failedWrites, lost }) => failedWrites + lost > 0)).toEqual([]);
      expect(results.some(({ graceWrites }) => graceWrites > 0)).toBe(true);
    });

    it('waits only once if the other replica turns out to be ahead', () => {
      const results = [0, 1].map((replica) => {
        const target = { ...MASTER, role: 'replica', replica } as const;
        const behind = { ...STALL, target, direction: 'in', at: 1, forMs: 150 } as const;
        return simulate(TWO_REPLICAS, [behind, { ...HOST_LOSS, at: 150, forMs: 12_000 }]);
      });
      expect(results.some(({ counts }) => counts.promotions === 2)).toBe(true);
      for (const { longestOutageMs } of results) expect(longestOutageMs).toBeLessThan(7000);
    });

    it.each(SETUPS)('causes one failover within 7 s if it lasts: $shape', (setup) => {
      const stall = { kind: 'host-frozen', target: MASTER, at: 0, forMs: 30_000 } as const;
      const { counts, longestOutageMs } = simulate(setup, [stall]);
      expect(counts.promotions).toBe(1);
      expect(longestOutageMs).toBeLessThan(7000);
    });
  },
);

describe.each([1, 2])('a `replicated` master that loses its %i replicas', (replicas) => {
  const hit = (fault: Fault & { target: Target }): Fault[] =>
    listSeeds(replicas).map((replica) => ({
      ...fault,
      target: { ...MASTER, role: 'replica', replica },
    }));
  const LASTING = { target: MASTER, at: 0, forMs: 20_000 };

  it.each<[string, number, Fault[]]>([
    ['their servers stall', 1500, hit({ ...LASTING, kind: 'redis-frozen' })],
    ['their servers crash', 1500, hit({ ...LASTING, kind: 'redis-down' })],
    ['their proxies crash', 1500, hit({ ...LASTING, kind: 'proxy-down' })],
    ['their hosts fall silent', 3000, hit(DEATH as typeof HOST_LOSS)],
    // With two replicas, the coordinators fail the master over.
    [
      'it is cut off from them',
      replicas === 1 ? 6000 : 12_500,
      [{ ...LINK, ...LASTING, from: 'peers' }],
    ],
  ])('resumes its writes if %s, within %i ms', (_, limitMs, faults) => {
    const setup = { ...SETUP, ...PATIENT, shape: { shards: 1, replicas } };
    const { violation, longestWritePauseMs } = runOriginal({
      ...setup,
      incidents: [{ idleMs: 0, faults }],
    });
    expect(violation).toBeNull();
    expect(longestWritePauseMs).toBeLessThan(limitMs);
  });
});

describe('a lagging replica', { timeout: 60_000 }, () => {
  function simulate(faults: readonly Fault[], setup: Partial<Scenario> = {}): RunResult {
    const incidents = [{ idleMs: 0, faults }];
    const result = runOriginal({ ...SETUP, durability: 'async', ...setup, incidents });
    expect(result.violation).toBeNull();
    return result;
  }

  it.each(['async', 'replicated_strict'] as const)(
    'takes over from a host that degrades and then dies, with %s',
    (durability) => {
      // Replicas that are merely slow often stay in sync, so some masters lose theirs entirely.
      const cut = { fault: { mode: 'drop' }, reachesControl: true } as const;
      const results = listSeeds(9).map((seed) =>
        simulate([{ ...planDegradedHost(new SeededRandom(seed), MASTER), ...(seed <= 2 && cut) }], {
          seed,
          durability,
        }),
      );
      const outages = results
        .map(({ longestOutageMs }) => longestOutageMs)
        .toSorted((a, b) => a - b);
      expect(results.some(({ counts }) => counts.laggingPromotions > 0)).toBe(true);
      expect(outages[Math.floor(outages.length / 2)]).toBeLessThanOrEqual(6000);
      // The host stays down for 15 s.
      expect(outages.at(-1)).toBeLessThan(12_000);
    },
  );

  const LONG_STALL: Fault = { ...STALL, forMs: 20_000 };
  const LOSS: Fault = { ...HOST_LOSS, at: 5000 };

  it('is promoted within the window, and loses writes only with async', () => {
    const { counts, longestLossLeases } = simulate([LONG_STALL, LOSS], { persistence: 'always' });
    expect(counts.laggingPromotions).toBe(1);
    expect(longestLossLeases).toBeGreaterThan(2.5);
    const strict = simulate([LONG_STALL, LOSS], { durability: 'replicated_strict' });
    expect(strict.counts).toMatchObject({ laggingPromotions: 1, lost: 0, destroyed: 0 });
  });

  it('is promoted after the window with replicated_strict', () => {
    const faults = [
      { ...LONG_STALL, at: 2000 },
      { ...LOSS, at: 12_000 },
    ];
    const { counts } = simulate(faults, { durability: 'replicated_strict', maxLoss: 2 });
    expect(counts).toMatchObject({ laggingPromotions: 1, lost: 0, destroyed: 0 });
  });

  it.each<[string, Partial<Scenario>, readonly Fault[]]>([
    ['with replicated, after the failure timeout', { durability: 'replicated' }, []],
    ['if failover_max_loss is 0', { maxLoss: 0 }, []],
    ['after the window', { maxLoss: 3 }, []],
    ['after the window if it lacks async writes', { maxLoss: 3 }, [STRICT_AFTER_STALL]],
    [
      'once failover_max_loss is lowered',
      {},
      [{ kind: 'configure', field: 'failover_max_loss', value: '1', at: 5001, forMs: 8000 }],
    ],
    [
      'once the durability is changed',
      {},
      [
        {
          kind: 'configure',
          field: 'durability',
          value: 'replicated_strict',
          at: 5001,
          forMs: 8000,
        },
      ],
    ],
    [
      'after the restart of the master’s proxy',
      {},
      [{ kind: 'proxy-down', target: MASTER, at: 2500, forMs: 20 }],
    ],
    ['by a restored broker', {}, [{ kind: 'broker-restored', at: 3000, forMs: 20 }]],
  ])('is not promoted %s', (_, setup, faults) => {
    const { counts } = simulate([LONG_STALL, LOSS, ...faults], { persistence: 'always', ...setup });
    expect(counts).toMatchObject({ laggingPromotions: 0, lost: 0, destroyed: 0 });
  });

  it('is not promoted once it needs a full sync', () => {
    const fault = { mode: 'reject', isReplicationOnly: true } as const;
    const faults = [
      { ...STALL, fault, forMs: 25_000 },
      { ...HOST_LOSS, at: 27_500 },
    ];
    const setup = { maxLoss: 60, fullSyncMs: 8000, persistence: 'always' } as const;
    expect(simulate(faults, setup).counts).toMatchObject({ laggingPromotions: 0, lost: 0 });
  });

  it('keeps the mark of its promotion when that is reversed', () => {
    const faults: Fault[] = [
      LONG_STALL,
      { ...LINK, from: 'partner', after: 'lagging', forMs: 20_000 },
      { ...ISOLATE, after: 'lagging', at: 100, forMs: 1500 },
      { ...ISOLATE, from: 'control', after: 'promoted', at: 10, forMs: 2500 },
    ];
    expect(simulate(faults).counts.laggingPromotions).toBeGreaterThan(1);
  });

  it('is promoted at the destination of a migration, but not at a source that has handed over', () => {
    const countPromotions = (chunk: number, others: readonly Fault[]): number => {
      const target = { ...MASTER, shard: 2 * chunk };
      const faults: Fault[] = [
        { kind: 'scale', at: 0, forMs: 0 },
        { ...STALL, target, at: 1000, forMs: 20_000 },
        { ...HOST_LOSS, target, at: 12_000 },
        ...others,
      ];
      return simulate(faults, { ...WITH_SPARES, persistence: 'always' }).counts.laggingPromotions;
    };
    expect(countPromotions(1, [])).toBe(1);
    // The migration waits for the destination's replica, and by then the source's is lagging.
    const target = { ...MASTER, shard: 2 };
    expect(countPromotions(0, [{ ...STALL, target, direction: 'both', at: 1, forMs: 4000 }])).toBe(
      0,
    );
  });
});

function listSeeds(length: number): readonly number[] {
  return Array.from({ length }, (_, index) => index + 1);
}
