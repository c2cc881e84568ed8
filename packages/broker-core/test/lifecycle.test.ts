import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { MetaStore } from '@undermoon/broker-api';
import { createBrokerClient } from '@undermoon/broker-api/client';
import { DEFAULT_CLUSTER_CONFIG, EPOCH_ZERO } from '@undermoon/cluster-meta';
import { silentLogger, type Clock, type LogFields } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { createBroker, type BrokerOptions, type MetaStorage } from '../src/index.ts';
import { parseDump } from '../src/core.ts';
import { addProxies, startBroker } from './http-fixture.ts';
import { DEMO, EXPANDING_DUMP, proxyAt } from './store-fixture.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'undermoon-broker-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

const EPHEMERAL = '127.0.0.1:0';

function expanding(): MetaStore {
  const parsed = parseDump(EXPANDING_DUMP);
  assert(parsed.ok);
  return parsed.value;
}

describe('options', () => {
  test.each<{ options: BrokerOptions; names: string }>([
    { options: { address: 'nonsense' }, names: 'address' },
    { options: { failureTtl: 0 }, names: 'failureTtl' },
    { options: { failureQuorum: -1 }, names: 'failureQuorum' },
    { options: { migrationLimit: 1.5 }, names: 'migrationLimit' },
    { options: { replicaAddresses: ['a:1', 'b'] }, names: 'replicaAddresses[1]' },
    { options: { migrationScanCount: 0 }, names: 'migrationScanCount' },
    { options: { internalLimits: { queueLengthMax: 0 } }, names: 'queueLengthMax' },
    { options: { bodyBytesMax: Number.NaN }, names: 'bodyBytesMax' },
    { options: { shutdownDelayMs: -1 }, names: 'shutdownDelayMs' },
  ])('$names', ({ options, names }) => {
    expect(() => createBroker(options)).toThrow(
      expect.objectContaining({
        code: 'INVALID_OPTION',
        message: expect.stringContaining(`${names}: `) as string,
      }) as Error,
    );
  });

  test('default to the configuration that proxies assume', async () => {
    const { client } = await startBroker();
    await addProxies(client, 2);
    await client.createCluster(DEMO, { nodeNumber: 4, durability: 'async' });
    expect((await client.cluster(DEMO))?.config).toEqual(DEFAULT_CLUSTER_CONFIG);
  });

  test('set the configuration of new clusters', async () => {
    const { client } = await startBroker({
      compressionStrategy: 'set_get_only',
      migrationMaxMigrationTime: 1,
      migrationMaxBlockingTime: 2,
      migrationScanInterval: 3,
      migrationScanCount: 4,
    });
    await addProxies(client, 2);
    await client.createCluster(DEMO, { nodeNumber: 4 });
    expect((await client.cluster(DEMO))?.config).toEqual({
      compressionStrategy: 'set_get_only',
      migration: { maxMigrationTime: 1, maxBlockingTime: 2, scanInterval: 3, scanCount: 4 },
      splitCommands: false,
      localReads: false,
      sharding: true,
      durability: 'replicated',
      failoverMaxLoss: 30,
      migrationBytesPerSecond: 0,
      migrationFixedBytesPerSecond: 0,
      recreateLostShards: false,
      isMigrationPaused: false,
    });
  });

  test('the ordered mode of a stored state wins over the option', async () => {
    const warnings: LogFields[] = [];
    const storage: MetaStorage = {
      load: () => Promise.resolve({ ...expanding(), enableOrderedProxy: true }),
      save: () => Promise.resolve(),
      close: () => Promise.resolve(),
    };
    const logger = { ...silentLogger, warn: (fields: LogFields) => warnings.push(fields) };
    const { broker } = await startBroker({ storage, logger });
    expect(broker.state().enableOrderedProxy).toBe(true);
    expect(warnings).toEqual([{ stored: true }]);
  });
});

