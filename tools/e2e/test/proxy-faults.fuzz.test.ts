import { sizeForTier } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { PROXY_VARIANTS, runProxyFaults } from '../src/proxy-faults/proxy-faults.ts';
import { printedSeed } from './use-cluster.ts';

// A short version of `pnpm e2e faults proxy`.
it.each(PROXY_VARIANTS.slice(0, sizeForTier({ full: 2, long: Infinity })))(
  'under random faults, replies match their commands and no write is lost or duplicated ($name)',
  { timeout: 60_000 },
  async (variant) => {
    const seed = printedSeed(`proxy-faults ${variant.name}`);
    const { violations, info } = await runProxyFaults({ seed, variant, seconds: 5, rightMin: 500 });
    expect(violations).toEqual([]);
    expect(info['retried']).toBeGreaterThan(0);
  },
);
