import { encodeProxyReport, type NodeMeta } from '@undermoon/cluster-meta';
import { startScriptedPeer } from '@undermoon/testkit';
import { createReport } from '@undermoon/testkit/reports';
import { expect, test } from 'vitest';
import { address, storeWithCluster } from '../../test/store-fixture.ts';
import { fetchMemory, fetchClusterMemory } from './fetch-memory.ts';

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const USAGE = { usedBytes: 5000, startupBytes: 2000, maxBytes: 9000 };
const NODE: NodeMeta = {
  address: address('h:11'),
  proxyAddress: address('h:1'),
  role: 'master',
  peers: [],
  slots: [],
};

test.each([
  ['what its servers say', {}, { usedBytes: 6000, maxBytes: 18_000, isEvicting: false }],
  ['that they have no limit', { maxBytes: 0 }, { maxBytes: null }],
  ['that they remove keys', { evictionPolicy: 'allkeys-lru' }, { isEvicting: true }],
  ['that they keep some', { evictionPolicy: 'volatile-lru' }, { isEvicting: false }],
  ['nothing', null, null],
])('parses %s', async (_, change, expected) => {
  const report = createReport({ cluster: null, desiredEpoch: 1, nodes: [NODE, NODE, NODE] });
  // The first server has no slots.
  const servers = report.servers.map((server, slotCount) => {
    return { ...server, slotCount, usage: change && { ...server.usage!, ...USAGE, ...change } };
  });
  const reply = bulk(encodeProxyReport({ ...report, servers }));
  const step = { expect: ['UMCTL', 'REPORT'], reply };
  await using proxy = await startScriptedPeer({ connections: [[step]] });
  const memory = await fetchMemory(address(proxy.address));
  if (expected === null) expect(memory).toBeNull();
  else expect(memory).toMatchObject(expected);
});

test('cluster memory is known only if every master reports it', async () => {
  const cluster = [...storeWithCluster(4, 8).state.clusters.values()][0]!;
  const one = { usedBytes: 1, maxBytes: 5, isEvicting: false };
  expect(await fetchClusterMemory(cluster, async () => one)).toEqual({
    ...one,
    usedBytes: 4,
    largestBytes: 1,
    maxBytes: 20,
  });
  let asked = 0;
  const silentOnce = async (): Promise<typeof one | null> => ((asked += 1) === 2 ? null : one);
  expect(await fetchClusterMemory(cluster, silentOnce)).toBeNull();
});
