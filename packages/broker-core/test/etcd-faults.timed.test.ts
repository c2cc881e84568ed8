// etcd failures other than the loss of a member. Requires a real etcd, and openssl for TLS.
import assert from 'node:assert/strict';
import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';
import {
  createAuthority,
  findEtcd,
  findOpenssl,
  freePort,
  startEtcd,
  startFaultRelay,
  type EtcdCluster,
  type TestAuthority,
} from '@undermoon/testkit';
import { afterEach, describe, expect, test } from 'vitest';
import { EtcdClient } from '../src/etcd.ts';
import { createBroker, type Broker, type BrokerOptions } from '../src/index.ts';
import { TestClock } from './http-fixture.ts';
import { address } from './store-fixture.ts';

const open: AsyncDisposable[] = [];

afterEach(async () => {
  for (const one of open.splice(0).toReversed()) await one[Symbol.asyncDispose]();
});

interface Started {
  readonly broker: Broker;
  readonly client: BrokerClient;
}

async function start(options: BrokerOptions): Promise<Started> {
  const broker = createBroker({ address: '127.0.0.1:0', ...options });
  await broker.listen();
  open.push({ [Symbol.asyncDispose]: () => broker.close({ drainTimeoutMs: 0 }) });
  const client = createBrokerClient({ brokers: [broker.address], timeoutMs: 20_000 });
  open.push({ [Symbol.asyncDispose]: () => client.close() });
  return { broker, client };
}

async function createEtcd(...args: Parameters<typeof startEtcd>): Promise<EtcdCluster> {
  const etcd = await startEtcd(...args);
  open.push(etcd);
  return etcd;
}

async function add(client: BrokerClient, n: number): Promise<void> {
  await client.addProxy({
    proxyAddress: `10.0.0.${n}:6001`,
    nodes: [address(`10.0.0.${n}:7001`), address(`10.0.0.${n}:7002`)],
    host: `host-${n}`,
  });
}

const LIMITS = { timeout: 60_000 };
const HAS_ETCD = findEtcd() !== null;

describe.skipIf(!HAS_ETCD)('etcd failures (skipped without etcd)', LIMITS, () => {
  test('brokers keep working while a member that lost its disk is replaced', async () => {
    const etcd = await createEtcd(3);
    const storage = { kind: 'etcd', endpoints: etcd.endpoints } as const;
    const [first, second] = [await start({ storage }), await start({ storage })];
    await add(first.client, 1);
    const [kept, , lost] = etcd.members;
    assert(kept !== undefined && lost !== undefined);
    await lost.kill();
    await lost.wipe();
    // If that member was etcd's leader, requests time out until the others have elected a new one.
    await expect
      .poll(() => add(second.client, 2).then(() => 'made', errorCode))
      .toMatch(/made|ALREADY_EXISTED/);
    const { members } = (await callMemberApi(kept.endpoint, 'list', {})) as {
      members: { ID: string; peerURLs: string[] }[];
    };
    const old = members.find(({ peerURLs }) => peerURLs.includes(lost.peerUrl));
    // etcd rejects membership changes until all members have been healthy for a while.
    await expect
      .poll(() =>
        callMemberApi(kept.endpoint, 'remove', { ID: old?.ID }).then(() => 'done', errorCode),
      )
      .toBe('done');
    await add(first.client, 3);
    await expect
      .poll(
        () =>
          callMemberApi(kept.endpoint, 'add', { peerURLs: [lost.peerUrl] }).then(
            () => 'done',
            errorCode,
          ),
        { timeout: 20_000 },
      )
      .toBe('done');
    await add(second.client, 4);
    await lost.start({ added: true });
    await add(first.client, 5);
    // The new member has all data, so the brokers can continue with it and one other member.
    await kept.kill();
    await expect
      .poll(() => add(second.client, 6).then(() => 'made', errorCode))
      .toMatch(/made|ALREADY_EXISTED/);
    expect(await first.client.proxyAddresses()).toHaveLength(6);
    expect(await second.client.epoch()).toBe(6);
  });

  test('a wall clock jump affects neither the leader nor the stored state', async () => {
    const etcd = await createEtcd();
    const storage = { kind: 'etcd', endpoints: etcd.endpoints } as const;
    const clock = new TestClock();
    const first = await start({ storage, clock });
    const second = await start({ storage });
    await add(first.client, 1);
    const leader = await findLeader(etcd);
    let n = 1;
    for (const jump of [3600, -7200, 3600, -86_400]) {
      clock.pass(jump);
      await first.client.reportFailure(address('10.0.0.1:6001'), 'c1');
      expect(await second.client.failures()).toEqual(['10.0.0.1:6001']);
      await add(first.client, ++n);
      await add(second.client, ++n);
      expect(await second.client.proxyAddresses()).toHaveLength(n);
      expect(await findLeader(etcd)).toBe(leader);
    }
  });
});

