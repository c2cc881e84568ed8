import { setTimeout as wait } from 'node:timers/promises';
import { balanceMasters, drainProxy, scaleCluster, undrainProxy } from '@undermoon/admin';
import { ChaosCluster, type Placement } from '@undermoon/e2e/chaos/chaos-cluster';
import { freezeAll, type LabRedis } from '@undermoon/e2e/chaos/data-host';
import type { HostProcess } from '@undermoon/e2e/chaos/host-process';
import type { Heal, Network } from '@undermoon/e2e/chaos/network';
import { requireDefined } from '@undermoon/runtime';
import { RawClient, SLOT_COUNT, slotTags, until } from '@undermoon/testkit';
import { startRedisSubject } from '../failover/redis-cluster.ts';
import { SLOTS, type Stall, type StallKind } from './plan.ts';

const WAIT = { timeoutMs: 90_000, intervalMs: 500 };
const SHARDS = SLOTS.length;
export const FULL_SYNC: RegExp = /Full resync from (master|primary)/g;

/** The stalls that have a counterpart in a Valkey Cluster. */
export const VALKEY_KINDS: readonly StallKind[] = [
  'master',
  'replica',
  'host',
  'link',
  'network',
  'command',
  'long',
];

export type Reactions = Readonly<
  Record<'failovers' | 'fullSyncs' | 'replacements' | 'elections', number>
>;

/** A running cluster with three shards. */
export interface StallSubject {
  readonly name: string;
  readonly nodes: readonly string[];
  readonly standaloneNodes: readonly string[];
  /** Valkey Cluster ignores it. */
  setDurability(durability: string): Promise<void>;
  /** Resolves when the stall and its operation have ended. */
  stall(stall: Stall): Promise<void>;
  untilHealthy(): Promise<void>;
  /** Returns a function that counts how the cluster has reacted since this call. */
  watch(): Promise<() => Promise<Reactions>>;
  stop(): Promise<void>;
}

/** The clusters by name. With etcd, the data hosts also run the control plane. Two cores cannot run many more. */
export const CLUSTERS = {
  'three-brokers': { replicas: 1, hasEtcd: true },
  'one-replica': { replicas: 1, hasEtcd: false },
  'two-replicas': { replicas: 2, hasEtcd: false },
} as const;

/** Starts three hosts with default settings, and with free servers for a fourth shard. */
export async function startUndermoon(
  network: Network,
  name: keyof typeof CLUSTERS,
): Promise<StallSubject> {
  const { replicas, hasEtcd } = CLUSTERS[name];
  let durability = 'async';
  const cluster = new ChaosCluster(network, {
    layout: 'shards',
    shards: SHARDS,
    replicas,
    hosts: Array.from({ length: SHARDS }, () => replicas + 2),
    durability,
    hasEtcd,
    prefix: `${name}-`,
  });
  await cluster.start();
  return {
    name,
    nodes: cluster.proxyAddresses,
    standaloneNodes: cluster.dataHosts.map(({ standaloneAddress }) => standaloneAddress),
    async setDurability(next) {
      if (next === durability) return;
      durability = next;
      await cluster.configure({ durability });
      await cluster.untilHealthy(WAIT.timeoutMs);
    },
    stall: (stall) => stallUndermoon(cluster, stall),
    untilHealthy: () => cluster.untilHealthy(WAIT.timeoutMs),
    watch: () => watchUndermoon(cluster),
    stop: () => cluster.stop(),
  };
}

async function stallUndermoon(cluster: ChaosCluster, stall: Stall): Promise<void> {
  const { network, controlHosts, dataHosts, etcd } = cluster;
  const { master, masterServer, replicas } = await locateVictim(cluster, stall);
  if (stall.kind === 'command') return sleepInServer(masterServer, stall);
  const pick = <T>(list: readonly T[]): T => requireDefined(list[stall.instance % list.length]);
  const shards = await cluster.fetchShards();
  const shard = requireDefined(shards.find((servers) => servers.includes(masterServer)));
  const leader = await cluster.findLeader();
  const others = [...controlHosts, ...dataHosts.map(({ host }) => host)].filter(
    (host) => host !== master.host,
  );
  const inject = {
    proxy: () => master.proxy.freeze(),
    master: () => masterServer.freeze(),
    replica: () => pick(shard.filter((server) => server !== masterServer)).freeze(),
    broker: () => leader.freeze(),
    // Without etcd, the broker is its own storage.
    etcd: () => (etcd.length > 0 ? pick(etcd) : leader).freeze(),
    coordinator: () => pick(cluster.coordinators).freeze(),
    host: () => freezeAll(cluster.listProcesses(master)),
    long: () => freezeAll(cluster.listProcesses(master)),
    link: () => network.split([master.host], [pick(replicas).host]),
    network: () => network.split([master.host], others),
  }[stall.kind];
  const stalled = wait(stall.leadMs).then(() => healAfter(stall, inject()));
  const getOptions = () => ({ ...cluster.admin(WAIT.timeoutMs), cluster: cluster.name });
  const getProxyOptions = () => ({
    ...cluster.admin(WAIT.timeoutMs),
    address: master.proxyAddress,
  });
  if (stall.during === 'scale') {
    const target = shards.length === SHARDS ? SHARDS + 1 : SHARDS;
    await repeatRequest(() => scaleCluster({ ...getOptions(), shards: target, detach: true }));
  }
  if (stall.during === 'drain') await repeatRequest(() => drainProxy(getProxyOptions()));
  await stalled;
  if (stall.during !== 'drain') return;
  await repeatRequest(() => undrainProxy(getProxyOptions()));
  await repeatRequest(() => balanceMasters(getOptions()));
}

