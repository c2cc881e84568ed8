import { metaStoreToJson } from '@undermoon/broker-api';
import { expect, test } from 'vitest';
import { playRound, settle, storeWithServers } from '../../../test/shard-fixture.ts';
import { DEMO, proxyAt, type CheckedStore } from '../../../test/store-fixture.ts';

const readdress = (from: number, to: number) =>
  ({ kind: 'readdress-proxy', address: proxyAt(from), proxyAddress: proxyAt(to) }) as const;

function describeShards({ cluster }: CheckedStore): string {
  return JSON.stringify(cluster.shards, (key, value: unknown) => (key === 'version' ? 0 : value));
}

test.each([0, 1, 2, 3, 4])('changes only addresses, %i rounds into a change of shape', (rounds) => {
  const store = storeWithServers([2, 2, 2]);
  store.must({ kind: 'create-cluster', name: DEMO, shards: 2, replicas: 1 });
  settle(store);
  store.must({ kind: 'change-shape', name: DEMO, shards: 3 });
  for (let round = 0; round < rounds; round++) playRound(store);
  store.report(1);
  const before = describeShards(store);
  expect(before).toContain('10.0.0.1:');
  store.must(readdress(1, 9));
  expect(describeShards(store)).toBe(before.replaceAll('10.0.0.1', '10.0.0.9'));
  expect(JSON.stringify(metaStoreToJson(store.state))).not.toContain('10.0.0.1:');
  settle(store);
  expect(store.cluster.shards.filter(({ slots }) => slots.length > 0)).toHaveLength(3);
});

test('rejects an unknown proxy, and the address of another', () => {
  const store = storeWithServers([2, 2]);
  expect(store.code(readdress(3, 4))).toBe('PROXY_NOT_FOUND');
  expect(store.code(readdress(1, 2))).toBe('IN_USE');
});
