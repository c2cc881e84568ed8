import { expect, it } from 'vitest';
import { healthyCluster } from '../../test/snapshots.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import { advanceKeyTotal, type KeyTotal } from './key-total.ts';

const { proxies: STABLE } = healthyCluster();
const [SOURCE, DESTINATION] = ['h:11', 'h:21'];

function observe(state: string, source: number | null, destination: number | null): ProxyStatus[] {
  const changes: Record<string, object> = {
    [SOURCE]: { keyCount: source, ...(state === 'moved' && { slots: '0-99' }) },
    [DESTINATION]: {
      keyCount: destination,
      ...(state === 'copying' && { migrations: [{ direction: 'from' }] }),
    },
  };
  const report = { servers: [{ address: SOURCE, cleanedKeyCount: 0 }] };
  return STABLE.map((proxy) => ({
    ...proxy,
    nodes: proxy.nodes.map((node) => ({ ...node, ...changes[node.address] })),
    ...(state === 'cleaning' && { report }),
  })) as ProxyStatus[];
}

/** Each step is a state, the keys that both masters store and those they serve, two seconds after the previous one. */
it.for([
  ['follows the masters', 'stable 20+10=30, stable 20+20=40, stable 10+10=20', '30 40 20'],
  ['ignores the noise of an estimate', 'stable 20+10=30, copying 20+15=29', '30 30'],
  [
    'follows writes during a copy, and holds during the cleanup',
    'stable 20+10=30, copying 24+19=36, copying 24+20=35, cleaning 22+24=?',
    '30 36 36 36',
  ],
  ['shows a certain deletion', 'stable 20+10=30, cleaning 5+7=?', '30 12'],
  [
    'outlasts old reports',
    'stable 20+10=30, cleaning 17+20=?, stable 13+20=33, stable 11+20=31, stable 11+20=31',
    '30 30 30 30 31',
  ],
  [
    'notices a migration between polls',
    'stable 20+10=30, moved 13+20=33, moved 10+20=30, moved 12+20=32',
    '30 30 30 32',
  ],
  [
    'holds through a missing report',
    'stable 20+10=30, copying 20+?=?, copying 20+15=29',
    '30 ? 30',
  ],
  ['has only the estimate if it starts in a migration', 'copying 20+15=29', '29'],
  ['is unknown if it starts in a cleanup', 'cleaning 17+20=?, stable 10+20=30', '? 30'],
] as const)('the total of keys %s', ([, steps, expected]) => {
  let total: KeyTotal | undefined;
  const counts = steps.split(', ').map((step, index) => {
    const [state = '', ...texts] = step.split(/[ +=]/);
    const [source = null, destination = null, served = null] = texts.map((text) =>
      text === '?' ? null : Number(text),
    );
    total = advanceKeyTotal(total, served, observe(state, source, destination), 2000 * index);
    return total.count ?? '?';
  });
  expect(counts.join(' ')).toBe(expected);
});
