// Tests brokers against a real etcd (3.4 or later). `npm test` installs one when run as root; without it, they are
// skipped.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';
import { findEtcd, startEtcd, type EtcdCluster } from '@undermoon/testkit';
import { afterEach, describe, expect, test } from 'vitest';
import { EtcdClient } from '../src/etcd.ts';
import { createBroker, type Broker, type BrokerOptions } from '../src/index.ts';
import { address, DEMO, EXPANDING_DUMP } from './store-fixture.ts';

const etcds: EtcdCluster[] = [];
const brokers: Broker[] = [];
const clients: BrokerClient[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close();
  await Promise.all(brokers.splice(0).map((broker) => broker.close({ drainTimeoutMs: 0 })));
  for (const etcd of etcds.splice(0)) await etcd[Symbol.asyncDispose]();
});

/** A busy machine must not fail a request. */
const PATIENT = { timeoutMs: 20_000 };

interface Started {
  readonly broker: Broker;
  readonly client: BrokerClient;
}

async function createEtcd(size = 1): Promise<EtcdCluster> {
  const etcd = await startEtcd(size);
  etcds.push(etcd);
  return etcd;
}

async function start(etcd: EtcdCluster, more: Partial<BrokerOptions> = {}): Promise<Started> {
  const storage = { kind: 'etcd', endpoints: etcd.endpoints, ...PATIENT } as const;
  const broker = createBroker({ address: '127.0.0.1:0', storage, ...more });
  await broker.listen();
  brokers.push(broker);
  const client = createBrokerClient({ brokers: [broker.address], timeoutMs: 20_000 });
  clients.push(client);
  return { broker, client };
}

/** Gives up on a frozen member quickly. On a busy machine any request can time out, so callers must repeat it. */
function startImpatient(etcd: EtcdCluster): Promise<Started> {
  const storage = { kind: 'etcd', endpoints: etcd.endpoints, ...PATIENT, timeoutMs: 1000 } as const;
  return start(etcd, { storage });
}

async function add(client: BrokerClient, n: number): Promise<void> {
  await client.addProxy({
    proxyAddress: `10.0.0.${n}:6001`,
    nodes: [address(`10.0.0.${n}:7001`), address(`10.0.0.${n}:7002`)],
    host: `host-${n}`,
  });
}

