// Lets a test play the control plane's part: it sets the permits, and the proxy's own updates are ignored.
import { DEFAULT_CLUSTER_CONFIG, type Durability, parseNodeAddress } from '@undermoon/cluster-meta';
import { RawClient, type RedisServer } from '@undermoon/testkit';
import { expect, onTestFinished, vi } from 'vitest';
import { type ServerPermit, ServerPermits } from '../src/event-loop/server-permits.ts';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { buildMetadata, type Pair } from './replicated.ts';
import { put, query, type Replicated } from './use-replicated.ts';

/** A permit that needs either the shard's replica or none. */
type Permit = Pick<ServerPermit, 'until' | 'isReplica'> & { readonly isSolo: boolean };

export const LEASE: Permit = { until: Date.now() + 3_600_000, isSolo: false };
export const SOLO: Permit = { until: Infinity, isSolo: true };
export const LAPSED: Permit = { until: 0, isSolo: false };
export const DEMOTED: Permit = { ...LAPSED, isReplica: true };

export interface Shard extends Pair {
  /** A client of the master's proxy, and one of the master itself. */
  readonly client: RawClient;
  readonly direct: RawClient;
  readonly connect: (address?: string) => Promise<RawClient>;
  /** Overrides the permit of a server, by default the master, for the rest of the test. */
  readonly setPermit: (permit: Permit, server?: RedisServer) => void;
  readonly setDurability: (durability: Durability) => void;
  /** Tells these proxies that the replica has been promoted. */
  readonly swapRoles: (...proxies: readonly ProxyServer[]) => void;
}

/** Starts a master with a synchronized replica and their proxies. The master holds a lease. */
export async function startShard(
  { servers: [master, replica], startProxy, keep }: Replicated,
  durability: Durability,
  options: ProxyServerOptions = {},
): Promise<Shard> {
  if (master === undefined || replica === undefined) throw new TypeError('there are four servers');
  const overrides = overridePermits();
  // The replica's proxy asks the master's for credentials. Those that an earlier test has left may be invalid.
  const { controlPassword } = options;
  const [proxy, replicaProxy] = [await startProxy(options), await startProxy({ controlPassword })];
  const pair: Pair = { master, replica, proxy, replicaProxy, slots: [[0, 16_383]] };
  let epoch = 0;
  let clusterConfig = DEFAULT_CLUSTER_CONFIG;
  const setDurability = (mode: Durability): void => {
    epoch++;
    clusterConfig = { ...DEFAULT_CLUSTER_CONFIG, durability: mode };
    for (const each of [proxy, replicaProxy])
      each.setMetadata({ ...buildMetadata(each, [pair], epoch), clusterConfig });
  };
  const swapRoles = (...proxies: readonly ProxyServer[]): void => {
    const swapped = {
      ...pair,
      master: replica,
      replica: master,
      proxy: replicaProxy,
      replicaProxy: proxy,
    };
    epoch++;
    for (const each of proxies)
      each.setMetadata({ ...buildMetadata(each, [swapped], epoch), clusterConfig });
  };
  const setPermit = ({ isSolo, ...permit }: Permit, server = master): void => {
    const peer = parseNodeAddress((server === master ? replica : master).address)!;
    overrides(server, { ...permit, neededReplicas: isSolo ? [] : [peer] });
  };
  const connect = async (address = proxy.address) => keep(await RawClient.connect(address));
  setDurability(durability);
  await put(pair, 'first', '1');
  setPermit(LEASE);
  const [client, direct] = [await connect(), await connect(master.address)];
  // A new master serves reads once its replica has responded, which can take longer than a short hold time.
  await expect.poll(() => query(client, 'GET first')).toBe('1');
  return { ...pair, client, direct, connect, setPermit, setDurability, swapRoles };
}

/** Returns a function that replaces the permit of a server for the rest of the test. */
export function overridePermits(): (server: RedisServer, permit: ServerPermit) => void {
  // oxlint-disable-next-line typescript/unbound-method
  const { set } = ServerPermits.prototype;
  const latest = new Map<string, { permits: ServerPermits; permit: ServerPermit }>();
  const overrides = new Map<string, ServerPermit>();
  const spy = vi.spyOn(ServerPermits.prototype, 'set');
  spy.mockImplementation(function record(this: ServerPermits, node, permit) {
    latest.set(node, { permits: this, permit });
    set.call(this, node, { ...permit, ...overrides.get(node) });
  });
  onTestFinished(() => spy.mockRestore());
  return ({ address }, permit) => {
    const { permits, permit: own } = latest.get(address)!;
    overrides.set(address, { isReplica: false, ...permit });
    set.call(permits, parseNodeAddress(address)!, { ...own, ...overrides.get(address) });
  };
}

/** Sends commands in one pipeline. `replies` fills as they arrive, and `done` resolves to the last one. */
export function begin(
  client: RawClient,
  ...lines: readonly string[]
): { readonly replies: readonly string[]; readonly done: Promise<string | undefined> } {
  const replies: string[] = [];
  const pending = lines.map(async (line) => {
    const reply = await query(client, line);
    replies.push(reply);
    return reply;
  });
  return { replies, done: Promise.all(pending).then((all) => all.at(-1)) };
}
