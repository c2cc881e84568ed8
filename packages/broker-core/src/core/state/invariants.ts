import type { StoredCluster, StoredShard } from '@undermoon/broker-api';
import { SHARD_SERVERS_MAX } from '@undermoon/broker-api/internal';
import { EPOCH_ZERO, proxyToJson, SHARD_ID_MAX, type NodeAddress } from '@undermoon/cluster-meta';
import { countSlots, SLOT_COUNT } from '@undermoon/slots';
import { requireDefined } from '@undermoon/runtime';
import { formsChunks } from './chunks.ts';
import { findProxyCluster, type StoreState } from './model.ts';
import { proxyView } from './query.ts';
import { isTracked } from './shard-record.ts';
import { findSettingConflict } from './shape.ts';

/**
 * Returns the invariants that a state violates, as sentences. Such a state is never loaded, because proxies would
 * receive contradictory metadata.
 */
export function storeViolations(state: StoreState): string[] {
  return [
    ...epochViolations(state),
    ...membershipViolations(state),
    ...[...state.clusters.values()].flatMap((cluster) => [
      ...serverViolations(state, cluster),
      ...slotViolations(cluster),
      ...migrationViolations(cluster),
      ...shardViolations(cluster),
      ...planViolations(state, cluster),
      ...(cluster.users === 'redacted'
        ? [`${cluster.name}: its users are redacted; take the dump with an admin token`]
        : []),
    ]),
  ];
}

/** Lists shards with two servers on one host. They are valid, but this broker never creates them. */
export function placementViolations(state: StoreState): string[] {
  return [...state.clusters.values()].flatMap(({ name, shards }) =>
    shards.flatMap(({ id, servers }) =>
      findRepeated(servers.map(({ host }) => host)).map(
        (host) => `${name}: shard ${id} has two servers on host ${host}`,
      ),
    ),
  );
}

/** Checks a state transition: epochs never decrease, and they increase whenever a proxy's metadata changes. */
export function transitionViolations(
  before: StoreState,
  after: StoreState,
  migrationLimit: number,
): string[] {
  const violations: string[] = [];
  if (after.globalEpoch < before.globalEpoch) violations.push('the global epoch decreased');
  for (const [name, cluster] of after.clusters) {
    if (cluster.epoch < (before.clusters.get(name)?.epoch ?? 0)) {
      violations.push(`${name}: the cluster's epoch decreased`);
    }
  }
  for (const address of before.proxies.keys()) {
    if (!after.proxies.has(address)) continue;
    if (documentEpoch(after, address) > documentEpoch(before, address)) continue;
    if (hasSameSource(before, after, address)) continue;
    const old = proxyView(before, address, migrationLimit);
    const now = proxyView(after, address, migrationLimit);
    if (old === null || now === null) continue;
    const oldText = JSON.stringify(proxyToJson({ ...old, epoch: now.epoch }));
    if (oldText !== JSON.stringify(proxyToJson(now))) {
      violations.push(`${address}: its document changed without a higher epoch`);
    }
  }
  return violations;
}

function documentEpoch(state: StoreState, address: NodeAddress): number {
  return findProxyCluster(state, address)?.epoch ?? state.globalEpoch;
}

// A proxy's metadata is derived only from these immutable values.
function hasSameSource(before: StoreState, after: StoreState, address: NodeAddress): boolean {
  return (
    before.proxies === after.proxies &&
    before.failedProxies === after.failedProxies &&
    findProxyCluster(before, address) === findProxyCluster(after, address)
  );
}

function epochViolations(state: StoreState): string[] {
  return [...state.clusters]
    .filter(([, cluster]) => cluster.epoch > state.globalEpoch)
    .map(([name]) => `${name}: the cluster's epoch is above the global one`);
}

function membershipViolations(state: StoreState): string[] {
  const violations: string[] = [];
  const homes = new Map<NodeAddress, string>();
  for (const [name, cluster] of state.clusters) {
    if (cluster.name !== name) violations.push(`${name}: stored as ${cluster.name}`);
    for (const address of cluster.proxies) {
      const where = `${name}: ${address}`;
      if (homes.has(address)) violations.push(`${where} is a member more than once`);
      homes.set(address, name);
      const proxy = state.proxies.get(address);
      if (proxy === undefined) violations.push(`${where} is not registered`);
      else if (proxy.cluster !== name) violations.push(`${where} is not registered as a member`);
      else if (findRepeated(proxy.nodeAddresses).length > 0)
        violations.push(`${where} has the same server twice`);
    }
  }
  for (const [address, proxy] of state.proxies) {
    if (proxy.proxyAddress !== address) violations.push(`${address}: stored under another address`);
    if (proxy.cluster !== null && homes.get(address) !== proxy.cluster) {
      violations.push(`${address}: not a member of its cluster ${proxy.cluster}`);
    }
  }
  return violations;
}

