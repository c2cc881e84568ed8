import type { CommandWait } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';

import { DEMO } from '../../../test/snapshots.ts';
import type { ProxyStatus } from '../snapshot.ts';
import { findTrafficProblems } from './client-traffic.ts';
import { affectsHealth } from './health.ts';

const WAIT = { oldestMs: 0, longestMs: 4900, stallCount: 1, isProblem: true };

function find(ofA: Partial<CommandWait>[], ofB: Partial<CommandWait>[] = [], hasOutage = false) {
  const proxies = Object.entries({ 'a:1': ofA, 'b:1': ofB }).map(([address, waits]) => ({
    address,
    report: { cluster: DEMO, waits: waits.map((wait) => ({ ...WAIT, ...wait })) },
  }));
  return findTrafficProblems(proxies as unknown as ProxyStatus[], DEMO, hasOutage)
    .filter((problem) => affectsHealth(problem, DEMO))
    .map(({ message }) => message);
}

test('names a link, and a proxy that holds commands', () => {
  expect(find([{ backend: 'b:1' }, { backend: '' }])).toEqual([
    'commands wait on the link from proxy a:1 to proxy b:1 (up to 5 s)',
    'commands wait in proxy a:1 for the owner of their slots (up to 5 s)',
  ]);
});

test('blames a slow server instead of the link to its proxy', () => {
  expect(find([{ backend: 'b:1' }], [{ backend: 'b:2', stallCount: 3 }])).toEqual([
    'commands wait for Redis server b:2 (3 recent stalls of up to 5 s)',
  ]);
});

test('does not let a hiccup of a server hide a hanging link', () => {
  const hiccup = { backend: 'b:2', longestMs: 1000, isProblem: false };
  expect(find([{ backend: 'b:1' }], [hiccup])).toEqual([expect.stringContaining('link')]);
});

test('ignores a hiccup, and the waits of a known outage', () => {
  expect(find([{ backend: 'a:2', isProblem: false }])).toEqual([]);
  expect(find([{ backend: 'a:2' }], [], true)).toEqual([]);
});
