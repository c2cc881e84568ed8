import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import { CLIENT_GROUPS, resolveMasters } from './sentinel-view.ts';

const CLIENTS = Array.from({ length: 240 }, (_, i) => `10.0.0.${i}:5000`);

function resolve(hosts: string, peer: string): string | null | undefined {
  const candidates = hosts.split('').flatMap((host) => parseNodeAddress(`${host}:1`) ?? []);
  const lists = {
    suspects: [],
    masters: Array.from({ length: CLIENT_GROUPS }, (_, i) => candidates[i % candidates.length]),
    readers: [],
    sentinels: [],
    databases: [],
    requested: [],
  };
  const view = { cluster: 'demo', epoch: 1, self: null, problem: null, candidates, ...lists };
  return resolveMasters(view, peer)[0]?.address;
}

it('spreads clients', () => {
  for (const proxy of ['a:1', 'b:1', 'c:1'])
    expect(CLIENTS.filter((peer) => resolve('abc', peer) === proxy).length).toBeGreaterThan(60);
});

it('ignores the port of a client', () => {
  const others = CLIENTS.map((peer) => peer.replace(':5000', ':6000'));
  expect(others.map((peer) => resolve('abc', peer))).toEqual(
    CLIENTS.map((peer) => resolve('abc', peer)),
  );
});
