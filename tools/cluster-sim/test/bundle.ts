import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createRequire } from 'node:module';
import { build, type Plugin } from 'esbuild';
import { expect } from 'vitest';
import type * as Simulator from '../src/run.ts';
import type { Patch } from './mutants.ts';

/** Bundles the simulator together with the product's source, and patches that on the way. */
export async function bundle(patches: readonly Patch[]): Promise<typeof Simulator> {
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
    return createRequire(import.meta.url)(outfile) as typeof Simulator;
  } finally {
    await rm(directory, { recursive: true });
  }
}
