// Counts round trips between hosts without timing them. All traffic between hosts passes relays, which hold it until
// every host has done all that it can. They then release it together, which is half a round trip.
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import {
  DEFAULT_CLUSTER_CONFIG,
  type NodeAddress,
  parseNodeAddress,
} from '@undermoon/cluster-meta';
import {
  type FaultRelay,
  freePort,
  RawClient,
  readTlsFiles,
  startFaultRelay,
  type TestTls,
} from '@undermoon/testkit';
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, onTestFinished } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { findInfoField } from '../src/protocol/info-field.ts';
import { LEASE, overridePermits } from './permits.ts';
import { connectTo, startServerFor } from './program-proxy.ts';
import { buildMetadata, type Pair } from './replicated.ts';
import { keysIn } from './shards.ts';
import { startProxy } from './tls/tls-fixture.ts';
import { query } from './use-replicated.ts';

/** The slots of each host's master. Its replica is on the next host. */
export const SLOTS = [
  [0, 5460],
  [5461, 10_922],
  [10_923, 16_383],
] as const;

/** Enough turns of the event loop for a hop between a client and its proxy, which no relay or server counts. */
const LOCAL_TURNS = 8;

/** A key of each host's master. */
export const KEYS: readonly string[] = SLOTS.flatMap((range) => keysIn(range.join('-'), 1));

/** Three hosts with the default durability, each with a proxy, a master and a replica. */
export interface DistantHosts {
  readonly proxies: readonly ProxyServer[];
  /** Connects to a port of any proxy, from its own host. */
  connect(address: string | null | undefined): Promise<RawClient>;
  /** Runs an operation. A slow machine can make the result too high, but never too low. */
  countRoundTrips(operation: () => Promise<unknown>): Promise<number>;
}

export async function startDistantHosts(tls: TestTls | null): Promise<DistantHosts> {
  const clock = new SteppedClock();
  const options: ProxyServerOptions = { clock, ...(tls && { tls: tls.options, backendTls: true }) };
  const setPermit = overridePermits();
  const hosts = await Promise.all(SLOTS.map((_, i) => startHost(options, i === 0)));
  const relays = hosts.flatMap(({ toProxy, toMaster }) => [toProxy, toMaster]);
  const servers = await Promise.all(
    hosts
      .flatMap(({ master, replica }) => [master, replica])
      .map(({ address }) =>
        tls === null
          ? RawClient.connect(address)
          : RawClient.connectTls(address, readTlsFiles(tls.options)),
      ),
  );
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.close()))));
  const clusterConfig = { ...DEFAULT_CLUSTER_CONFIG, durability: 'replicated' } as const;
  for (const viewer of hosts) {
    // `buildMetadata` reads only addresses, and a host knows the others by those of their relays.
    const pairs = hosts.map((host, i): Pair => {
      const next = hosts[(i + 1) % hosts.length]!;
      return {
        master: host === viewer ? host.master : (host.toMaster as never),
        replica: next.replica,
        proxy: host.announced,
        replicaProxy: next.announced,
        slots: [SLOTS[i]!],
      };
    });
    const replicas = pairs.map(({ proxy, replicaProxy, replica, slots }) => ({
      master: toAddress(proxy),
      address: toAddress(replicaProxy),
      shard: { server: toAddress(replica), slots },
    }));
    const metadata = buildMetadata(viewer.announced, pairs, 1);
    viewer.proxy.setMetadata({ ...metadata, replicas, clusterConfig });
  }
  for (const [i, { master }] of hosts.entries()) {
    const polling = { timeout: 30_000 };
    await expect.poll(() => query(servers[2 * i]!, 'INFO replication'), polling).toMatch(/=online/);
    const { proxy, replica } = hosts[(i + 1) % hosts.length]!;
    // The hosts know a master by different addresses, so no lease names the replica's process.
    const info = await query(servers[2 * ((i + 1) % hosts.length) + 1]!, 'INFO server');
    const leased = { runId: findInfoField(info, 'run_id')!, reachedAtMs: -Infinity };
    const progress = new Map([[toAddress(replica), leased]]);
    setPermit(master, { until: LEASE.until, neededReplicas: [toAddress(replica)], progress });
    await using reader = await connectTo(proxy);
    await query(reader, 'READONLY');
    await expect.poll(() => query(reader, `EXISTS ${KEYS[i]}`), polling).toBe('0');
  }
  return {
    proxies: hosts.map(({ proxy }) => proxy),
    async connect(address) {
      const client = await connectTo(hosts[0]!.proxy, address ?? '');
      onTestFinished(() => client.close());
      return client;
    },
    countRoundTrips: (operation) => countRoundTrips(relays, servers, clock, operation),
  };
}

