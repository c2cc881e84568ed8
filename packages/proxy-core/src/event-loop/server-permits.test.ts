import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { type ListedAck, ServerPermits } from './server-permits.ts';

const toAddress = (host: string) => parseNodeAddress(`${host}:7001`)!;
const MASTER = toAddress('master');

/** Every replica has the same port. Those in upper case have the write. */
function list(hosts: string): ListedAck[] {
  return hosts
    .split('')
    .map((host) => ({ host: host.toLowerCase(), port: 7001, hasReached: host < 'a' }));
}

function isReplicated(changes: readonly (readonly [string, string])[], listed: string): boolean {
  const permits = new ServerPermits();
  for (const change of changes) {
    const [neededReplicas = [], peers = []] = change.map((hosts) => hosts.split('').map(toAddress));
    permits.set(MASTER, { until: Infinity, neededReplicas, peers });
  }
  return new ServerPermits(permits.memory).watch(MASTER).isReplicated(list(listed));
}

test.each([
  ['all needed replicas have it', [['ab', 'abc']], 'ABc', true],
  ['a needed replica lacks it', [['ab', 'abc']], 'AbC', false],
  ['a needed replica is disconnected', [['ab', 'abc']], 'AC', false],
  [
    'only a removed replica has it',
    [
      ['a', 'ab'],
      ['a', 'a'],
    ],
    'B',
    false,
  ],
  [
    'the replica that lacks it was dropped',
    [
      ['ab', 'ab'],
      ['b', 'ab'],
    ],
    'aB',
    true,
  ],
  ['no replica is needed', [['', 'a']], 'A', false],
  ['the only replica is listed under another host', [['a', 'a']], 'X', true],
  ['more replicas are needed than fit', [['abcdefghi', '']], 'ABCDEFGHI', false],
  ['the server has no permit', [], 'aB', true],
] as const)('judges a write if %s', (_, changes, listed, expected) => {
  expect(isReplicated(changes, listed)).toBe(expected);
});
