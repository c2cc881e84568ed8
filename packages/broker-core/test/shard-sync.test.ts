import assert from 'node:assert/strict';
import { expect, test } from 'vitest';
import type { BrokerOptions } from '../src/options.ts';
import { addProxies, startBroker, type RunningBroker } from './http-fixture.ts';
import {
  buildRoleReports,
  buildStatuses,
  buildSyncRequest,
  DEMO,
  proxyAt,
  listDemoShards,
} from './store-fixture.ts';

function getShard({ broker }: RunningBroker) {
  const [shard] = listDemoShards(broker.state());
  assert(shard !== undefined);
  return shard;
}

async function startInSync(options?: BrokerOptions): Promise<RunningBroker> {
  const running = await startBroker(options);
  await addProxies(running.client, 3);
  await running.client.createCluster(DEMO, { nodeNumber: 4 });
  await running.client.syncShards([buildSyncRequest(getShard(running), 'mark-in-sync')]);
  return running;
}

test('a mark-out-of-sync request reaches the documents, the audit log and the metrics once', async () => {
  const running = await startInSync();
  const { client, ask } = running;
  const request = buildSyncRequest(getShard(running), 'mark-out-of-sync');
  expect(await client.syncShards([request])).toEqual([DEMO]);
  expect(await client.syncShards([request])).toEqual([]);
  expect(await client.syncShards([])).toEqual([]);
  const node = (await client.proxy(proxyAt(1)))?.nodes[0];
  expect(node?.sync).toMatchObject({ inSync: [], requestId: request.id });
  const shard = `master=${request.master} replica=${getShard(running).replicas[0]?.address}`;
  expect((await ask('GET', '/api/v3/audit?command=sync-shards')).json).toMatchObject({
    entries: [
      { cluster: DEMO, proxy: proxyAt(1), detail: `change=mark-out-of-sync ${shard}` },
      { detail: `change=mark-in-sync ${shard}` },
    ],
  });
  const { text } = await ask('GET', '/metrics');
  expect(text).toContain('undermoon_broker_shard_changes_total{change="mark-out-of-sync"} 1');
  expect(text).toContain('undermoon_broker_shards{cluster="demo",state="out-of-sync"} 1');
});

test('a mark-out-of-sync request does not wait for a failover that is querying the partner', async () => {
  const queried: string[] = [];
  let reply = (): void => undefined;
  const running = await startInSync({
    proxyGateway: {
      fetchStatus: (proxy) => {
        queried.push(proxy);
        if (proxy !== proxyAt(2)) return Promise.resolve(null);
        return new Promise((resolve) => (reply = () => resolve(null)));
      },
    },
  });
  const { client } = running;
  const { master, masterProxy } = getShard(running);
  await client.reportFailure(masterProxy, 'r1');
  const failover = client.failover(masterProxy, { node: master }).catch(String);
  await expect.poll(() => queried).toEqual([proxyAt(2), masterProxy]);
  expect(
    await client.syncShards([buildSyncRequest(getShard(running), 'mark-out-of-sync')]),
  ).toEqual([DEMO]);
  reply();
  const command = `undermoon proxy failover ${masterProxy} --node ${master} --force`;
  expect(await failover).toContain(command);
  expect((await client.failovers()).blocked).toMatchObject([{ reason: 'PARTNER_DOWN', command }]);
  expect(queried).toEqual([proxyAt(2), masterProxy]);
});

test('the polls of a drain query no proxy until the successor has taken over', async () => {
  const queried: string[] = [];
  const running = await startInSync({
    proxyGateway: {
      fetchStatus: async (proxy) => {
        queried.push(proxy);
        const statuses = buildStatuses(running.broker.state());
        return statuses.find((each) => each.proxy === proxy)?.servers ?? null;
      },
    },
  });
  const { client } = running;
  const address = getShard(running).masterProxy;
  const poll = () => client.call('stopBlocker', { params: { address } });
  await client.drainProxy(address);
  queried.length = 0;
  expect(await poll()).toMatchObject({ blocker: { reason: 'taking-over' } });
  expect(queried).toEqual([]);

  await client.syncShards([buildSyncRequest(getShard(running), 'mark-in-sync')]);
  expect(await poll()).toEqual({ blocker: null });
  expect(queried).toContain(address);
});

test.each([
  { isStandby: false, isRaised: true },
  { isStandby: true, isRaised: false },
])('a restore raises the epoch unless it is a push to a standby: %j', async (row) => {
  const primary = await startInSync();
  const reports = buildRoleReports(primary.broker.state());
  const restored = await startBroker({
    proxyGateway: {
      fetchRoles: (proxy) =>
        Promise.resolve(reports.find((each) => each.proxy === proxy)?.metadata ?? null),
    },
  });
  await restored.client.restoreMetadata((await primary.ask('GET', '/api/v3/metadata')).json, row);
  const { inSync, version } = getShard(restored).sync;
  expect(inSync).toEqual([]);
  expect(version > primary.broker.state().globalEpoch).toBe(row.isRaised);
});
