import type { ClusterName, RecentCount } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';

import { findTrafficProblems } from './client-traffic.ts';
import type { ProxyStatus } from '../snapshot.ts';
import { getInstructions } from '../describe/installation.ts';

const steady = (count: number): number[] => Array.from({ length: 8 }, () => count);
const DENIED = { type: 'NOPERM', user: 'shop', backend: '', command: 'set', counts: steady(660) };
const SLOW = { type: 'slow', backend: 'h:2', counts: steady(5) };

function find(row: Partial<RecentCount>, { total = 1000, hasOutage = false } = {}) {
  const cluster = 'demo' as ClusterName;
  const recent = [
    row,
    { type: 'all', counts: steady(total) },
    { type: 'all', backend: 'h:2', counts: steady(10) },
  ].map((each) => ({ ...DENIED, ...each }));
  const proxy = {
    address: 'h:1',
    cluster,
    nodes: [{ address: 'h:2', role: 'master', shard: 3 }],
    report: { cluster, recent },
  };
  return findTrafficProblems([proxy as unknown as ProxyStatus], cluster, hasOutage);
}

test('names the error, the user and the shard, also during an outage', () => {
  const [problem] = find({}, { hasOutage: true });
  expect(problem?.message).toBe(
    '66% of the commands in cluster demo fail with NOPERM (user shop; shard 3)',
  );
  expect(find({ sample: 'set' })[0]?.message).toContain('NOPERM (such as SET; user shop;');
  expect(problem?.getFix(getInstructions({}))).toContain('"undermoon user set demo shop +set"');
  expect(find({ user: '$(reboot)' })[0]?.getFix(getInstructions({}))).toContain('demo <user> +set');
});

test('finds one slow shard in a busy cluster', () => {
  expect(find(SLOW)[0]?.message).toBe(
    '50% of the commands for shard 3 of cluster demo take more than 100 ms (user shop; shard 3)',
  );
});

test.each([
  ['a small share', { counts: steady(40) }, {}],
  ['a few errors on an idle cluster', { counts: steady(2) }, { total: 2 }],
  ['a short stall', { ...SLOW, counts: [900, 900, 900, 900, 0, 0, 0, 0] }, {}],
  ['errors that have stopped', { counts: [0, 0, 0, 900, 900, 900, 900, 900] }, {}],
  ['the errors of a known outage', { type: 'CLUSTERDOWN' }, { hasOutage: true }],
  ['the transactions that a known outage aborts', { type: 'EXECABORT' }, { hasOutage: true }],
  ['the waits of a known outage', SLOW, { hasOutage: true }],
])('ignores %s', (_, row, options) => {
  expect(find(row, options)).toEqual([]);
});
