import { describe, expect, it } from 'vitest';
import { findLabBlocker } from '../src/chaos/enter-lab.ts';
import { SCENARIOS } from '../src/chaos/scenarios.ts';
import { runChaos } from './chaos-command.ts';
import { printedSeed } from './use-cluster.ts';

const skipReason = findLabBlocker();
if (skipReason !== null) console.info(`chaos: skipped: ${skipReason}`);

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