describe.skipIf(findEtcd() === null)(
  'brokers on etcd (skipped without an etcd in PATH or UNDERMOON_ETCD)',
  { timeout: 60_000 },
  () => {
    test('accept a change at any broker and serve it from all', async () => {
      const etcd = await createEtcd();
      const all = [await start(etcd), await start(etcd), await start(etcd)];
      for (let n = 1; n <= 9; n++) {
        await add(all[n % 3]!.client, n);
        for (const { client } of all) expect(await client.proxyAddresses()).toHaveLength(n);
      }
      await all[1]!.client.createCluster(DEMO, { nodeNumber: 8 });
      const dumps = await Promise.all(all.map(({ client }) => client.metadata()));
      expect(dumps[1]).toEqual(dumps[0]);
      expect(dumps[2]).toEqual(dumps[0]);
      const pages = await Promise.all(all.map(({ client }) => client.events()));
      expect(pages[0]?.events).toHaveLength(10);
      expect(pages).toEqual([pages[0], pages[0], pages[0]]);
      const scrapes = await Promise.all(
        all.map(async ({ broker }) => (await fetch(`${broker.url}/metrics`)).text()),
      );
      expect(scrapes.filter((text) => /^undermoon_broker_clusters /m.test(text))).toHaveLength(1);
      // Errors from the leader are forwarded with their codes.
      await expect(all[2]!.client.createCluster(DEMO, { nodeNumber: 8 })).rejects.toMatchObject({
        code: 'ALREADY_EXISTED',
      });
    });

    test('tell the leader of an idle coordinator that polls a follower', async () => {
      const etcd = await createEtcd();
      const leader = await start(etcd);
      await add(leader.client, 1);
      const { broker } = await start(etcd);
      const coordinator = createBrokerClient({
        brokers: [broker.address],
        reporterId: () => 'c1',
        timeoutMs: 20_000,
      });
      clients.push(coordinator);
      const poll = async (): Promise<string> => {
        await coordinator.epoch();
        return (await fetch(`${leader.broker.url}/metrics`)).text();
      };
      await expect.poll(poll, { timeout: 10_000 }).toMatch(/^undermoon_broker_coordinators 1$/m);
    });

    test('hand over leadership immediately on a clean shutdown', async () => {
      const etcd = await createEtcd();
      const first = await start(etcd, { failureTimeoutMs: 120_000 });
      const second = await start(etcd);
      await add(first.client, 1);
      const { cursor } = await second.client.events();
      await first.broker.close();
      // The lease of the first broker would outlast this test.
      await add(second.client, 2);

      expect(await second.client.epoch()).toBe(2);
      expect((await second.client.events({ cursor })).events).toMatchObject([{ epoch: 2 }]);
      expect((await second.client.events()).events).toMatchObject([{ epoch: 1 }, { epoch: 2 }]);
    });

    test('list the running brokers and their leader', async () => {
      const etcd = await createEtcd();
      const first = await start(etcd);
      await add(first.client, 1);
      const second = await start(etcd);
      const list = async ({ client }: Started): Promise<Set<unknown>> =>
        new Set(await client.runningBrokers());
      const both = new Set([
        { address: first.broker.address, isLeader: true },
        { address: second.broker.address, isLeader: false },
      ]);
      await expect.poll(() => list(first)).toEqual(both);
      expect(await list(second)).toEqual(both);
      await first.broker.close();
      await expect
        .poll(() => list(second))
        .toEqual(new Set([{ address: second.broker.address, isLeader: true }]));
    });

    test('apply concurrent changes through all brokers exactly once', async () => {
      const etcd = await createEtcd();
      const all = [await start(etcd), await start(etcd), await start(etcd)];
      const count = 90;
      await Promise.all(
        Array.from({ length: count }, (_, index) => add(all[index % 3]!.client, index + 1)),
      );
      for (const { client } of all) expect(await client.epoch()).toBe(count);
    });

    test('store 2,000 proxies and keep small changes small', async () => {
      const etcd = await createEtcd();
      const leader = await start(etcd);
      await leader.client.restoreMetadata(largeDump(2000));
      const follower = await start(etcd);
      expect(await follower.client.proxyAddresses()).toHaveLength(2000);
      const up = etcd.members[0]!.relay.receivedBytes.up;
      await add(follower.client, 1);
      expect(await leader.client.proxyAddresses()).toHaveLength(2001);
      expect(etcd.members[0]!.relay.receivedBytes.up - up).toBeLessThan(200_000);
      expect(await follower.client.metadata()).toEqual(await leader.client.metadata());
    });

    test('reject a change over the request size limit without applying it', async () => {
      const etcd = await createEtcd();
      const storage = {
        kind: 'etcd',
        endpoints: etcd.endpoints,
        ...PATIENT,
        requestBytesMax: 16_000,
      } as const;
      const { client } = await start(etcd, { storage });
      await expect(client.restoreMetadata(largeDump(1000))).rejects.toMatchObject({
        code: 'PERSISTENCE_IO_ERROR',
        message: expect.stringContaining('storage.requestBytesMax (16000)') as string,
      });
      expect(await client.epoch()).toBe(0);
      await client.restoreMetadata(EXPANDING_DUMP);
      expect(await client.epoch()).toBe(7);
    });

    test('survive the loss of a member, including the current endpoint', async () => {
      const etcd = await createEtcd(3);
      const { client } = await startImpatient(etcd);
      const other = await startImpatient(etcd);
      await retried(() => add(client, 1));
      for (const [index, member] of etcd.members.entries()) {
        await member.kill();
        await retried(() => add(client, index + 2));
        await expect.poll(() => other.client.proxyAddresses()).toHaveLength(index + 2);
        await member.start();
      }
      for (const [index, member] of etcd.members.entries()) {
        member.relay.freeze();
        await retried(() => add(other.client, index + 5));
        await expect.poll(() => client.proxyAddresses()).toHaveLength(index + 5);
        member.relay.thaw();
      }
      await expect.poll(() => client.epoch()).toBe(7);
    });

    test('serve nothing while etcd is down and lose nothing when it returns', async () => {
      const etcd = await createEtcd();
      const { client } = await start(etcd);
      await add(client, 1);
      const [member] = etcd.members;
      assert(member !== undefined);
      await member.kill();
      await expect(client.epoch()).rejects.toMatchObject({ code: 'EXTERNAL_TIMEOUT', status: 504 });
      await expect(add(client, 2)).rejects.toThrow();
      await member.start();
      await retried(() => add(client, 2));
      expect(await client.proxyAddresses()).toHaveLength(2);
    });

    test('neither overwrite nor trust an etcd that was emptied', async () => {
      const etcd = await createEtcd();
      const { client, broker } = await start(etcd);
      await add(client, 1);
      await add(client, 2);
      const [member] = etcd.members;
      assert(member !== undefined);
      await member.kill();
      await member.wipe();
      await member.start();
      await expect(client.epoch()).rejects.toMatchObject({
        code: 'EXTERNAL',
        message: expect.stringContaining('emptied or restored') as string,
      });
      await expect(add(client, 3)).rejects.toThrow();
      await broker.close({ drainTimeoutMs: 0 });
      const fresh = await start(etcd);
      expect(await fresh.client.epoch()).toBe(0);
    });

    test('authenticate to an etcd with users', async () => {
      const etcd = await createEtcd();
      const [endpoint = ''] = etcd.endpoints;
      const ask = async (path: string, body: unknown): Promise<void> => {
        const response = await fetch(`${endpoint}/v3/auth/${path}`, {
          method: 'POST',
          body: JSON.stringify(body),
        });
        assert.equal(response.status, 200, await response.text());
      };
      await ask('user/add', { name: 'root', password: 'secret' });
      await ask('user/grant', { user: 'root', role: 'root' });
      await ask('enable', {});
      const storage = { kind: 'etcd', endpoints: etcd.endpoints, ...PATIENT } as const;
      const of = (password: string): Partial<BrokerOptions> => ({
        storage: { ...storage, credentials: { username: 'root', password } },
        storageStartTimeoutMs: 1,
      });
      const { client } = await start(etcd, of('secret'));
      await add(client, 1);
      // A restart invalidates the tokens, so the broker authenticates again.
      const [member] = etcd.members;
      assert(member !== undefined);
      await member.kill();
      await member.start();
      await retried(() => add(client, 2));
      expect(await client.proxyAddresses()).toHaveLength(2);
      for (const more of [of('wrong'), { storage, storageStartTimeoutMs: 1 }]) {
        await expect(start(etcd, more)).rejects.toMatchObject({
          code: 'STORE_UNREADABLE',
          message: expect.stringContaining('etcd responded with 400') as string,
        });
      }
    });

    test('wait a limited time for a leader and forward a change only once', async () => {
      const etcd = await createEtcd();
      const silent = createServer();
      silent.listen(0, '127.0.0.1');
      await once(silent, 'listening');
      const { port } = silent.address() as AddressInfo;
      try {
        await claimToLead(etcd, 'http://127.0.0.1:1');
        const limits = { internalLimits: { forwardTimeoutMs: 300, forwardResponseTimeoutMs: 300 } };
        const first = await start(etcd, limits);
        const second = await start(etcd, limits);
        await expect(add(first.client, 1)).rejects.toMatchObject({ code: 'RETRY', status: 409 });
        await claimToLead(etcd, `http://127.0.0.1:${port}`);
        // Once the broker has seen the key, it forwards to a leader that does not respond.
        await expect
          .poll(() => add(first.client, 1).catch((error: unknown) => error))
          .toMatchObject({ code: 'EXTERNAL_TIMEOUT', status: 504 });
        await claimToLead(etcd, `http://${second.broker.address}`);
        await expect
          .poll(() => add(first.client, 1).catch((error: unknown) => error))
          .toMatchObject({ code: 'RETRY', status: 409 });
        expect(await first.client.epoch()).toBe(0);
      } finally {
        silent.close();
        silent.closeAllConnections();
      }
    });

    test('keep a change for the next leader if the name of the last one does not resolve', async () => {
      const etcd = await createEtcd();
      // The resolver rejects an empty label without asking a name server.
      await claimToLead(etcd, 'http://lost..invalid:7799');
      const { client } = await start(etcd, { internalLimits: { forwardTimeoutMs: 300 } });
      await expect(add(client, 1)).rejects.toMatchObject({ code: 'RETRY', status: 409 });
    });

    test('keep a change for the next leader if the last one was replaced while they connected', async () => {
      const etcd = await createEtcd();
      // It never answers the TLS handshake.
      const silent = createTcpServer((socket) => socket.on('error', () => undefined).resume());
      await once(silent.listen(0, '127.0.0.1'), 'listening');
      await claimToLead(etcd, `https://127.0.0.1:${(silent.address() as AddressInfo).port}`);
      const { client } = await start(etcd, { internalLimits: { forwardTimeoutMs: 1000 } });
      const isConnecting = once(silent, 'connection');
      const result = add(client, 1).catch((error: unknown) => error);
      await isConnecting;
      silent.close();
      await claimToLead(etcd, 'http://127.0.0.1:1');
      expect(await result).toMatchObject({ code: 'RETRY', status: 409 });
    });

    test('tolerate a slow etcd', async () => {
      const etcd = await createEtcd();
      const { client } = await start(etcd);
      await add(client, 1);
      etcd.members[0]!.relay.delay(100);
      await add(client, 2);
      expect(await client.proxyAddresses()).toHaveLength(2);
    });
  },
);