describe('a broker', () => {
  test('has its own state when several run in one process', async () => {
    const first = await startBroker();
    const second = await startBroker();
    await addProxies(first.client, 2);
    expect(first.broker.address).not.toBe(second.broker.address);
    expect(await second.client.proxyAddresses()).toEqual([]);
  });

  test('reports an address in use and releases its file', async () => {
    const { broker } = await startBroker();
    const path = join(directory, 'metadata');
    const blocked = createBroker({ address: broker.address, storage: { kind: 'file', path } });
    await expect(blocked.listen()).rejects.toMatchObject({
      code: 'LISTEN_FAILED',
      message: `cannot listen on ${broker.address}: EADDRINUSE`,
    });
    const other = await startBroker({ storage: { kind: 'file', path } });
    expect(other.broker.state().globalEpoch).toBe(0);
  });

  test('restores its state after a restart', async () => {
    const storage = { kind: 'file', path: join(directory, 'metadata') } as const;
    const first = await startBroker({ storage });
    await addProxies(first.client, 2);
    await first.client.createCluster(DEMO, { nodeNumber: 4 });
    const dump = await first.client.metadata();
    await expect(createBroker({ address: EPHEMERAL, storage }).listen()).rejects.toMatchObject({
      code: 'STORE_LOCKED',
    });
    await first.broker.close();
    const second = await startBroker({ storage });
    expect(await second.client.metadata()).toEqual(dump);
  });

  test('does not start on a truncated file and explains how to recover', async () => {
    const path = join(directory, 'metadata');
    const storage = { kind: 'file', path } as const;
    const first = await startBroker({ storage });
    await addProxies(first.client, 2);
    await first.broker.close();
    const whole = await readFile(path);
    await writeFile(path, whole.subarray(0, 200));
    await expect(createBroker({ address: EPHEMERAL, storage }).listen()).rejects.toMatchObject({
      code: 'STORE_DAMAGED',
      message: expect.stringContaining(`${path}.prev, which is intact`) as string,
    });
    expect(await readFile(path)).toEqual(whole.subarray(0, 200));
    await writeFile(path, await readFile(`${path}.prev`));
    const again = await startBroker({ storage });
    expect([...again.broker.state().proxies.keys()]).toEqual([proxyAt(1)]);
  });

  test('responds to a failed save with 500, keeps its state, and saves the next change', async () => {
    let isBroken = true;
    const storage: MetaStorage = {
      load: () => Promise.resolve(null),
      save: () => (isBroken ? Promise.reject(new Error('disk full')) : Promise.resolve()),
      close: () => Promise.resolve(),
    };
    const { client, broker, ask } = await startBroker({ storage });
    await expect(addProxies(client, 1)).rejects.toMatchObject({
      code: 'PERSISTENCE_IO_ERROR',
      status: 500,
    });
    expect(await client.proxyAddresses()).toEqual([]);
    const ready = await ask('GET', '/readyz');
    expect([ready.status, ready.json]).toMatchObject([503, { error: 'NOT_READY' }]);
    expect(await client.unreadiness()).toBe(
      'the broker cannot save its metadata (disk full); make its storage writable again',
    );
    expect((await ask('GET', '/healthz')).status).toBe(200);
    isBroken = false;
    // An unready broker gets no traffic, so it must detect the recovery itself.
    expect((await ask('GET', '/readyz')).status).toBe(200);
    expect(await client.unreadiness()).toBeNull();
    await addProxies(client, 1);
    expect(broker.state().globalEpoch).toBe(1);
  });

  test('rejects an invalid state from a custom storage', async () => {
    let closed = 0;
    const storage: MetaStorage = {
      load: () => Promise.resolve({ ...expanding(), globalEpoch: EPOCH_ZERO }),
      save: () => Promise.resolve(),
      close: () => Promise.resolve(void closed++),
    };
    await expect(createBroker({ address: EPHEMERAL, storage }).listen()).rejects.toMatchObject({
      code: 'STORE_DAMAGED',
    });
    expect(closed).toBe(1);
  });

  test('listens on a host name', async () => {
    const { client, broker } = await startBroker({ address: 'localhost:0' });
    expect(broker.address).toMatch(/^localhost:\d+$/);
    expect(await client.health()).toBe(true);
  });

  test('can only be started once', async () => {
    const { broker } = await startBroker();
    await expect(broker.listen()).rejects.toMatchObject({ code: 'NOT_RUNNING' });
    expect(() => createBroker().state()).toThrow(
      expect.objectContaining({ code: 'NOT_RUNNING' }) as Error,
    );
  });
});

