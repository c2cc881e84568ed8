import { describe, expect, it } from 'vitest';
import { explore } from './model-check/explore.ts';
import { type Bounds, SAFEGUARDS } from './model-check/shard-model.ts';

/** Four versions allow two promotions that each end with a mark-out-of-sync request. */
const BOUNDS: Bounds = { versions: 4, promotions: 3, proxyRestarts: 1, redisRestarts: 1 };

describe('the model of the failover protocol', { timeout: 1_800_000 }, () => {
  it('has no split brain and loses no acknowledged write in any reachable state', async ({
    annotate,
  }) => {
    const { states, counterexample } = explore(BOUNDS);
    await annotate(`${states} states`);
    expect(counterexample).toBeNull();
  });

  it.each(SAFEGUARDS)('is unsafe without the rule "%s"', (safeguard) => {
    expect(explore(BOUNDS, safeguard).counterexample).not.toBeNull();
  });
});