describe('etcd options', () => {
  const endpoints = ['http://127.0.0.1:2379'];
  test.each<{ options: BrokerOptions; names: string }>([
    { options: { storage: { kind: 'etcd', endpoints: [] } }, names: 'storage.endpoints' },
    {
      options: { storage: { kind: 'etcd', endpoints: ['http://a:1', 'b:2'] } },
      names: 'storage.endpoints[1]',
    },
    { options: { storage: { kind: 'etcd', endpoints, prefix: 'x' } }, names: 'storage.prefix' },
    {
      options: { storage: { kind: 'etcd', endpoints }, address: '0.0.0.0:7799', token: 'secret' },
      names: 'advertiseAddress',
    },
    {
      options: { storage: { kind: 'etcd', endpoints }, replicaAddresses: ['a:1'] },
      names: 'replicaAddresses',
    },
    { options: { readAgeMsMax: -1 }, names: 'readAgeMsMax' },
  ])('rejects $names by name', ({ options, names }) => {
    expect(() => createBroker(options)).toThrow(
      expect.objectContaining({
        code: 'INVALID_OPTION',
        message: expect.stringContaining(`${names}: `) as string,
      }) as Error,
    );
  });

  test('fails to start after the timeout if etcd is unreachable', async () => {
    const storage = { kind: 'etcd', endpoints: ['http://127.0.0.1:1'], timeoutMs: 50 } as const;
    const broker = createBroker({ address: '127.0.0.1:0', storage, storageStartTimeoutMs: 10 });
    await expect(broker.listen()).rejects.toMatchObject({
      code: 'STORE_UNREADABLE',
      message: expect.stringContaining(
        'no response from any etcd endpoint (http://127.0.0.1:1)',
      ) as string,
    });
  });
});

