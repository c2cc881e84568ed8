import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import { decideMasters, type PeerHealth } from './sentinel-health.ts';

const at = (host: string): NodeAddress => parseNodeAddress(`${host}:1`)!;
const STATES = {
  up: {},
  slow: { isSuspect: true },
  down: null,
  behind: { epoch: 1 },
  stale: { epoch: 1, isUnmanaged: true },
  unusable: { isUnusable: true },
  portless: { address: null },
};

/** Decides on proxy a. The letters in `owners` have slots, and b has the only database. */
function decide(
  states: Record<string, keyof typeof STATES>,
  owners = 'abc',
  isServing = true,
  probed = 'abc',
) {
  const proxies = Object.entries(states).map(([host, state]): [NodeAddress, PeerHealth] => {
    const status = {
      address: at(host),
      sentinelAddress: at(`s${host}`),
      readerAddress: at(`r${host}`),
      epoch: 2,
      isUnmanaged: false,
      ...STATES[state],
    };
    return [at(host), { status: state === 'down' ? null : status, isSuspect: state === 'slow' }];
  });
  return decideMasters({
    self: at('a'),
    proxies: new Map(proxies),
    lastAddresses: new Map(probed.split('').map((host) => [at(host), at(host)])),
    assignment: { owners: owners.split('').map(at), groups: ['a', 'b', 'c'].map(at) },
    databases: [at('b')],
    isServing,
  });
}

it.each([
  ['down', 'ac', null],
  ['slow', 'ac', null],
  ['stale', 'ac', null],
  ['behind', 'abc', 'b:1'],
  ['unusable', 'ac', 'any'],
  ['portless', 'ac', 'any'],
] as const)('with a proxy that is %s, names %s', (b, named, database) => {
  expect(decide({ a: 'up', b, c: 'up' })).toMatchObject({
    candidates: named.split('').map(at),
    suspects: b === 'slow' || b === 'unusable' ? ['b:1'] : [],
    databases: [database],
    readers: ['down', 'stale', 'unusable'].includes(b)
      ? ['ra:1', 'rc:1']
      : ['ra:1', 'rb:1', 'rc:1'],
  });
});

it('names unusable proxies if there is no other', () => {
  expect(decide({ a: 'unusable', b: 'unusable' }, 'ab').candidates).toEqual(['a:1', 'b:1']);
});

it('lists a proxy without slots as a Sentinel, but never names it', () => {
  expect(decide({ a: 'up', b: 'up', c: 'up' }, 'b', false)).toMatchObject({
    candidates: ['b:1'],
    sentinels: ['sb:1', 'sc:1'],
    readers: ['ra:1', 'rb:1', 'rc:1'],
  });
});

it('has no candidates while it is outdated or in a minority, even before the probes time out', () => {
  expect(decide({ a: 'stale', b: 'up', c: 'up' }).candidates).toEqual([]);
  expect(decide({ a: 'up', b: 'down', c: 'down' }).candidates).toEqual([]);
  expect(decide({ a: 'up', b: 'slow', c: 'slow' }).candidates).toEqual([]);
});

it.each(['a', 'ab'])(
  'alone among the owners %s, names itself only while a master serves',
  (owners) => {
    expect(decide({ a: 'up', b: 'down' }, owners, true).candidates).toEqual(['a:1']);
    expect(decide({ a: 'up', b: 'down' }, owners, false).candidates).toEqual([]);
  },
);

it.each([
  ['b', 'abc', 'b'],
  ['b', 'a', 'a'],
  ['abc', 'abc', 'bc'],
  ['abc', 'a', ''],
])(
  'alone with the owners %s and the addresses of %s, falls back to "%s"',
  (owners, probed, named) => {
    const { masters } = decide({ a: 'up', b: 'down', c: 'down' }, owners, false, probed);
    expect([...new Set(masters)].filter(Boolean)).toEqual(named.split('').map(at));
  },
);
