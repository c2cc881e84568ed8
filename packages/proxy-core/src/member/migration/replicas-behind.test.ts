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
      [],
    ),
  ).toEqual(expected);
});

test('waits only for the needed replicas, and takes no other for one of them', () => {
  const [a, b] = [parseNodeAddress('a:1')!, parseNodeAddress('b:1')!];
  const connected = [{ host: 'a', port: 1, offset: 5 }];
  expect(findReplicasBehind([a, b], connected, 5, [a])).toEqual([]);
  expect(findReplicasBehind([a, b], connected, 6, [a])).toEqual([a]);
  expect(findReplicasBehind([a, b], connected, 5, [b])).toEqual([b]);
  expect(findReplicasBehind([a, b], connected, 5, [])).toEqual([b]);
});
