// Tests how a proxy determines that its local replica is in sync with the master. Uses real servers and proxies,
// with fault relays between the two hosts.
import { parseInfoRepl, type BackendStatus } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { type FaultRelay, freePort, RawClient, startFaultRelay } from '@undermoon/testkit';
import { afterEach, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { query, useReplicated } from './use-replicated.ts';

const POLL = { timeout: 10_000, interval: 10 };
const { servers, startProxy } = useReplicated({ replicationCheckIntervalMs: 50 });
const relays: FaultRelay[] = [];

afterEach(async () => {
  for (const relay of relays.splice(0)) await relay.close();
});

async function relayTo(port: number): Promise<FaultRelay> {
  const relay = await startFaultRelay({ target: { port } });
  relays.push(relay);
  return relay;
}

/** A master and its proxy, reachable only through relays, and a replica with its own proxy. */
class TwoHosts {
  readonly toMaster: FaultRelay;
  readonly toProxy: FaultRelay;
  proxy!: ProxyServer;
  replicaProxy!: ProxyServer;
  readonly #ports: readonly [number, number];

  static async start(): Promise<TwoHosts> {
    const proxyPort = await freePort();
    const ways = [await relayTo(servers[0]!.port), await relayTo(proxyPort)] as const;
    const hosts = new TwoHosts(ways, [proxyPort, await freePort()]);
    await hosts.startMasterProxy();
    await hosts.startReplicaProxy();
    return hosts;
  }

  constructor(ways: readonly [FaultRelay, FaultRelay], ports: readonly [number, number]) {
    [this.toMaster, this.toProxy] = ways;
    this.#ports = ports;
  }

  async startMasterProxy(): Promise<void> {
    const address = `127.0.0.1:${this.#ports[0]}`;
    this.proxy = await startProxy({ address, announceAddress: this.toProxy.address });
    const replica = `${servers[1]!.address} 127.0.0.1:${this.#ports[1]}`;
    await this.#sendMetadata(this.proxy, `master test ${this.toMaster.address} 1 ${replica}`);
  }

  async startReplicaProxy(): Promise<void> {
    this.replicaProxy = await startProxy({ address: `127.0.0.1:${this.#ports[1]}` });
    const master = `${this.toMaster.address} ${this.toProxy.address}`;
    await this.#sendMetadata(this.replicaProxy, `replica test ${servers[1]!.address} 1 ${master}`);
  }

  async #sendMetadata({ address }: ProxyServer, roles: string): Promise<void> {
    await using client = await RawClient.connect(address);
    const reply = await query(client, `UMCTL SETREPL 1 NOFLAG ${roles}`);
    if (reply !== 'OK') throw new Error(reply);
  }
}

/** The replica's status, as its proxy reports it. */
async function fetchStatus({ replicaProxy }: TwoHosts): Promise<BackendStatus> {
  await using client = await RawClient.connect(replicaProxy.address);
  const backends = parseInfoRepl(await client.command('UMCTL', 'INFOREPL'));
  if (!backends.ok) throw new Error(backends.message);
  return backends.value[0]!.status!;
}

const fetchInSyncAgeMs = async (hosts: TwoHosts): Promise<number> =>
  (await fetchStatus(hosts)).lastInSyncAgoMs ?? -1;

async function waitUntilInSync(hosts: TwoHosts): Promise<void> {
  const isInSync = async (): Promise<boolean> => {
    const ms = await fetchInSyncAgeMs(hosts);
    return ms >= 0 && ms < 500;
  };
  await expect.poll(isInSync, POLL).toBe(true);
}

test('ages the last in-sync time from the start of a partition, although the link is up', async () => {
  const hosts = await TwoHosts.start();
  await waitUntilInSync(hosts);
  for (const relay of [hosts.toMaster, hosts.toProxy]) relay.freeze();
  const frozenAt = performance.now();
  for (let elapsedMs = 0; elapsedMs < 1500;) {
    elapsedMs = performance.now() - frozenAt;
    expect(await fetchInSyncAgeMs(hosts)).toBeGreaterThanOrEqual(Math.floor(elapsedMs) - 10);
  }
  expect(await fetchStatus(hosts)).toMatchObject({ link: 'connected' });
  for (const relay of [hosts.toMaster, hosts.toProxy]) relay.thaw();
  await waitUntilInSync(hosts);
});

test('reports a lagging replica as no fresher than its data', async () => {
  const hosts = await TwoHosts.start();
  await waitUntilInSync(hosts);
  hosts.toMaster.delay(600, ['down']);
  await using master = await RawClient.connect(servers[0]!.address);
  await using replica = await RawClient.connect(servers[1]!.address);
  const ages: number[] = [];
  const writtenAt: number[] = [];
  const endsAt = performance.now() + 2000;
  for (let n = 0; performance.now() < endsAt; n++) {
    expect(await query(master, `SET key ${n}`)).toBe('OK');
    writtenAt.push(performance.now());
    const queriedAt = performance.now();
    const age = await fetchInSyncAgeMs(hosts);
    ages.push(age);
    const newest = await replica.command('GET', 'key');
    // The replica must have every write that is older than the reported age.
    const promised = writtenAt.filter((at) => at < queriedAt - age).length - 1;
    expect(Number(getReplyText(newest) ?? -1)).toBeGreaterThanOrEqual(promised);
  }
  expect(Math.max(...ages)).toBeGreaterThanOrEqual(600);
  expect(await fetchStatus(hosts)).toMatchObject({ link: 'connected' });
  hosts.toMaster.delay(0, ['down']);
  await waitUntilInSync(hosts);
});

test('confirms that the replica is in sync again after either proxy restarts', async () => {
  const hosts = await TwoHosts.start();
  await waitUntilInSync(hosts);
  hosts.proxy.destroy();
  await expect.poll(() => fetchInSyncAgeMs(hosts), POLL).toBeGreaterThan(500);
  await hosts.startMasterProxy();
  await waitUntilInSync(hosts);
  hosts.replicaProxy.destroy();
  hosts.toProxy.freeze();
  await hosts.startReplicaProxy();
  await expect.poll(() => fetchStatus(hosts), POLL).toMatchObject({ link: 'connected' });
  expect(await fetchInSyncAgeMs(hosts)).toBe(-1);
  hosts.toProxy.thaw();
  await waitUntilInSync(hosts);
});

test('does not report a restarted replica as in sync until it has resynchronized', async () => {
  const hosts = await TwoHosts.start();
  await waitUntilInSync(hosts);
  hosts.toMaster.refuse(true);
  await servers[1]!.kill('SIGKILL');
  await servers[1]!.restart();
  await expect.poll(() => fetchStatus(hosts), POLL).toMatchObject({ observedRole: 'replica' });
  expect(await fetchInSyncAgeMs(hosts)).toBe(-1);
  hosts.toMaster.refuse(false);
  await waitUntilInSync(hosts);
});
