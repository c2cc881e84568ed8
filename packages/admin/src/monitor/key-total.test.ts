import { expect, it } from 'vitest';
import { healthyCluster } from '../../test/snapshots.ts';
import type { NodeStatus, ProxyStatus } from '../status/snapshot.ts';
import { advanceKeyTotal, type KeyTotal } from './key-total.ts';

const { proxies: STABLE } = healthyCluster();
const changeNodes = (change: (node: NodeStatus) => object): ProxyStatus[] =>
  STABLE.map((proxy) => ({
    ...proxy,
    nodes: proxy.nodes.map((node) => ({ ...node, ...change(node) })),
  }));
const STATES = {
  stable: STABLE,
  copying: changeNodes(() => ({ migrations: [{}] })),
  cleaning: STABLE.map((proxy) => ({
    ...proxy,
    report: { migrations: [], servers: [{ cleanedKeyCount: 0 }] },
  })) as unknown as ProxyStatus[],
  moved: changeNodes(({ slots }) => ({
    slots: slots.replace('8191', '99').replace('8192', '100'),
  })),
};

/** Each step is a state and the masters' sum, two seconds after the previous one. */
it.for([
  ['follows the sum', 'stable 30, stable 40, stable 20', '30 40 20'],
  ['holds during a migration', 'stable 30, copying 35, cleaning 37', '30 30 30'],
  ['shows a certain deletion', 'stable 30, copying 35, copying 12', '30 30 12'],
  [
    'outlasts old reports',
    'stable 30, cleaning 37, stable 33, stable 31, stable 31',
    '30 30 30 30 31',
  ],
  ['notices a migration between polls', 'stable 30, moved 33, moved 30, moved 32', '30 30 30 32'],
  ['holds through a missing report', 'stable 30, copying ?, copying 35', '30 ? 30'],
  ['has only the sum if it starts in a migration', 'copying 35, copying 37', '35 37'],
] as const)('the total of keys %s', ([, steps, expected]) => {
  let total: KeyTotal | undefined;
  const counts = steps.split(', ').map((step, index) => {
    const [state, sum] = step.split(' ') as [keyof typeof STATES, string];
    total = advanceKeyTotal(total, sum === '?' ? null : Number(sum), STATES[state], 2000 * index);
    return total.count ?? '?';
  });
  expect(counts.join(' ')).toBe(expected);
});
