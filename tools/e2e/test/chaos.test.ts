import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { findLabBlocker } from '../src/chaos/enter-lab.ts';
import type { RoundResult } from '../src/chaos/round.ts';
import { runTool } from '../src/run-tool.ts';
import { printedSeed } from './use-cluster.ts';

const CLI = fileURLToPath(new URL('../src/chaos/cli.ts', import.meta.url));
const TSX = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href;
const FAULTS = ['host-lost'];

const skipReason = findLabBlocker();
if (skipReason !== null) console.info(`chaos: skipped: ${skipReason}`);

// A short version of `pnpm chaos`.
it.skipIf(skipReason !== null)(
  'losing a host loses no preloaded key and no write beyond the allowance',
  { timeout: 300_000 },
  async () => {
    const flags = ['--conditions=@undermoon/source', '--import', TSX];
    const args = ['--json', '--only', FAULTS.join(','), '--seed', `${printedSeed('chaos')}`];
    const { code, stdout, stderr } = await runTool(process.execPath, [...flags, CLI, ...args], {
      timeoutMs: 280_000,
    });
    expect(stderr).toBe('');
    const { rounds } = JSON.parse(stdout) as { readonly rounds: readonly RoundResult[] };
    expect(
      rounds.flatMap(({ scenario, failures }) => failures.map((what) => [scenario, what])),
    ).toEqual([]);
    expect(rounds.map(({ scenario }) => scenario)).toEqual(FAULTS);
    for (const { acknowledged } of rounds) expect(acknowledged).toBeGreaterThan(100);
    expect(code).toBe(0);
  },
);