function serverViolations(state: StoreState, cluster: StoredCluster): string[] {
  const { name, shards, layout } = cluster;
  const violations = shards.flatMap((shard) =>
    listServerProblems(state, cluster, shard).map((text) => `${name}: shard ${shard.id}: ${text}`),
  );
  const servers = shards.flatMap((shard) => shard.servers);
  // undermoon 0.6.2 lets two proxies register the same address.
  const keys = servers.map(({ address, proxy }) =>
    layout === 'chunks' ? `${address} of ${proxy}` : address,
  );
  for (const key of findRepeated(keys)) violations.push(`${name}: ${key} is used more than once`);
  if (layout === 'chunks' && !formsChunks(state, cluster)) {
    violations.push(`${name}: its shards do not form chunks of the registered servers`);
  }
  return violations;
}

function listServerProblems(
  state: StoreState,
  { name, layout }: StoredCluster,
  { servers, master }: Pick<StoredShard, 'servers' | 'master'>,
): string[] {
  const problems = findRepeated(servers.map(({ proxy }) => proxy)).map(
    (proxy) => `${proxy} has two of its servers`,
  );
  if (servers.length > SHARD_SERVERS_MAX) problems.push(`it has ${servers.length} servers`);
  if (!servers.some(({ address }) => address === master)) problems.push('it has no master');
  for (const { address, proxy, host } of servers) {
    const registered = state.proxies.get(proxy);
    if (registered?.cluster !== name) problems.push(`${proxy} is not a member`);
    else if (!registered.nodeAddresses.includes(address))
      problems.push(`${proxy} is registered with different nodes`);
    else if (layout === 'shards' && registered.host !== host)
      problems.push(`${proxy} is registered on another host`);
  }
  return problems;
}

function planViolations(state: StoreState, cluster: StoredCluster): string[] {
  const { name, layout, replicas, plannedShards: planned = [] } = cluster;
  const addresses = planned.flatMap(({ servers }) => servers.map(({ address }) => address));
  return [
    ...[findSettingConflict(state, cluster)?.message ?? []].flat(),
    ...(layout === 'chunks' && planned.length > 0 ? ['chunks cannot have planned shards'] : []),
    ...findRepeated(addresses).map((address) => `${address} is planned more than once`),
    ...findRepeated(planned.map(({ id }) => id)).map((id) => `shard ${id} is planned twice`),
    ...planned.flatMap(({ id, servers }) =>
      [
        ...listServerProblems(state, cluster, {
          servers,
          master: requireDefined(servers[0]).address,
        }),
        ...(servers.length > replicas + 1 ? ['it has too many replicas'] : []),
      ].map((text) => `planned shard ${id}: ${text}`),
    ),
  ].map((text) => `${name}: ${text}`);
}

// Every slot is in exactly one shard or migration.
function slotViolations(cluster: StoredCluster): string[] {
  const owned = [
    ...cluster.shards.flatMap(({ slots }) => slots),
    ...cluster.migrations.flatMap(({ ranges }) => ranges),
  ];
  owned.sort(([left], [right]) => left - right);
  let next = 0;
  for (const [start, end] of owned) {
    if (start > next) break;
    next = Math.max(next, end + 1);
  }
  if (next < SLOT_COUNT) return [`${cluster.name}: slot ${next} has no owner`];
  const total = countSlots(owned);
  return total > SLOT_COUNT ? [`${cluster.name}: ${total - SLOT_COUNT} slots have two owners`] : [];
}

function shardViolations({ name, epoch, shards, nextShardId }: StoredCluster): string[] {
  const violations = findRepeated(shards.map(({ id }) => id)).map(
    (id) => `${name}: two shards have the ID ${id}`,
  );
  if (nextShardId > SHARD_ID_MAX + 1) violations.push(`${name}: the next shard ID is too high`);
  for (const shard of shards) {
    const { id, sync } = shard;
    const where = `${name}: shard ${id}`;
    if (id >= nextShardId) violations.push(`${where} is not below the next shard ID`);
    if (sync.version > epoch) violations.push(`${where} has a version above the cluster's epoch`);
    if (isTracked(shard) && sync.version === EPOCH_ZERO)
      violations.push(`${where} is tracked but has no version`);
    if (sync.term > sync.version) violations.push(`${where} has a term above its version`);
    if (sync.isWitnessed && !sync.witness)
      violations.push(`${where} is witnessed but has no witness`);
    const inSync = shard.servers.filter(
      ({ address }) => address !== shard.master && sync.inSync.some(({ node }) => node === address),
    );
    if (inSync.length !== sync.inSync.length)
      violations.push(`${where} has an in-sync replica that is not one of its replicas`);
  }
  return violations;
}

function migrationViolations({ name, epoch, shards, migrations }: StoredCluster): string[] {
  const ids = new Set(shards.map(({ id }) => id));
  return migrations.flatMap(({ from, to, epoch: planned }) => {
    const where = `${name}: a migration from shard ${from} to shard ${to}`;
    if (from === to || !ids.has(from) || !ids.has(to)) return `${where} needs two existing shards`;
    return planned > epoch ? `${where} has a later epoch` : [];
  });
}

function findRepeated<T>(values: readonly T[]): T[] {
  const first = new Set(values);
  return first.size === values.length ? [] : values.filter((value) => !first.delete(value));
}
