import type { ServerState, ServerUsage } from '@undermoon/cluster-meta';
import { createReport } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

import { findProblems } from './problems.ts';
import type { Snapshot } from '../snapshot.ts';
import { healthyCluster } from '../../../test/snapshots.ts';

function withReports(
  change: (server: ServerState) => Partial<ServerState>,
  usage: Partial<ServerUsage> = {},
): Snapshot {
  const snapshot = healthyCluster();
  const proxies = snapshot.proxies.map((proxy) => {
    const nodes = proxy.nodes.map(({ address, role, peers }) => ({
      address,
      role,
      proxyAddress: proxy.address,
      slots: [],
      peers: peers.map((nodeAddress) => ({ nodeAddress, proxyAddress: proxy.address })),
    }));
    const report = createReport({ ...proxy, nodes }, { usage });
    const servers = report.servers.map((server) => ({ ...server, ...change(server) }));
    return { ...proxy, report: { ...report, servers } };
  });
  return { ...snapshot, proxies };
}

it.each<[Partial<ServerUsage>, RegExp]>([
  [{}, /has failed 3 full syncs from h:11\. Read the logs/],
  [
    { engine: 'valkey', version: '9.1.0' },
    /unable to load .*\. Restart the replica with valkey 9.1/,
  ],
  [{ hasSaveError: true }, /h:11 cannot write to disk\. Free up/],
])('explains failing full syncs from a master with %o', (usage, text) => {
  const [problem, ...others] = findProblems(
    withReports(({ address }) => (address === 'h:11' ? { failedSyncCount: 3 } : {}), usage),
  );
  expect([problem?.code, others]).toEqual(['FULL_SYNC_FAILING', []]);
  expect(`${problem?.message}. ${problem?.fix}`).toMatch(text);
});

it('says why a replica cannot replicate safely', () => {
  const unsafe = { state: 'unsafe-replication', reason: 'the reason' };
  const snapshot = withReports(({ peer }) => (peer === 'h:11' ? unsafe : {}));
  const replica = snapshot.proxies
    .flatMap(({ nodes }) => nodes)
    .find(({ peers }) => peers[0] === 'h:11');
  expect(findProblems(snapshot)).toMatchObject([
    {
      code: 'REPLICATION_UNSAFE',
      message: `Redis replica ${replica?.address} is not used: the reason`,
    },
  ]);
});
