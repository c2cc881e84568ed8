import { until } from '@undermoon/testkit';
import type { Stage } from './scenario.ts';

/** Looks on for a while, and expects that nobody is failed over. */
export async function untilSteady({ cluster, expect }: Stage, forMs: number): Promise<void> {
  const before = await cluster.pair();
  const endsAt = performance.now() + forMs;
  let isSteady = true;
  const isOver = async (): Promise<boolean> => {
    const { owner, partner } = await cluster.pair();
    const isSame = owner === before.owner && partner === before.partner;
    isSteady &&= isSame && (await cluster.failedProxies()).length === 0;
    return !isSteady || performance.now() > endsAt;
  };
  await until('it has been long enough', isOver, { timeoutMs: forMs + 10_000, intervalMs: 200 });
  expect(isSteady, 'nobody is failed over who is well');
}
