import assert from 'node:assert/strict';
import { routePath } from '@undermoon/broker-api';
import type { LogFields } from '@undermoon/runtime';
import { silentLogger } from '@undermoon/runtime';
import { checkEpochs, ContractStore } from '@undermoon/testkit';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { createBroker, type BrokerOptions } from '../src/index.ts';
import { addProxies, bearer, startBroker, type RunningBroker } from './http-fixture.ts';
import {
  address,
  buildRoleReports,
  buildSyncRequest,
  DEMO,
  EXPANDING_DUMP,
  listDemoShards,
} from './store-fixture.ts';

let store: ContractStore;
beforeEach(async () => {
  store = new ContractStore();
  await store.listen();
});
afterEach(() => store.close());

function options(more: Partial<BrokerOptions> = {}, timeoutMs = 20_000): BrokerOptions {
  const { name, password } = store;
  const storage = { kind: 'http', address: store.address, name, password, timeoutMs } as const;
  return { address: '127.0.0.1:0', storage, storageStartTimeoutMs: 1, ...more };
}

const start = (more: Partial<BrokerOptions> = {}): Promise<RunningBroker> =>
  startBroker(options(more));

describe('starting', () => {
  test('initializes an empty store and keeps the state written by another broker', async () => {
    const first = await start();
    await addProxies(first.client, 2);
    expect(store.version).toBe(103);
    const second = await start();
    expect(await second.client.metadata()).toEqual(await first.client.metadata());
  });

  test('initializes a store that has a version but no state', async () => {
    // The original Kubernetes operator responds like this before the first write.
    const { fault } = store;
    let served = 0;
    store.fault = (method) => {
      if (method === 'GET' && served++ > 0) store.fault = fault;
      return null;
    };
    const { client } = await start();
    expect(await client.epoch()).toBe(0);
  });

  test.each([
    { status: 401, says: 'check storage_name and storage_password' },
    { status: 404, says: '404; check storage_name' },
    { status: 500, says: 'responded with 500' },
  ])('fails with the reason when the store responds with $status', async ({ status, says }) => {
    store.fault = () => status;
    await expect(createBroker(options()).listen()).rejects.toMatchObject({
      code: 'STORE_UNREADABLE',
      message: expect.stringContaining(says) as string,
    });
  });

  test('waits for a store that starts later, until it is closed', async () => {
    store.fault = () => 503;
    const warnings: LogFields[] = [];
    const warn = (fields: LogFields): void => {
      warnings.push(fields);
      store.fault = () => null;
    };
    const logger = { ...silentLogger, warn };
    const { client } = await start({ storageStartTimeoutMs: 20_000, logger });
    expect(await client.epoch()).toBe(0);
    expect(warnings.length).toBe(1);

    store.fault = () => 503;
    const waiting = createBroker(options({ storageStartTimeoutMs: 60_000 }));
    const [listening] = await Promise.allSettled([waiting.listen(), waiting.close()]);
    expect(listening).toMatchObject({ reason: { code: 'STORE_UNREADABLE' } });
  });

  test('rejects an invalid state', async () => {
    store.version = 1;
    store.store = { version: 'mem-broker-0.1' };
    await expect(createBroker(options()).listen()).rejects.toMatchObject({
      code: 'STORE_UNREADABLE',
      message: expect.stringContaining('mem-broker-0.1') as string,
    });
  });
});

describe('several brokers', () => {
  test("see each other's writes immediately", async () => {
    const brokers = [await start(), await start(), await start()];
    for (const [index, { client }] of brokers.entries()) {
      const n = index + 1;
      await client.addProxy({
        proxyAddress: `10.0.0.${n}:6001`,
        nodes: [address(`10.0.0.${n}:7001`), address(`10.0.0.${n}:7002`)],
      });
      for (const other of brokers) expect(await other.client.proxyAddresses()).toHaveLength(n);
    }
  });

  test('share the timeline, also with one that starts later', async () => {
    const [first, second] = [await start(), await start()];
    const waiting = second.client.events({ cursor: '0', waitMs: 60_000 });
    await addProxies(first.client, 1);
    expect((await waiting).events).toMatchObject([{ kind: 'proxy-added' }]);
    await second.client.removeProxy(address('10.0.0.1:6001'));
    const page = await first.client.events();
    expect(page.events).toMatchObject([{ kind: 'proxy-added' }, { kind: 'proxy-removed' }]);
    expect(await (await start()).client.events()).toEqual(page);
  });

  test("ignore each other's pushes", async () => {
    const first = await start();
    const old = await first.client.metadata();
    await addProxies(first.client, 2);
    await first.client.restoreMetadata(old);
    expect(await first.client.proxyAddresses()).toHaveLength(2);
    await first.client.restoreMetadata(EXPANDING_DUMP);
    expect(await first.client.clusterNames()).toEqual([DEMO]);
  });
});