/** Writes a leader key that never expires, and registers a follower that never votes against it. */
async function claimToLead(etcd: EtcdCluster, url: string): Promise<void> {
  const client = new EtcdClient({ endpoints: etcd.endpoints });
  await client.put('/undermoon/brokers/http://follower:7799', '');
  await client.put('/undermoon/leader', JSON.stringify({ id: 'other-broker', url }));
  await client.close();
}

/** Builds a dump with `count` proxies in clusters of 200. */
function largeDump(count: number): unknown {
  const proxies: Record<string, unknown> = {};
  const clusters: Record<string, unknown> = {};
  for (let n = 0; n < count; n++) {
    const host = `10.${n >> 8}.${n & 255}.7`;
    const at = `${host}:6001`;
    const cluster = `cluster-${Math.floor(n / 200)}`;
    const nodes = [`${host}:7001`, `${host}:7002`];
    proxies[at] = { proxy_address: at, node_addresses: nodes, host, index: 0, cluster };
    if (n % 2 === 0) continue;
    const first = `10.${(n - 1) >> 8}.${(n - 1) & 255}.7`;
    const part = Math.floor((n % 200) / 2);
    const low = Math.floor((part * 16384) / 100);
    const high = Math.floor(((part + 1) * 16384) / 100);
    const middle = (low + high) >> 1;
    const slots = (from: number, to: number): unknown => ({
      range_list: [[from, to]],
      tag: 'None',
    });
    const known = (clusters[cluster] ??= {
      epoch: 5,
      name: cluster,
      chunks: [],
      config: (EXPANDING_DUMP['clusters'] as Record<string, { config: unknown }>)['demo']!.config,
    }) as { chunks: unknown[] };
    known.chunks.push({
      role_position: 'Normal',
      stable_slots: [slots(low, middle), slots(middle + 1, high - 1)],
      migrating_slots: [[], []],
      proxy_addresses: [`${first}:6001`, at],
      hosts: [first, host],
      node_addresses: [`${first}:7001`, `${first}:7002`, ...nodes],
    });
  }
  return {
    version: 'mem-broker-0.2',
    global_epoch: 5,
    clusters,
    all_proxies: proxies,
    failed_proxies: [],
    failures: {},
    enable_ordered_proxy: false,
  };
}

async function retried(call: () => Promise<void>): Promise<void> {
  for (;;) {
    try {
      await call();
      return;
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? error.code : '';
      // The first attempt was applied although its response was lost.
      if (code === 'ALREADY_EXISTED') return;
      if (code !== 'RETRY' && code !== 'EXTERNAL_TIMEOUT') throw error;
    }
  }
}
