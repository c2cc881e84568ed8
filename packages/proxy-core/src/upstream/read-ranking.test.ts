import type { NodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { findFreshestReplicas, type MasterState, type ReplicationState } from './read-ranking.ts';

const SYNCED = { isServing: true, isConnected: true, replicationIds: ['new', 'old'], offset: 100 };
const DOWN = { isServing: false };
const LOST = { isConnected: false };
const EMPTY = { ...LOST, replicationIds: ['own'], offset: 0 };

type Case = [string, Partial<MasterState>, Partial<ReplicationState>[], number[]];

test.for<Case>([
  ['replicas that keep up', {}, [{}, { offset: 50 }, { offset: 49 }, LOST, DOWN], [0, 1]],
  ['the master over replicas of another', {}, [{ replicationIds: ['old'] }], []],
  [
    'the furthest replicas',
    DOWN,
    [{ ...LOST, offset: 9 }, LOST, {}, { ...DOWN, offset: 200 }],
    [1, 2],
  ],
  ['a promoted replica', DOWN, [{ replicationIds: ['next', 'new'], offset: 101 }, LOST], [0]],
  ['a replica over a former master', DOWN, [{ replicationIds: ['old'], offset: 200 }, LOST], [1]],
  ['a replica of the former master', DOWN, [{ replicationIds: ['old'] }, EMPTY], [0]],
  ['an error over an empty replica', DOWN, [EMPTY], []],
  ['data, if the master was never seen', { ...DOWN, replicationIds: [] }, [EMPTY, LOST], [1]],
])('prefers %s', ([, master, replicas, expected]) => {
  const states = replicas.map(
    (state, i) => [`${i}` as NodeAddress, { ...SYNCED, ...state }] as const,
  );
  const found = findFreshestReplicas({ ...SYNCED, earlierOffset: 50, ...master }, new Map(states));
  expect(found.map(Number)).toEqual(expected);
});