/** Starts a broker behind a relay, which reaches etcd through another. */
async function startBehindRelays(etcd: EtcdCluster, failureTimeoutMs: number) {
  const port = await freePort();
  const inbound = await startFaultRelay({ target: { port } });
  const outbound = await startFaultRelay({ target: { port: etcd.members[0]!.relay.port } });
  open.push(inbound, outbound);
  const started = await start({
    address: `127.0.0.1:${port}`,
    advertiseAddress: inbound.address,
    storage: { kind: 'etcd', endpoints: [`http://${outbound.address}`] },
    failureTimeoutMs,
  });
  await expect.poll(() => findLeader(etcd)).not.toBe('');
  return { ...started, inbound, outbound };
}

async function startPair(failureTimeoutMs: number) {
  const etcd = await createEtcd();
  const leader = await startBehindRelays(etcd, failureTimeoutMs);
  return { etcd, leader, follower: await startBehindRelays(etcd, failureTimeoutMs) };
}

describe.skipIf(!HAS_ETCD)('the leading broker (skipped without etcd)', LIMITS, () => {
  test('stays during a stall, and is replaced once it has lost etcd for its lease', async () => {
    const { etcd, leader, follower } = await startPair(2500);
    const relays = [leader.inbound, leader.outbound];
    for (const relay of relays) relay.freeze();
    // Each unanswered probe has its own connection, and ten of them make a failure.
    await expect
      .poll(() => leader.inbound.connectionCount, { interval: 20 })
      .toBeGreaterThanOrEqual(6);
    for (const relay of relays) relay.thaw();
    await add(follower.client, 1);
    expect(await findLeader(etcd)).toContain(leader.inbound.address);
    expect(await leader.client.call('clock')).toMatchObject({ isLeader: true });
    leader.outbound.refuse(true);
    leader.outbound.cut();
    await expect.poll(() => findLeader(etcd)).toContain(follower.inbound.address);
    await expect.poll(() => leader.client.call('clock')).toMatchObject({ isLeader: false });
  });

  test('is replaced without a timeout if it refuses connections', async () => {
    const { etcd, leader, follower } = await startPair(120_000);
    await leader.inbound.close();
    await expect
      .poll(() => findLeader(etcd), { timeout: 3000 })
      .toContain(follower.inbound.address);
    await add(follower.client, 1);
  });

  test('is replaced only once if the brokers reach etcd but not each other', async () => {
    const { etcd, leader, follower } = await startPair(1000);
    leader.inbound.freeze();
    await follower.inbound.close();
    await expect.poll(() => findLeader(etcd)).toContain(follower.inbound.address);
    await expect.poll(() => follower.client.runningBrokers()).toHaveLength(2);
    // Let the former leader's election loop run several times.
    const { up } = leader.outbound.receivedBytes;
    await expect.poll(() => leader.outbound.receivedBytes.up).toBeGreaterThan(up + 5000);
    expect(await findLeader(etcd)).toContain(follower.inbound.address);
  });

  test('takes over from its own earlier process after a restart', async () => {
    const etcd = await createEtcd();
    const listenAddress = `127.0.0.1:${await freePort()}`;
    const raw = new EtcdClient({ endpoints: etcd.endpoints });
    await raw.put(
      '/undermoon/leader',
      JSON.stringify({ id: 'earlier', url: `http://${listenAddress}` }),
    );
    await raw.close();
    const { client } = await start({
      address: listenAddress,
      storage: { kind: 'etcd', endpoints: etcd.endpoints },
    });
    await add(client, 1);
    expect(await findLeader(etcd)).not.toContain('earlier');
  });
});

