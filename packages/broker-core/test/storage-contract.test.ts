// What every storage must do. etcd is skipped if it is not installed.
import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { metaStoreToJson } from '@undermoon/broker-api';
import { createKubernetesClient, KINDS } from '@undermoon/kubernetes-client';
import { silentLogger } from '@undermoon/runtime';
import {
  ContractStore,
  findEtcd,
  findKubernetes,
  startControlPlane,
  startEtcd,
  startKubernetesStub,
  StubApiError,
} from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import { emptyStore } from '../src/core/state/model.ts';
import { createJsonStorage, type StorageChoice } from '../src/index.ts';
import { resolveOptions } from '../src/options.ts';
import { isShared, type SharedStorage } from '../src/persistence/meta-storage.ts';
import { StoreRunner, type StoreRunnerOptions } from '../src/store/store-runner.ts';
import { addProxies, startBroker, TestClock } from './http-fixture.ts';
import {
  addProxyCommand,
  address,
  buildStatuses,
  buildSyncRequest,
  CONTEXT,
  DEMO,
  listDemoShards,
  storeWithCluster,
} from './store-fixture.ts';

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

const SHARED = [
  { name: 'HTTP', create: createHttp, isMissing: false },
  { name: 'etcd', create: createEtcd, isMissing: findEtcd() === null },
  { name: 'ConfigMap', create: createConfigMap, isMissing: false },
];

test.for([
  { name: 'file', create: createFile, isMissing: false },
  { name: 'JSON', create: createJson, isMissing: false },
  ...SHARED,
])(
  '$name storage keeps saved changes, drops failed ones and rejects damaged data',
  { timeout: 120_000 },
  async ({ create, isMissing }, { skip }) => {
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

test.for(SHARED)(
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

async function createRealConfigMap(): Promise<Pick<Subject, 'storage'>> {
  const plane = await startControlPlane();
  onTestFinished(async () => plane[Symbol.asyncDispose]());
  const connection = { server: plane.server, token: () => plane.token, ca: plane.ca };
  return { storage: { kind: 'kubernetes', name: 'metadata', namespace: 'default', connection } };
}

describe.for([
  ...SHARED,
  { name: 'real ConfigMap', create: createRealConfigMap, isMissing: findKubernetes() === null },
])('brokers that share $name storage', ({ create, isMissing }) => {
  test.skipIf(isMissing)('keep every confirmed change while they serve reads', async () => {
    const { storage } = await create();
    const brokers = [await startBroker({ storage }), await startBroker({ storage })];
    const confirmed: string[] = [];
    const writers = [...brokers, ...brokers].map(async ({ client }, writer) => {
      for (let n = 1; n <= 10; n++) {
        const host = `10.0.${writer}.${n}`;
        const nodes = [address(`${host}:7001`), address(`${host}:7002`)] as const;
        await retryConflicts(() => client.addProxy({ proxyAddress: `${host}:6001`, nodes }));
        confirmed.push(`${host}:6001`);
      }
    });
    const readers = [...brokers, ...brokers].map(async ({ client }) => {
      for (let isLast = false; !isLast;) {
        const known = [...confirmed];
        isLast = known.length === 40;
        expect(await client.proxyAddresses()).toEqual(expect.arrayContaining(known));
      }
    });
    await Promise.all([...writers, ...readers]);
    // Each change was applied exactly once.
    for (const { client } of brokers) {
      const { events } = await client.events();
      const ids = new Set(events.map(({ id }) => id));
      expect([await client.epoch(), events.length, ids.size]).toEqual([40, 40, 40]);
    }
  });

  test.skipIf(isMissing)(
    'do not promote a replica that has just left the in-sync set',
    async () => {
      const { storage: choice } = await create();
      const storage = await openWriter(choice);
      // Only the leader writes to etcd. There, the rival stands for an earlier write that timed out and arrives late.
      const rival = createRunner(storage.ignoresPushes ? await openWriter(choice) : storage);
      const getShard = () => listDemoShards(rival.state)[0]!;
      await rival.run({ kind: 'restore', store: storeWithCluster(2, 4).state });
      await rival.run({
        kind: 'sync-shards',
        requests: [buildSyncRequest(getShard(), 'mark-in-sync')],
      });
      const { master, masterProxy } = getShard();
      await rival.run({ kind: 'report-failure', address: masterProxy, reporterId: 'r1' });
      const statuses = buildStatuses(rival.state, ({ node }) => (node === master ? null : {}));
      const goSolo = [buildSyncRequest(getShard(), 'mark-out-of-sync')];

      // The promotion has been computed. Before it is saved, the master goes solo, and a read finds that out.
      const runner = createRunner(storage, {
        aroundSave: async (save) => {
          await rival.run({ kind: 'sync-shards', requests: goSolo.splice(0) });
          await storage.refresh(0);
          await save();
        },
      });
      const failover = { address: masterProxy, node: master, statuses, isForced: false };
      const { outcome } = await runner.run({ kind: 'failover', ...failover });

      expect(goSolo).toEqual([]);
      expect(outcome).toMatchObject({ code: 'FAILOVER_BLOCKED' });
      expect(listDemoShards(runner.state)[0]).toMatchObject({ master, sync: { inSync: [] } });
    },
  );

  test.skipIf(isMissing)('reject a save whose base a later read has replaced', async () => {
    const storage = await openWriter((await create()).storage);
    const base = storage.current;
    await createRunner(storage).run(addProxyCommand(1));
    await storage.refresh(0);
    const saving = storage.compareAndSwap(base, emptyStore(false));
    await expect(saving).rejects.toMatchObject({ code: 'RETRY' });
    await storage.refresh(0);
    expect(storage.current.state?.proxies.size).toBe(1);
  });
});

async function openWriter(choice: StorageChoice): Promise<SharedStorage> {
  const storage = await resolveOptions({ storage: choice }).createStorage();
  assert(isShared(storage));
  onTestFinished(() => storage.close());
  await storage.load();
  storage.announce('http://127.0.0.1:1');
  await expect.poll(() => storage.writer.kind).toBe('self');
  return storage;
}

function createRunner(storage: SharedStorage, hooks?: Partial<StoreRunnerOptions>): StoreRunner {
  const options = { initial: emptyStore(false), logger: silentLogger, queueLengthMax: 1 };
  return new StoreRunner({
    ...options,
    storage,
    context: () => CONTEXT,
    now: () => 1000,
    ...hooks,
  });
}

/** RETRY means that nothing was changed, and that the caller may try again. */
async function retryConflicts(change: () => Promise<void>): Promise<void> {
  try {
    await change();
  } catch (error) {
    expect(error).toMatchObject({ code: 'RETRY' });
    await retryConflicts(change);
  }
}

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
