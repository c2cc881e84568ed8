import { parseClusterName, parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';

import { formatRebalancePlan } from './rebalance-plan.ts';

test('does not call an idle cluster balanced, and mentions masters without slots', () => {
  const masters = [16_384, 0].map((slotCount, n) => {
    const load = { slotCount, bytes: 0, traffic: 0 };
    return { address: parseNodeAddress(`10.0.0.${n}:7001`)!, before: load, after: load };
  });
  const clusterName = parseClusterName('demo')!;
  const text = formatRebalancePlan({
    clusterName,
    by: 'traffic',
    masters,
    moves: [],
    warnings: [],
  });
  expect(text).toMatch(/demo had no traffic.*\n.*masters that stay without slots: 1\./);
});