describe.skipIf(!HAS_ETCD || findOpenssl() === null)(
  'an etcd with TLS (skipped without etcd or openssl)',
  LIMITS,
  () => {
    test('uses the configured certificates and explains failures without them', async () => {
      const authority = await createTestAuthority();
      const own = await authority.issue('etcd');
      const ours = await authority.issue('broker');
      const { caFile } = authority;
      const etcd = await createEtcd(1, { caFile, ...own, asksClients: true });
      const of = (tls: object | undefined): BrokerOptions => ({
        storage: {
          kind: 'etcd',
          endpoints: etcd.endpoints,
          ...(tls === undefined ? {} : { tls }),
        },
        storageStartTimeoutMs: 1,
      });
      const { certFile, keyFile } = ours;
      const [first, second] = [
        await start(of({ caFile, certFile, keyFile })),
        await start(of({ caFile, certFile, keyFile })),
      ];
      await add(first.client, 1);
      await add(second.client, 2);
      expect(await first.client.proxyAddresses()).toHaveLength(2);
      const stranger = await createTestAuthority();
      const foreign = await stranger.issue('broker');
      for (const [tls, reason] of [
        [undefined, /certificate/],
        [{ caFile: stranger.caFile, certFile, keyFile }, /certificate/],
        [{ caFile }, /client certificate/],
        [{ caFile, certFile: foreign.certFile, keyFile: foreign.keyFile }, /client certificate/],
      ] as const) {
        await expect(start(of(tls))).rejects.toMatchObject({
          code: 'STORE_UNREADABLE',
          message: expect.stringMatching(reason) as string,
        });
      }
    });

    test('rejects conflicting options by name', async () => {
      const { certFile, keyFile } = await (await createTestAuthority()).issue('x');
      const endpoints = ['https://127.0.0.1:1'];
      for (const [tls, at, reason] of [
        [{ certFile }, endpoints, 'etcd_key_file must be set together'],
        [{ certFile, keyFile: certFile }, endpoints, 'etcd_key_file contains no PEM key'],
        [{ certFile, keyFile }, ['http://127.0.0.1:1'], 'does not use TLS'],
      ] as const) {
        expect(() => createBroker({ storage: { kind: 'etcd', endpoints: at, tls } })).toThrow(
          expect.objectContaining({
            code: 'INVALID_OPTION',
            message: expect.stringMatching(new RegExp(`^storage\\.tls: .*${reason}`)) as string,
          }) as Error,
        );
      }
    });
  },
);

async function createTestAuthority(): Promise<TestAuthority> {
  const authority = await createAuthority();
  open.push(authority);
  return authority;
}

async function callMemberApi(endpoint: string, what: string, body: unknown): Promise<unknown> {
  const response = await fetch(`${endpoint}/v3/cluster/member/${what}`, {
    method: 'POST',
    body: JSON.stringify(body),
  });
  assert.equal(response.status, 200);
  return response.json();
}

async function findLeader(etcd: EtcdCluster): Promise<string> {
  const key = Buffer.from('/undermoon/leader').toString('base64');
  const response = await fetch(`${etcd.endpoints[0]}/v3/kv/range`, {
    method: 'POST',
    body: JSON.stringify({ key }),
  });
  const { kvs = [] } = (await response.json()) as { kvs?: { value: string }[] };
  return Buffer.from(kvs[0]?.value ?? '', 'base64').toString();
}

function errorCode(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : String(error);
}
