import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { describe, expect, it } from 'vitest';
import { findLabBlocker } from '../src/chaos/enter-lab.ts';
import { SCENARIOS } from '../src/chaos/scenarios.ts';
import { runTool, type ToolRun } from '../src/run-tool.ts';
import { printedSeed } from './use-cluster.ts';

const CLI = fileURLToPath(new URL('../src/chaos/cli.ts', import.meta.url));
const TSX = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href;

const skipReason = findLabBlocker();
if (skipReason !== null) console.info(`chaos: skipped: ${skipReason}`);

function runChaos(...args: readonly string[]): Promise<ToolRun> {
  const flags = ['--conditions=@undermoon/source', '--import', TSX];
  return runTool(process.execPath, [...flags, CLI, ...args], { timeoutMs: 280_000 });
}

describe.skipIf(skipReason !== null)('failover on simulated hosts', { timeout: 300_000 }, () => {
  it.for(SCENARIOS.map(({ title, name }) => [title, name] as const))('%s', async ([, name]) => {
    const { code, stdout, stderr } = await runChaos('--scenario', name);
    expect(code, stdout + stderr).toBe(0);
    expect(stdout).toMatch(/ of [1-9]\d* acknowledged writes lost/);
  });

  it.for(['0', '1'])(
    'ten random faults in database %s: no split brain, and no write is lost',
    async (database) => {
      const { code, stdout, stderr } = await runChaos(
        '--faults',
        '10',
        '--database',
        database,
        '--seed',
        `${printedSeed('chaos')}`,
      );
      expect(code, stdout + stderr).toBe(0);
      expect(stdout).toMatch(/^0 of [1-9]\d* acknowledged writes lost$/m);
      expect(stdout).toMatch(/^([1-9]\d*) of \1 restores matched the cluster$/m);
    },
  );
});
