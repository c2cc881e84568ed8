import { expect, it } from 'vitest';
import { findLabBlocker } from '../src/chaos/enter-lab.ts';
import { findDistanceBlocker } from '../src/chaos/network.ts';
import { runChaos } from './chaos-command.ts';

const skipReason = findLabBlocker() ?? findDistanceBlocker();
if (skipReason !== null) console.info(`life cycle: skipped: ${skipReason}`);

it.skipIf(skipReason !== null)(
  'a replaced host returns with all of its servers, next to a second cluster',
  { timeout: 300_000 },
  async () => {
    const { code, stdout, stderr } = await runChaos('--life-cycle', '--short');
    expect(code, stdout + stderr).toBe(0);
    expect(stdout).toMatch(/^shop: 0 of [1-9]\d* acknowledged writes lost/m);
  },
);
