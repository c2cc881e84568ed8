import { expect, it } from 'vitest';
import { chooseVictim, type Layout, planRound, PORTS } from './plan.ts';

const LAYOUT: Layout = {
  shards: ['ab', 'bc', 'ca'].map(([master = '', replica = ''], id) => ({
    id,
    key: '',
    master: { host: master, port: 7001 },
    replicas: [{ host: replica, port: 7002 }],
  })),
  spares: [{ host: 'd', port: 7001 }],
  members: ['a', 'b', 'c'],
  controlHosts: ['a', 'b', 'c'],
};

it('draws every fault and kind of target, on members and spares, from the seed and the round', () => {
  const plans = Array.from({ length: 100 }, (_, round) => planRound(1, round + 1, LAYOUT));
  expect(new Set(plans.map(({ fault }) => fault)).size).toBe(7);
  expect(new Set(plans.map(({ target }) => target.kind)).size).toBe(8);
  expect(new Set(plans.map(({ target }) => target.host)).size).toBe(4);
  expect(planRound(1, 7, LAYOUT)).toEqual(plans[6]);
});

it('kills the host that depends on the faulty one', () => {
  expect(chooseVictim({ kind: 'server', host: 'c', ports: [7002], role: '' }, LAYOUT)).toBe('b');
  const link = { kind: 'link', host: 'a', source: 'b', ports: [PORTS.etcd], role: '' } as const;
  expect(chooseVictim(link, LAYOUT)).toBe('c');
});
