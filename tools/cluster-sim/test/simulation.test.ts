import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createRequire } from 'node:module';
import { build, type Plugin } from 'esbuild';
import { describe, expect, it } from 'vitest';
import { planScenario } from '../src/faults/plan.ts';
import type { run } from '../src/run.ts';
import type { Fault, Scenario } from '../src/scenario.ts';
import { MUTANTS, type Patch } from './mutants.ts';

const SETUP: Omit<Scenario, 'incidents'> = {
  seed: 1,
  durability: 'replicated',
  chunks: 1,
  spares: 0,
  zones: 2,
  coordinators: 1,
  failureQuorum: 1,
  leaseMs: 1000,
  persistence: 'none',
  fullSyncMs: 100,
};

const runOriginal = await bundle([]);

describe('the simulated cluster', () => {
  it('violates no rule in fifty random incidents', { timeout: 120_000 }, () => {
    const results = Array.from({ length: 5 }, (_, index) =>
      runOriginal(planScenario(index + 1, 10)),
    );
    expect(results.map(({ violation }) => violation)).toEqual(results.map(() => null));
    for (const name of ['promotions', 'shrinks', 'migrations', 'acknowledged'] as const) {
      expect(
        results.some(({ counts }) => counts[name] > 0),
        `no ${name}`,
      ).toBe(true);
    }
  });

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
      const target = { chunk: 1, part: 0, role: 'master' } as const;
      const fault = { mode: 'reject', isReplicationOnly: true } as const;
      const faults: Fault[] = [
        { kind: 'scale', at: 0, forMs: 0 },
        { kind: 'link', target, from: 'partner', direction: 'both', fault, at: 1, forMs: 25_000 },
        { kind: 'coordinator-stale', index: 0, after: 'handed-over', at: 0, forMs: 1900 },
        { kind: 'redis-down', target, after: 'handed-over', at: 1500, forMs: 20 },
      ];
      const scenario = { ...SETUP, spares: 2, incidents: [{ idleMs: 0, faults }] };
      const seeds = Array.from({ length: 12 }, (_, index) => index + 1);
      expect(seeds.flatMap((seed) => runOriginal({ ...scenario, seed }).violation ?? [])).toEqual(
        [],
      );
    },
  );

  it.each(MUTANTS.map((mutant) => [mutant.name, mutant] as const))(
    'catches the mutant in which %s',
    { timeout: 60_000 },
    async (_, mutant) => {
      const scenario = {
        ...SETUP,
        ...mutant.setup,
        incidents: [{ idleMs: 0, faults: mutant.faults }],
      };
      expect(runOriginal(scenario).violation).toBeNull();
      const runMutant = await bundle(mutant.patches);
      expect(runMutant(scenario).violation).toMatchObject({ rule: mutant.violates });
    },
  );
});

/** Bundles the simulator together with the product's source, and patches that on the way. */
async function bundle(patches: readonly Patch[]): Promise<typeof run> {
  const applied: Patch[] = [];
  const plugin: Plugin = {
    name: 'mutate',
    setup: (bundler) => {
      if (patches.length === 0) return;
      const filter = new RegExp(`(?:${patches.map(({ file }) => file).join('|')})$`);
      bundler.onLoad({ filter }, async ({ path: source }) => {
        let contents = await readFile(source, 'utf8');
        for (const patch of patches.filter(({ file }) => source.endsWith(file))) {
          const parts = contents.split(patch.from);
          if (parts.length === 2) applied.push(patch);
          contents = parts.join(patch.to);
        }
        return { contents, loader: 'ts' };
      });
    },
  };
  const directory = await mkdtemp(path.join(tmpdir(), 'cluster-sim-'));
  try {
    const outfile = path.join(directory, 'run.cjs');
    const entryPoints = [path.join(import.meta.dirname, '../src/run.ts')];
    const conditions = ['@undermoon/source'];
    await build({
      entryPoints,
      outfile,
      conditions,
      bundle: true,
      platform: 'node',
      logLevel: 'error',
      plugins: [plugin],
    });
    expect(
      patches.filter((patch) => !applied.includes(patch)),
      'patches that no longer match the source',
    ).toEqual([]);
    return (createRequire(import.meta.url)(outfile) as { run: typeof run }).run;
  } finally {
    await rm(directory, { recursive: true });
  }
}
