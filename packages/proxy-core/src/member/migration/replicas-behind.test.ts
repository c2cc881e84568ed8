import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { findReplicasBehind } from './replicas-behind.ts';

test.each<[string, string[], [port: number, offset: number][], string[]]>([
  ['no replicas', [], [[9000, 0]], []],
  [
    'all have caught up',
    ['a:1', 'b:1'],
    [
      [1, 5],
      [1, 6],
      [9000, 0],
    ],
    [],
  ],
  [
    'one is behind',
    ['a:1', 'b:2'],
    [
      [1, 5],
      [2, 4],
    ],
    ['b:2'],
  ],
  ['one is missing', ['a:1', 'b:2'], [[1, 5]], ['b:2']],
  ['one of two with the same port is missing', ['a:1', 'b:1'], [[1, 5]], ['a:1', 'b:1']],
])('%s', (_, assigned, connected, expected) => {
  const replicas = connected.map(([port, offset]) => ({ host: '10.0.0.1', port, offset }));
  expect(
    findReplicasBehind(
      assigned.map((text) => parseNodeAddress(text)!),
      replicas,
      5,
    ),
  ).toEqual(expected);
});