describe('faults', () => {
  test('retries a conflicting write on the new state and reports persistent conflicts', async () => {
    const { client } = await start();
    let conflicts = 0;
    store.fault = (method) => (method === 'PUT' && conflicts++ < 2 ? 409 : null);
    await addProxies(client, 1);
    expect(conflicts).toBe(3);
    store.fault = (method) => (method === 'PUT' ? 409 : null);
    await expect(addProxies(client, 2)).rejects.toMatchObject({ code: 'ALREADY_EXISTED' });
    await expect(client.createCluster(DEMO, { nodeNumber: 4 })).rejects.toMatchObject({
      status: 409,
    });
    await expect(client.removeProxy(address('10.0.0.1:6001'))).rejects.toMatchObject({
      code: 'RETRY',
      status: 409,
    });
    store.fault = () => null;
    expect(await client.proxyAddresses()).toHaveLength(1);
  });

  test('applies a write exactly once if only its response was lost', async () => {
    const { client } = await startBroker(options({}, 1000));
    store.dropNextPut = 'after';
    await addProxies(client, 1);
    expect(await client.epoch()).toBe(1);
    expect((await client.events()).events).toHaveLength(1);
  });

  test('reports an unknown outcome for a lost write and keeps the old state', async () => {
    const { client } = await startBroker(options({}, 1000));
    store.dropNextPut = 'before';
    await expect(addProxies(client, 1)).rejects.toMatchObject({
      code: 'EXTERNAL_TIMEOUT',
      status: 504,
    });
    expect(await client.proxyAddresses()).toEqual([]);
    expect((await client.events()).events).toEqual([]);
    await addProxies(client, 1);
    expect(await client.epoch()).toBe(1);
  });

  test('serves no stale data while the store is down', async () => {
    const { client, ask } = await start();
    await addProxies(client, 1);
    store.fault = () => 500;
    expect((await ask('GET', '/api/v3/epoch')).status).toBe(500);
    const ready = await ask('GET', '/readyz');
    expect([ready.status, ready.json]).toMatchObject([503, { error: 'NOT_READY' }]);
    expect((await ask('GET', '/healthz')).status).toBe(200);
    expect((await ask('GET', '/api/v3/config')).status).toBe(200);
    store.fault = () => null;
    expect(await client.epoch()).toBe(1);
    await store.close();
    expect((await ask('GET', '/api/v3/epoch')).json).toMatchObject({ error: 'EXTERNAL' });
  });

  test('accepts the last known tokens only for metrics and problems while the store is down', async () => {
    const { client, ask } = await start({ token: 'bootstrap secret' });
    const headers = bearer(await client.createToken('a', { role: 'admin', clusters: null }));
    store.fault = () => 500;
    const getStatus = async (path: string): Promise<number> =>
      (await ask('GET', path, undefined, headers)).status;
    expect(await getStatus('/metrics')).toBe(200);
    expect(await getStatus(routePath('problems'))).toBe(200);
    // This route does not need the store, but the token may have been revoked.
    expect(await getStatus(routePath('config'))).toBe(500);
  });

  test('serves reads from memory within readAgeMsMax, except documents for coordinators', async () => {
    const { client, ask } = await start({ readAgeMsMax: 60_000 });
    await addProxies(client, 1);
    const before = store.calls.length;
    for (let n = 0; n < 20; n++) assert.equal(await client.epoch(), 1);
    expect(store.calls.length).toBe(before);
    await ask('GET', '/api/v3/proxies/meta/10.0.0.1:6001', undefined, {
      'undermoon-reporter': 'c1',
    });
    expect(store.calls.length).toBe(before + 1);
  });

  test('trusts no in-sync replica of the copy that replaces a deleted state', async () => {
    const other = await start();
    const getShard = ({ broker }: RunningBroker) => listDemoShards(broker.state())[0]!;
    await addProxies(other.client, 2);
    await other.client.createCluster(DEMO, { nodeNumber: 4 });
    await other.client.syncShards([buildSyncRequest(getShard(other), 'mark-in-sync')]);
    const fetchRoles = async (proxy: string) =>
      buildRoleReports(other.broker.state()).find((each) => each.proxy === proxy)?.metadata ?? null;
    const stale = await start({ proxyGateway: { fetchRoles } });
    await other.client.syncShards([buildSyncRequest(getShard(other), 'mark-out-of-sync')]);
    [store.store, store.version] = [null, null];

    await stale.client.epoch();
    expect(getShard(stale).sync.inSync).toEqual([]);
    // The masters learn that only from a higher epoch.
    await expect.poll(() => stale.client.epoch()).toBeGreaterThan(other.broker.state().globalEpoch);
  });

  test('reports a decreasing epoch, which would fail any other test', async () => {
    const { client } = await start();
    const empty = store.store;
    await addProxies(client, 1);
    store.store = empty;
    expect(await client.epoch()).toBe(0);
    expect(checkEpochs).toThrow('decreased from 1 to 0');
  });

  test('reports a store that returns no version', async () => {
    const { ask } = await start();
    store.version = null;
    store.store = EXPANDING_DUMP;
    const answer = await ask('DELETE', '/api/v3/clusters/meta/demo');
    expect(answer.status).toBe(500);
    expect(answer.json).toMatchObject({ error: 'EMPTY_EXTERNAL_VERSION' });
  });
});
