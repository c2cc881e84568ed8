// How a proxy knows that a replica beside it has all that its master has: real servers and proxies, with relays between
// the two hosts.
import { parseInfoRepl, type BackendStatus } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';
import { type FaultRelay, freePort, RawClient, startFaultRelay } from '@undermoon/testkit';
import { afterEach, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { ask, useReplicated } from './use-replicated.ts';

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

/** A master and its proxy that all others reach by way of relays, and a replica beside another proxy. */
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
    await this.#tell(this.proxy, `master test ${this.toMaster.address} 1 ${replica}`);
  }

  async startReplicaProxy(): Promise<void> {
    this.replicaProxy = await startProxy({ address: `127.0.0.1:${this.#ports[1]}` });
    const master = `${this.toMaster.address} ${this.toProxy.address}`;
    await this.#tell(this.replicaProxy, `replica test ${servers[1]!.address} 1 ${master}`);
  }

  async #tell({ address }: ProxyServer, roles: string): Promise<void> {
    await using client = await RawClient.connect(address);
    const reply = await ask(client, `UMCTL SETREPL 1 NOFLAG ${roles}`);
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

const copiedMs = async (hosts: TwoHosts): Promise<number> =>
  (await fetchStatus(hosts)).lastInSyncAgoMs ?? -1;

async function untilSure(hosts: TwoHosts): Promise<void> {
  const isSure = async (): Promise<boolean> => {
    const ms = await copiedMs(hosts);
    return ms >= 0 && ms < 500;
  };
  await expect.poll(isSure, POLL).toBe(true);
}

test('a copy ages from the moment on in which the other host is cut off, though its link is up', async () => {
  const hosts = await TwoHosts.start();
  await untilSure(hosts);
  for (const way of [hosts.toMaster, hosts.toProxy]) way.freeze();
  const frozenAt = performance.now();
  for (let elapsedMs = 0; elapsedMs < 1500;) {
    elapsedMs = performance.now() - frozenAt;
    expect(await copiedMs(hosts)).toBeGreaterThanOrEqual(Math.floor(elapsedMs) - 10);
  }
  expect(await fetchStatus(hosts)).toMatchObject({ link: 'connected' });
  for (const way of [hosts.toMaster, hosts.toProxy]) way.thaw();
  await untilSure(hosts);
});

test('a replica that is far behind is as old as what it has', async () => {
  const hosts = await TwoHosts.start();
  await untilSure(hosts);
  hosts.toMaster.delay(600, ['down']);
  await using master = await RawClient.connect(servers[0]!.address);
  await using replica = await RawClient.connect(servers[1]!.address);
  const ages: number[] = [];
  const writtenAt: number[] = [];
  const endsAt = performance.now() + 2000;
  for (let n = 0; performance.now() < endsAt; n++) {
    expect(await ask(master, `SET key ${n}`)).toBe('OK');
    writtenAt.push(performance.now());
    const askedAt = performance.now();
    const age = await copiedMs(hosts);
    ages.push(age);
    const newest = await replica.command('GET', 'key');
    // What the master had that long before the question, the replica has by now.
    const promised = writtenAt.filter((at) => at < askedAt - age).length - 1;
    expect(Number(textOf(newest) ?? -1)).toBeGreaterThanOrEqual(promised);
  }
  expect(Math.max(...ages)).toBeGreaterThanOrEqual(600);
  expect(await fetchStatus(hosts)).toMatchObject({ link: 'connected' });
  hosts.toMaster.delay(0, ['down']);
  await untilSure(hosts);
});

test('a copy stays what it was when the other proxy starts again, and is sure again when its own does', async () => {
  const hosts = await TwoHosts.start();
  await untilSure(hosts);
  hosts.proxy.destroy();
  await expect.poll(() => copiedMs(hosts), POLL).toBeGreaterThan(500);
  await hosts.startMasterProxy();
  await untilSure(hosts);
  hosts.replicaProxy.destroy();
  hosts.toProxy.freeze();
  await hosts.startReplicaProxy();
  await expect.poll(() => fetchStatus(hosts), POLL).toMatchObject({ link: 'connected' });
  expect(await copiedMs(hosts)).toBe(-1);
  hosts.toProxy.thaw();
  await untilSure(hosts);
});

test('a replica that starts again is no copy until it was copied', async () => {
  const hosts = await TwoHosts.start();
  await untilSure(hosts);
  hosts.toMaster.refuse(true);
  await servers[1]!.kill('SIGKILL');
  await servers[1]!.restart();
  await expect.poll(() => fetchStatus(hosts), POLL).toMatchObject({ observedRole: 'replica' });
  expect(await copiedMs(hosts)).toBe(-1);
  hosts.toMaster.refuse(false);
  await untilSure(hosts);
});
