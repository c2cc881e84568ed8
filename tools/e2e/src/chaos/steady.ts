import { until } from '@undermoon/testkit';
import type { Stage } from './scenario.ts';

/** Watches the cluster for `forMs` and records a violation if a failover occurs. */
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
  await until('the observation period ends', isOver, {
    timeoutMs: forMs + 10_000,
    intervalMs: 200,
  });
  expect(isSteady, 'no healthy proxy is failed over');
}
