// What every storage must do. etcd is skipped if it is not installed.
import { mkdir, mkdtemp, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { metaStoreToJson } from '@undermoon/broker-api';
import { createKubernetesClient, KINDS } from '@undermoon/kubernetes-client';
import { findEtcd, startEtcd, startKubernetesStub, StubApiError } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { createJsonStorage, type StorageChoice } from '../src/index.ts';
import { ContractStore } from './contract-store.ts';
import { addProxies, startBroker, TestClock } from './http-fixture.ts';
import { DEMO } from './store-fixture.ts';

interface Subject {
  readonly storage: StorageChoice;
  /** The error codes of a failed save, and of a start with damaged data. */
  readonly codes: readonly [save: string, start: string];
  readonly setFailing: (isFailing: boolean) => unknown;
  readonly damage: () => unknown;
}

async function createFile(): Promise<Subject> {
  const directory = await mkdtemp(join(tmpdir(), 'undermoon-contract-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = join(directory, 'metadata');
  const obstacle = `${path}.tmp-prev`;
  return {
    storage: { kind: 'file', path },
    codes: ['PERSISTENCE_IO_ERROR', 'STORE_DAMAGED'],
    setFailing: (isFailing) => (isFailing ? mkdir(obstacle) : rm(obstacle, { recursive: true })),
    damage: () => truncate(path, 200),
  };
}

function createJson(): Subject {
  let saved: string | null = null;
  let fails = false;
  return {
    storage: createJsonStorage({
      load: () => saved,
      save: (json) => (fails ? Promise.reject(new Error('disk full')) : (saved = json)),
    }),
    codes: ['PERSISTENCE_IO_ERROR', 'STORE_DAMAGED'],
    setFailing: (isFailing) => (fails = isFailing),
    damage: () => (saved = '{'),
  };
}

async function createHttp(): Promise<Subject> {
  const store = new ContractStore();
  await store.listen();
  onTestFinished(() => store.close());
  return {
    storage: { kind: 'http', address: store.address, name: store.name, password: store.password },
    codes: ['EXTERNAL', 'STORE_UNREADABLE'],
    setFailing: (isFailing) =>
      (store.fault = (method) => (isFailing && method === 'PUT' ? 500 : null)),
    damage: () => (store.store = { version: 'mem-broker-0.2' }),
  };
}

async function createEtcd(): Promise<Subject> {
  const etcd = await startEtcd(1);
  onTestFinished(async () => etcd[Symbol.asyncDispose]());
  const post = async (path: string, json: object): Promise<void> => {
    const request = { method: 'POST', body: JSON.stringify(json) };
    const response = await fetch(`${etcd.endpoints[0]}/v3/${path}`, request);
    expect(await response.json()).not.toHaveProperty('code');
  };
  return {
    storage: { kind: 'etcd', endpoints: etcd.endpoints, timeoutMs: 10_000 },
    codes: ['EXTERNAL', 'STORE_DAMAGED'],
    setFailing: (isFailing) =>
      post('maintenance/alarm', {
        action: isFailing ? 'ACTIVATE' : 'DEACTIVATE',
        alarm: 'NOSPACE',
      }),
    damage: () => post('kv/put', { key: btoa('/undermoon/head'), value: btoa('{') }),
  };
}

async function createConfigMap(): Promise<Subject> {
  const stub = await startKubernetesStub();
  onTestFinished(() => stub[Symbol.asyncDispose]());
  const connection = { server: stub.server, token: null, ca: null };
  const error = new StubApiError(403, 'Forbidden', 'quota exceeded');
  const kubernetes = createKubernetesClient(connection);
  onTestFinished(() => kubernetes.close());
  const metadata = { name: 'metadata', namespace: 'default' };
  const binaryData = { 'state.json.gz': btoa('{') };
  const damaged = { apiVersion: 'v1', kind: 'ConfigMap', metadata, binaryData };
  return {
    storage: { kind: 'kubernetes', ...metadata, connection },
    codes: ['EXTERNAL', 'STORE_UNREADABLE'],
    setFailing: (isFailing) =>
      (stub.onRequest = (method) => (isFailing && method !== 'GET' ? error : null)),
    damage: () => kubernetes.apply(KINDS.configMap, damaged, { fieldManager: 'undermoon-broker' }),
  };
}

test.for([
  { name: 'file', create: createFile },
  { name: 'JSON', create: createJson },
  { name: 'HTTP', create: createHttp },
  { name: 'etcd', create: createEtcd, isMissing: findEtcd() === null },
  { name: 'ConfigMap', create: createConfigMap },
])(
  '$name storage keeps saved changes, drops failed ones and rejects damaged data',
  { timeout: 120_000 },
  async ({ create, isMissing = false }, { skip }) => {
    if (isMissing) skip();
    const { storage, codes, setFailing, damage } = await create();
    const { broker, client } = await startBroker({ storage });
    const fail = async (change: () => Promise<unknown>): Promise<void> => {
      const before = metaStoreToJson(broker.state());
      await setFailing(true);
      await expect(change()).rejects.toMatchObject({ code: codes[0] });
      await setFailing(false);
      expect(metaStoreToJson(broker.state())).toEqual(before);
    };
    expect(broker.state().globalEpoch).toBe(0);
    await addProxies(client, 2);
    await fail(() => client.createCluster(DEMO, { nodeNumber: 4 }));
    await client.createCluster(DEMO, { nodeNumber: 4 });
    await fail(() => client.deleteCluster(DEMO));
    const saved = metaStoreToJson(broker.state());
    await broker.destroy();

    const reopened = (await startBroker({ storage })).broker;
    expect(metaStoreToJson(reopened.state())).toEqual(saved);
    await reopened.close();

    await damage();
    // The second start would succeed if the first had replaced the damaged data.
    for (let attempt = 0; attempt < 2; attempt++) {
      const started = startBroker({ storage, storageStartTimeoutMs: 1, clock: new HurriedClock() });
      await expect(started).rejects.toMatchObject({ code: codes[1] });
    }
  },
);

test.for([
  { name: 'HTTP', create: createHttp },
  { name: 'etcd', create: createEtcd, isMissing: findEtcd() === null },
  { name: 'ConfigMap', create: createConfigMap },
])(
  '$name storage rejects a state that is too large to load',
  async ({ create, isMissing }, { skip }) => {
    if (isMissing) skip();
    const options = {
      storage: (await create()).storage,
      dumpBytesMax: 40_000,
      token: 't'.repeat(32),
    };
    const { broker, client } = await startBroker(options);
    const body = {
      role: 'join',
      payload: '\0'.repeat(10_000),
      hash: 'a'.repeat(64),
      expiresAt: 4e9,
    } as const;
    await expect(client.createToken('large', body)).rejects.toMatchObject({
      code: 'PERSISTENCE_IO_ERROR',
    });
    await addProxies(client, 2);
    await broker.destroy();
    expect((await startBroker(options)).broker.state().proxies.size).toBe(2);
  },
);

/** Moves on with every reading, so that a shared storage gives up after its first attempt. */
class HurriedClock extends TestClock {
  #ms = 0;
  override monotonicMs = (): number => this.#ms++;
}

test.skipIf(findEtcd() === null)('a broker is not ready while etcd is over its quota', async () => {
  const { storage, setFailing } = await createEtcd();
  const { client } = await startBroker({ storage });
  await addProxies(client, 1);
  await setFailing(true);
  await expect.poll(() => client.unreadiness()).toMatch('etcd is full');
  await setFailing(false);
  await expect.poll(() => client.unreadiness()).toBeNull();
});
