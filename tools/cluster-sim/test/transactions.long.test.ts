// The commit protocol of transactions across shards, on top of the real failover and migration protocols.
import { sizeForTier } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { planTransactionScenario } from '../src/faults/plan.ts';
import { bundle } from './bundle.ts';
import type { Patch } from './mutants.ts';

const INCIDENTS = 6;
const TIMEOUT = { timeout: 600_000 };
const PARTICIPANT = 'model/participant.ts';

/** The protocol without one of its rules. */
const MUTANTS: Readonly<Record<string, Patch>> = {
  relock: { file: PARTICIPANT, from: 'this.#relock(record);', to: ';' },
  'confirm-before-answer': {
    file: PARTICIPANT,
    from: 'proxy.confirm(this.#node, entry.value ?? null, () => reply(state));',
    to: 'reply(state);',
  },
  'record-refusal': { file: PARTICIPANT, from: "else if (verb === 'ask')", to: 'else if (false)' },
  'no-abort-on-timeout': {
    file: 'protocol/transaction-record.ts',
    from: "others.includes(null) ? null : 'commit'",
    to: "others.includes(null) ? 'abort' : 'commit'",
  },
  'remember-until-all': { file: PARTICIPANT, from: 'answer !== null && ', to: '' },
  'handover-after-records': {
    file: 'model/migrations.ts',
    from: 'node.participant.hasRecords(source.keys) ||',
    to: '',
  },
};

const listSeeds = (length: number): number[] => Array.from({ length }, (_, index) => index + 1);

it('violates no rule in random incidents', TIMEOUT, async () => {
  const run = await bundle([]);
  const seeds = listSeeds(sizeForTier({ full: 10, long: 300 }));
  const results = seeds.map((seed) => ({ seed, ...run(planTransactionScenario(seed, INCIDENTS)) }));
  const failed = results.filter(({ violation }) => violation !== null);
  expect(failed.map(({ seed, violation }) => ({ seed, violation }))).toEqual([]);
  for (const name of ['transactions', 'recoveries', 'promotions', 'migrations'] as const)
    expect(
      results.some(({ counts }) => counts[name] > 0),
      `no ${name}`,
    ).toBe(true);
});

it.each(Object.entries(MUTANTS))('violates atomicity without %s', TIMEOUT, async (_, patch) => {
  const run = await bundle([patch]);
  const isViolated = (seed: number): boolean =>
    run(planTransactionScenario(seed, INCIDENTS)).violation?.rule === 'atomicity';
  expect(listSeeds(60).some(isViolated)).toBe(true);
});