/** A long stall must cause exactly one failover, so it avoids the host that has a second master after scaling. */
async function locateVictim(cluster: ChaosCluster, { kind, slot }: Stall): Promise<Placement> {
  if (kind !== 'long') return cluster.locate(getKey(slot));
  const samples = Array.from({ length: 32 }, (_, index) => (index * SLOT_COUNT) / 32);
  const all = await Promise.all(
    [slot, ...SLOTS, ...samples].map((each) => cluster.locate(getKey(each))),
  );
  const isAlone = ({ master, masterServer }: Placement): boolean =>
    all.every((other) => other.master !== master || other.masterServer === masterServer);
  return requireDefined(all.find(isAlone));
}

/** Unlike a client's command, an operator's request may be rejected during a stall. */
async function repeatRequest(request: () => Promise<unknown>): Promise<void> {
  await until('the request is accepted', () => request().then(() => true), WAIT);
}

async function watchUndermoon(cluster: ChaosCluster): Promise<() => Promise<Reactions>> {
  const { cursor } = await cluster.client.events();
  const before = await cluster.fetchShards();
  const countElections = watchLogs(cluster.brokers, /^(?=.*leader changed).*self/gm);
  const countFullSyncs = watchLogs(cluster.servers, FULL_SYNC);
  return async () => {
    const { events } = await cluster.client.events({ cursor, limit: 1000 });
    const after = await cluster.fetchShards();
    const kept = after.flat().filter((server) => before.flat().includes(server));
    // Scaling adds servers, which need a full sync.
    const isScaled = after.length !== before.length;
    return {
      failovers: events.filter(({ kind }) => kind === 'failover').length,
      fullSyncs: countFullSyncs(isScaled ? kept : cluster.servers),
      replacements: isScaled ? 0 : after.flat().length - kept.length,
      elections: countElections(),
    };
  };
}

/** Starts a Valkey Cluster with one replica per master. It is neither drained nor scaled. */
export async function startValkey(
  network: Network,
  name: string,
  nodeTimeoutMs: number,
  program: string,
): Promise<StallSubject> {
  const cluster = await startRedisSubject(network, `${name}-`, nodeTimeoutMs, program);
  const servers = cluster.members.map(({ server }) => server);
  return {
    ...cluster,
    setDurability: () => Promise.resolve(),
    name,
    standaloneNodes: [],
    async stall(stall) {
      const { kind } = stall;
      const [master, replica] = await cluster.locate(getKey(stall.slot));
      if (kind === 'command') return sleepInServer(master.server, stall);
      if (kind !== 'link' && kind !== 'network')
        return healAfter(stall, (kind === 'replica' ? replica : master).server.freeze());
      const others =
        kind === 'link' ? [replica] : cluster.members.filter((node) => node !== master);
      return healAfter(
        stall,
        network.split(
          [master.host],
          others.map(({ host }) => host),
        ),
      );
    },
    async watch() {
      const countFailovers = watchLogs(servers, /Failover election won/g);
      const countFullSyncs = watchLogs(servers, FULL_SYNC);
      return async () => ({
        failovers: countFailovers(),
        fullSyncs: countFullSyncs(),
        replacements: 0,
        elections: 0,
      });
    },
  };
}

/** Returns a function that counts the matches in what these processes, or some of them, have logged since this call. */
function watchLogs(processes: readonly HostProcess[], pattern: RegExp) {
  const offsets = new Map(processes.map((each) => [each, each.log.length]));
  return (selected = processes): number =>
    selected.flatMap((each) => each.log.slice(offsets.get(each)).match(pattern) ?? []).length;
}

async function healAfter({ durationMs }: Stall, heal: Heal): Promise<void> {
  await wait(durationMs);
  heal();
}

async function sleepInServer({ address }: LabRedis, { durationMs }: Stall): Promise<void> {
  await using client = await RawClient.connect(address);
  const reply = await client.command('DEBUG', 'SLEEP', `${durationMs / 1000}`);
  if (reply.type === 'error') throw new Error(`DEBUG SLEEP failed: ${reply.value}`);
}

function getKey(slot: number): string {
  return `{${slotTags()[slot]}}`;
}