/**
 * While it is stopped, each step is the only time that passes. The proxies size their pipeline windows by the time that
 * replies take, which then is that of a 2 ms round trip on any machine.
 */
class SteppedClock implements Clock {
  readonly now = systemClock.now.bind(systemClock);
  readonly after = systemClock.after.bind(systemClock);
  #offsetMs = 0;
  #stoppedAtMs: number | null = null;
  readonly monotonicMs = (): number => this.#stoppedAtMs ?? performance.now() - this.#offsetMs;

  stop(): void {
    this.#stoppedAtMs = this.monotonicMs();
  }

  step(): void {
    this.#stoppedAtMs = this.monotonicMs() + 1;
  }

  start(): void {
    this.#offsetMs = performance.now() - this.monotonicMs();
    this.#stoppedAtMs = null;
  }
}

function toAddress({ address }: { readonly address: string }): NodeAddress {
  return parseNodeAddress(address)!;
}

/** The clients' proxy announces its own address, because its reader port connects to that. No client waits for calls to it. */
async function startHost(options: ProxyServerOptions, hasClients: boolean) {
  const port = await freePort();
  const [master, replica] = await Promise.all([startServerFor(options), startServerFor(options)]);
  const toProxy = await startFaultRelay({ target: { port }, isProxy: true });
  const toMaster = await startFaultRelay({ target: master });
  onTestFinished(async () => {
    await Promise.all([toProxy.close(), toMaster.close(), master.stop(), replica.stop()]);
  });
  const address = hasClients ? `127.0.0.1:${port}` : toProxy.address;
  const proxy = await startProxy({
    ...options,
    address: `127.0.0.1:${port}`,
    announceAddress: address,
    standaloneAddress: '127.0.0.1:0',
    readerAddress: '127.0.0.1:0',
    replicationCheckIntervalMs: 250,
  });
  const announced = { address, replicaAddress: null } as ProxyServer;
  return { proxy, announced, master, replica, toProxy, toMaster };
}

async function countRoundTrips(
  relays: readonly FaultRelay[],
  servers: readonly RawClient[],
  clock: SteppedClock,
  operation: () => Promise<unknown>,
): Promise<number> {
  const sumBytes = (kind: 'receivedBytes' | 'passedBytes'): number =>
    relays.reduce((sum, relay) => sum + relay[kind].up + relay[kind].down, 0);
  let polls = 0;
  /** Returns a number that changes whenever a relay or a server gets something other than this question. */
  const readActivity = async (): Promise<number> => {
    await delay(1);
    for (let i = 0; i < LOCAL_TURNS; i++) await nextTurn();
    const stats = await Promise.all(servers.map((server) => query(server, 'INFO stats')));
    const commands = stats.map(
      (text) => Number(/commands_processed:(\d+)/.exec(text)?.[1]) - polls,
    );
    polls++;
    return commands.reduce((sum, count) => sum + count, sumBytes('receivedBytes'));
  };
  const untilIdle = async (): Promise<void> => {
    for (let last = -1, now = await readActivity(); now !== last; now = await readActivity())
      last = now;
  };
  await untilIdle();
  for (const relay of relays) relay.freeze();
  clock.stop();
  const state = { isDone: false };
  const done = Promise.allSettled([operation()]).finally(() => (state.isDone = true));
  let releases = 0;
  for (await untilIdle(); !state.isDone; await untilIdle()) {
    if (sumBytes('receivedBytes') === sumBytes('passedBytes')) continue;
    releases++;
    clock.step();
    for (const relay of relays) relay.thaw();
    for (const relay of relays) relay.freeze();
  }
  for (const relay of relays) relay.thaw();
  clock.start();
  const [result] = await done;
  if (result.status === 'rejected') throw result.reason;
  return releases / 2;
}
