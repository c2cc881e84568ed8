import type { ServerUsage } from '@undermoon/cluster-meta';
import { createReport } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

import { findProblems } from './problems.ts';
import { healthyCluster } from '../../test/snapshots.ts';

it.each<[Partial<ServerUsage>, RegExp]>([
  [{}, /has failed 3 full syncs from h:11\. Read the logs/],
  [
    { engine: 'valkey', version: '9.1.0' },
    /unable to load .*\. Restart the replica with valkey 9.1/,
  ],
  [{ hasSaveError: true }, /h:11 cannot write to disk\. Free up/],
])('explains failing full syncs from a master with %o', (usage, text) => {
  const snapshot = healthyCluster();
  const proxies = snapshot.proxies.map((proxy) => {
    const nodes = proxy.nodes.map(({ address, role, peer }) => ({
      address,
      role,
      proxyAddress: proxy.address,
      slots: [],
      peers: peer === null ? [] : [{ nodeAddress: peer, proxyAddress: proxy.address }],
    }));
    const report = createReport({ ...proxy, nodes }, { usage });
    const servers = report.servers.map((server) =>
      server.address === 'h:11' ? { ...server, failedSyncCount: 3 } : server,
    );
    return { ...proxy, report: { ...report, servers } };
  });
  const [problem, ...others] = findProblems({ ...snapshot, proxies });
  expect([problem?.code, others]).toEqual(['FULL_SYNC_FAILING', []]);
  expect(`${problem?.message}. ${problem?.fix}`).toMatch(text);
});