describe('stopping', () => {
  /** Creates a storage whose first save blocks until it is released. */
  function blockingStorage(): { storage: MetaStorage; saving: Promise<void>; unblock: () => void } {
    let unblock = (): void => undefined;
    let begin = (): void => undefined;
    const unblocked = new Promise<void>((resolve) => (unblock = resolve));
    const saving = new Promise<void>((resolve) => (begin = resolve));
    const storage: MetaStorage = {
      load: () => Promise.resolve(null),
      save: () => {
        begin();
        return unblocked;
      },
      close: () => Promise.resolve(),
    };
    return { storage, saving, unblock };
  }

  test('close finishes requests in flight', async () => {
    const { storage, saving, unblock } = blockingStorage();
    const { broker, client } = await startBroker({ storage });
    const added = addProxies(client, 1);
    await saving;
    const closed = broker.close();
    unblock();
    await added;
    await closed;
    await expect(client.epoch()).rejects.toMatchObject({ code: 'BROKER_UNREACHABLE' });
    await broker.close();
    await broker.destroy();
  });

  test('close disconnects requests that exceed the timeout', async () => {
    const { storage, saving, unblock } = blockingStorage();
    const { broker, client } = await startBroker({ storage });
    const added = Promise.allSettled([addProxies(client, 1)]);
    await saving;
    const closed = broker.close({ drainTimeoutMs: 20 });
    expect(await added).toMatchObject([{ reason: { code: 'BROKER_UNREACHABLE' } }]);
    unblock();
    await closed;
  });

  test('fails /readyz first while still serving requests', async () => {
    const { broker, client, ask } = await startBroker({ shutdownDelayMs: 600_000 });
    expect((await ask('GET', '/readyz')).status).toBe(200);
    const closed = broker.close({ drainTimeoutMs: 700_000 });
    const ready = await ask('GET', '/readyz');
    expect([ready.status, ready.json]).toMatchObject([503, { error: 'SHUTTING_DOWN' }]);
    expect(ready.headers.get('connection')).toBe('close');
    expect((await ask('GET', '/healthz')).status).toBe(200);
    await addProxies(client, 1);
    await broker.destroy();
    await closed;
    await expect(client.epoch()).rejects.toMatchObject({ code: 'BROKER_UNREACHABLE' });
  });

  test('limits the shutdown delay to the drain timeout', async () => {
    const { broker } = await startBroker({ shutdownDelayMs: 600_000 });
    await expect(broker.close({ drainTimeoutMs: 20 })).resolves.toBeUndefined();
  });

  test('destroy disconnects immediately, even during a close', async () => {
    const { storage, saving, unblock } = blockingStorage();
    const { broker, client } = await startBroker({ storage });
    const added = Promise.allSettled([addProxies(client, 1)]);
    await saving;
    const closed = broker.close();
    const destroyed = broker.destroy(new Error('test'));
    expect(await added).toMatchObject([{ reason: { code: 'BROKER_UNREACHABLE' } }]);
    unblock();
    await Promise.all([closed, destroyed]);
  });

  test('is not delayed by an idle connection', async () => {
    const { broker, client } = await startBroker();
    await client.epoch();
    const socket = connect(Number(broker.address.split(':')[1]), '127.0.0.1');
    await once(socket, 'connect');
    const ended = once(socket, 'close');
    socket.resume();
    await broker.close({ drainTimeoutMs: 50 });
    expect(await ended).toEqual([false]);
  });

  test('before or during startup leaks nothing', async () => {
    const never = createBroker({ address: EPHEMERAL });
    await never.close();
    await expect(never.listen()).rejects.toMatchObject({ code: 'NOT_RUNNING' });

    const path = join(directory, 'metadata');
    const broker = createBroker({ address: EPHEMERAL, storage: { kind: 'file', path } });
    const listening = Promise.allSettled([broker.listen()]);
    await broker.close();
    expect(await listening).toMatchObject([{ reason: { code: 'NOT_RUNNING' } }]);
    expect(await readdir(directory)).toEqual([
      'metadata.audit',
      'metadata.audit.denied',
      'metadata.audit.reads',
    ]);
  });

  test('leaves no timer, socket or server', async () => {
    const before = sockets();
    let timers = 0;
    const clock: Clock = {
      ...systemClock,
      after: (delayMs, callback) => {
        let isPending = true;
        timers++;
        const settle = (): void => {
          if (isPending) timers--;
          isPending = false;
        };
        const cancel = systemClock.after(delayMs, () => {
          settle();
          callback();
        });
        return () => {
          settle();
          cancel();
        };
      },
    };
    const broker = createBroker({
      address: EPHEMERAL,
      storage: { kind: 'file', path: join(directory, 'metadata') },
      replicaAddresses: ['127.0.0.1:1'],
      syncMetaInterval: 3600,
      clock,
    });
    await broker.listen();
    const client = createBrokerClient({ brokers: [broker.address] });
    await addProxies(client, 1);
    expect(sockets()).not.toEqual(before);
    expect(timers).toBe(2);
    await client.close();
    await broker.close();
    await expect.poll(sockets).toEqual(before);
    expect(timers).toBe(0);
    expect(await readdir(directory)).toEqual([
      'metadata',
      'metadata.audit',
      'metadata.audit.denied',
      'metadata.audit.reads',
    ]);
  });
});

