import { expect, test } from 'vitest';

import { DEMO } from '../../../test/snapshots.ts';
import type { ProxyStatus } from '../snapshot.ts';
import { findUnfitServers } from './unfit-servers.ts';

function createProxy(shard: number, reason?: string): ProxyStatus {
  const server = `h${shard}:2`;
  const master = { address: server, role: 'master', shard, slots: `${shard}`, peers: [] };
  const unfit = reason === undefined ? undefined : [{ server, reason }];
  const report = { cluster: DEMO, transactions: { unfit } };
  return { address: `h${shard}:1`, cluster: DEMO, epoch: null, nodes: [master], report } as never;
}

test('status names the masters that cannot commit, and what they lack', () => {
  const proxies = [createProxy(1, 'no EVAL'), createProxy(2, 'no EVAL'), createProxy(3)];
  const message: unknown = expect.stringMatching(/h1:2.*h2:2 cannot commit atomically: no EVAL/);
  expect(findUnfitServers(proxies, { cluster: DEMO })).toMatchObject([
    { severity: 'warning', message },
  ]);
  expect(findUnfitServers(proxies, { cluster: DEMO, isAsync: true })).toMatchObject([
    { severity: 'info', message },
  ]);
  expect(findUnfitServers(proxies.slice(0, 1), { cluster: DEMO })).toEqual([]);
});
