import { describe, expect, it } from 'vitest';
import { explore } from './model-check/explore.ts';
import { exploreReads, READ_SAFEGUARDS } from './model-check/read-model.ts';
import { exploreReceipts, RECEIPT_SAFEGUARDS } from './model-check/receipt-model.ts';
import { exploreRestarts, RESTART_SAFEGUARDS } from './model-check/restart-model.ts';
import { SAFEGUARDS } from './model-check/shard-model.ts';

describe('the model of the failover protocol', { timeout: 1_800_000 }, () => {
  it.for([2, 3] as const)(
    'has no split brain and loses no acknowledged write with %i servers',
    async (servers, { annotate }) => {
      const { states, counterexample } = explore({ servers, without: null });
      await annotate(`${states} states`);
      expect(counterexample).toBeNull();
    },
  );

  it.each(SAFEGUARDS)('is unsafe without the rule "%s"', (without) => {
    expect(explore({ servers: 3, without }).counterexample).not.toBeNull();
  });
});

describe('the model of a master that restarts without its replica', () => {
  it('resumes, but never without a write that the replica has', () => {
    const { resumeCount, counterexample } = exploreRestarts(null);
    expect(counterexample).toBeNull();
    expect(resumeCount).toBeGreaterThan(0);
  });

  it.each(RESTART_SAFEGUARDS)('is unsafe without the rule "%s"', (without) => {
    expect(exploreRestarts(without).counterexample).not.toBeNull();
  });
});

describe('the model of receipts', () => {
  it.each([true, false])('acknowledges only what both replicas have (leases: %s)', (hasLeases) => {
    const { acknowledgedCount, counterexample } = exploreReceipts(null, hasLeases);
    expect(counterexample).toBeNull();
    expect(acknowledgedCount).toBeGreaterThan(0);
  });

  it.each(RECEIPT_SAFEGUARDS)('is unsafe without the rule "%s"', (without) => {
    expect(exploreReceipts(without).counterexample).not.toBeNull();
  });
});

describe('the model of reads', () => {
  it('shows a write, but only once no failover can take it back', () => {
    const { seenCount, counterexample } = exploreReads(null);
    expect(counterexample).toBeNull();
    expect(seenCount).toBeGreaterThan(0);
  });

  it.each(READ_SAFEGUARDS)('is unsafe without the rule "%s"', (without) => {
    expect(exploreReads(without).counterexample).not.toBeNull();
  });
});