function sockets(): string[] {
  return process
    .getActiveResourcesInfo()
    .filter((name) => name.startsWith('TCP'))
    .toSorted();
}

describe('standby brokers', () => {
  test('receive the state periodically', async () => {
    const standby = await startBroker();
    const master = await startBroker({ syncMetaInterval: 1 });
    await addProxies(master.client, 2);
    await master.client.setConfig({ replicaAddresses: [standby.broker.address] });
    await expect.poll(() => standby.client.proxyAddresses()).toHaveLength(2);
    assert.deepEqual(await standby.client.metadata(), await master.client.metadata());
  });

  test('one that hangs times out without blocking the others', async () => {
    const silent = createServer();
    const accepted = new Set<Socket>();
    silent.on('connection', (socket) => accepted.add(socket));
    silent.listen(0, '127.0.0.1');
    await once(silent, 'listening');
    const { port } = silent.address() as AddressInfo;
    const standby = await startBroker();
    const warnings: LogFields[] = [];
    const logger = { ...silentLogger, warn: (fields: LogFields) => warnings.push(fields) };
    const master = await startBroker({
      syncMetaInterval: 1,
      syncMetaTimeoutMs: 200,
      replicaAddresses: [`127.0.0.1:${port}`, standby.broker.address],
      logger,
    });
    try {
      await addProxies(master.client, 1);
      await expect.poll(() => standby.client.proxyAddresses()).toHaveLength(1);
      // The push after the one that hung.
      await master.client.removeProxy('10.0.0.1:6001');
      await expect.poll(() => standby.client.proxyAddresses()).toEqual([]);
      await expect.poll(() => accepted.size).toBeGreaterThan(0);
      // On a busy machine, a push to the standby can time out too.
      await expect
        .poll(() => warnings.find(({ replica }) => replica === `127.0.0.1:${port}`))
        .toMatchObject({ error: { code: 'BROKER_TIMEOUT' } });
    } finally {
      for (const socket of accepted) socket.destroy();
      silent.close();
    }
  });

  test('that are unreachable are logged and retried', async () => {
    const warnings: LogFields[] = [];
    const logger = { ...silentLogger, warn: (fields: LogFields) => warnings.push(fields) };
    await startBroker({ syncMetaInterval: 1, replicaAddresses: ['127.0.0.1:1'], logger });
    await expect.poll(() => warnings.length).toBeGreaterThanOrEqual(2);
    expect(warnings[0]).toMatchObject({
      replica: '127.0.0.1:1',
      error: { code: 'BROKER_UNREACHABLE' },
    });
  });
});
