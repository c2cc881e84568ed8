import type { ShardServer, StoredProxy } from '@undermoon/broker-api';
import { DEFAULT_WEIGHT, getOwner } from '@undermoon/broker-api/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  done,
  rejected,
  type StoreCommand,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
  proxyNotFound,
} from '../state/command.ts';
import { bumpCluster, bumpGlobal } from '../state/epoch.ts';
import { dropReports, markFailed } from '../state/failure-reports.ts';
import {
  findProxyCluster,
  withAssignment,
  withCluster,
  withKey,
  type StoreState,
} from '../state/model.ts';
import { listUsedProxies, storeShards } from '../state/shape.ts';

type AddProxy = Extract<StoreCommand, { kind: 'add-proxy' }>;

/**
 * Registers a proxy. If it is already registered, the result is ALREADY_EXISTED, but its servers, zone, weight and other
 * addresses are updated and its failure state is cleared. Registering again is how a failed proxy returns to service.
 */
export function addProxy(state: StoreState, command: AddProxy): StoreStep {
  const { address } = command;
  if (state.enableOrderedProxy && command.index === null) {
    const message = 'index: required in ordered mode';
    return rejected(state, 'MISSING_SERVER_PROXY_INDEX', message);
  }
  const conflict = checkAddressConflict(state, command);
  if (conflict !== null) return conflict;
  const cleared = markFailed(dropReports(state, address), address, false);
  const known = state.proxies.get(address);
  const cluster = findProxyCluster(state, address);
  if (known !== undefined && cluster?.layout === 'chunks' && command.nodeAddresses.length !== 2) {
    const message = `proxy ${address} is in a chunk and must have two servers; first run "undermoon cluster convert ${cluster.name}"`;
    return rejected(state, 'IN_USE', message);
  }
  const missing = [
    ...(cluster?.layout === 'shards' ? cluster.shards : []),
    ...(cluster?.plannedShards ?? []),
  ]
    .flatMap(({ servers }) => servers)
    .find((each) => each.proxy === address && !command.nodeAddresses.includes(each.address));
  if (missing !== undefined) {
    return rejected(state, 'IN_USE', `nodes: ${missing.address} is in a shard and must stay`);
  }
  if (known !== undefined) return registerAgain({ state, cleared, known }, command);
  const proxy = {
    proxyAddress: address,
    nodeAddresses: command.nodeAddresses,
    host: command.host,
    index: state.enableOrderedProxy ? (command.index ?? 0) : 0,
    cluster: null,
    ...(command.cluster && { assignedTo: command.cluster }),
    zone: command.zone,
    weight: command.weight ?? DEFAULT_WEIGHT,
    replicaAddress: command.replicaAddress,
    ...(command.metricsAddress && { metricsAddress: command.metricsAddress }),
    isDrained: false,
    needsRecovery: command.needsRecovery ?? false,
  };
  const added = { ...cleared, proxies: withKey(cleared.proxies, address, proxy) };
  return done(bumpGlobal(added), [{ kind: 'proxy-added', address }]);
}

/** Makes a proxy whose servers are in no shard a spare of one cluster, or releases it. */
export function assignProxy(
  state: StoreState,
  { address, cluster }: StoreCommands['assign-proxy'],
): StoreStep {
  const proxy = state.proxies.get(address);
  if (proxy !== undefined && getOwner(proxy) === cluster) return done(state, []);
  const freed = freeProxy(state, address);
  if (!freed.outcome.ok) return freed;
  const next = bumpGlobal(withAssignment(freed.state, [address], cluster));
  return done(next, [{ kind: 'proxy-assigned', address, cluster }]);
}

/** Unregisters a proxy whose servers are in no shard, and clears its failure state. */
export function removeProxy(state: StoreState, address: NodeAddress): StoreStep {
  const freed = freeProxy(state, address);
  if (!freed.outcome.ok) return freed;
  const cleared = markFailed(dropReports(freed.state, address), address, false);
  const removed = { ...cleared, proxies: withKey(cleared.proxies, address, null) };
  return done(bumpGlobal(removed), [{ kind: 'proxy-removed', address }]);
}

/** Ends the membership of a proxy, unless one of its servers is in a shard. */
function freeProxy(state: StoreState, address: NodeAddress): StoreStep {
  const proxy = state.proxies.get(address);
  if (proxy === undefined) return proxyNotFound(state, address);
  const cluster = findProxyCluster(state, address);
  if (cluster !== null && listUsedProxies(cluster).has(address)) {
    return rejected(state, 'IN_USE', `proxy ${address} belongs to cluster ${proxy.cluster}`);
  }
  return done(cluster === null ? state : storeShards(state, cluster, [address]), []);
}

/** Changes the host and the zone of a proxy. Unlike a new registration, it leaves the failure state alone. */
export function locateProxy(
  state: StoreState,
  { address, host, zone }: StoreCommands['locate-proxy'],
): StoreStep {
  const proxy = state.proxies.get(address);
  if (proxy === undefined) return proxyNotFound(state, address);
  if (proxy.host === host && proxy.zone === zone) return done(state, []);
  const cluster = findProxyCluster(state, address);
  // Only placement by index can cope with two servers of a shard on one host.
  if (cluster !== null && !state.enableOrderedProxy) {
    return rejected(state, 'IN_USE', `proxy ${address} belongs to cluster ${cluster.name}`);
  }
  const move = <T extends { readonly servers: readonly ShardServer[] }>(shard: T): T => ({
    ...shard,
    servers: shard.servers.map((each) => (each.proxy === address ? { ...each, host } : each)),
  });
  let next = { ...state, proxies: withKey(state.proxies, address, { ...proxy, host, zone }) };
  if (cluster !== null) {
    const { name, shards, plannedShards } = cluster;
    const planned = plannedShards && { plannedShards: plannedShards.map(move) };
    next = withCluster(next, name, { ...cluster, shards: shards.map(move), ...planned });
  }
  return done(bumpGlobal(next), [{ kind: 'proxy-labelled', address }]);
}

interface Reregistration {
  readonly state: StoreState;
  /** The state with the proxy's failure marks cleared. */
  readonly cleared: StoreState;
  readonly known: StoredProxy;
}

function registerAgain({ state, cleared, known }: Reregistration, command: AddProxy): StoreStep {
  const { address, replicaAddress } = command;
  const events: StoreEvent[] = [];
  let next = cleared;
  if (cleared !== state) {
    next = bumpGlobal(next);
    events.push({ kind: 'proxy-recovered', address });
  }
  const zone = command.zone ?? known.zone;
  const weight = command.weight ?? known.weight;
  const isAddressChanged = replicaAddress !== known.replicaAddress;
  const { metricsAddress: knownMetrics = null, ...kept } = known;
  const { metricsAddress = knownMetrics } = command;
  const isLabelled =
    zone !== known.zone || weight !== known.weight || metricsAddress !== knownMetrics;
  const cluster = findProxyCluster(state, address);
  // As in undermoon 0.6.2, the servers of a chunk never change.
  const { nodeAddresses } = cluster?.layout === 'chunks' ? known : command;
  const hasOtherServers = nodeAddresses.join() !== known.nodeAddresses.join();
  if (isAddressChanged || isLabelled || hasOtherServers) {
    const record = {
      ...kept,
      nodeAddresses,
      zone,
      weight,
      replicaAddress,
      ...(metricsAddress && { metricsAddress }),
    };
    next = { ...next, proxies: withKey(next.proxies, address, record) };
  }
  if (isAddressChanged) {
    next = bumpGlobal(next);
    events.push({ kind: 'replica-address-changed', address });
  }
  if (hasOtherServers) {
    next = cluster === null ? bumpGlobal(next) : bumpCluster(next, cluster);
    events.push({ kind: 'proxy-servers-changed', address });
  }
  if (command.cluster !== undefined && getOwner(known) === null) {
    next = bumpGlobal(withAssignment(next, [address], command.cluster));
    events.push({ kind: 'proxy-assigned', address, cluster: command.cluster });
  }
  if (isLabelled) events.push({ kind: 'proxy-labelled', address });
  return rejected(next, 'ALREADY_EXISTED', `proxy ${address} is already registered`, events);
}

/** Rejects a replica address that is also used for something else, since clients could not tell the two apart. */
function checkAddressConflict(state: StoreState, command: AddProxy): StoreStep | null {
  const { address, nodeAddresses, replicaAddress } = command;
  const isKnown = state.proxies.get(address)?.nodeAddresses.join() === nodeAddresses.join();
  if (replicaAddress === null && isKnown) return null;
  const own = [address, ...nodeAddresses];
  const conflict = (requested: NodeAddress, owner: NodeAddress): StoreStep => {
    const isReplica = requested === replicaAddress;
    const field = isReplica ? 'replica_address' : requested === address ? 'proxy_address' : 'nodes';
    const message = `${field}: ${requested} is already used by proxy ${owner}`;
    const outcome = { ok: false, code: 'INVALID_PROXY_ADDRESS', message, field } as const;
    return { state, events: [], outcome };
  };
  if (replicaAddress !== null && own.includes(replicaAddress))
    return conflict(replicaAddress, address);
  for (const proxy of state.proxies.values()) {
    if (proxy.proxyAddress === address) continue;
    const theirs = proxy.replicaAddress;
    if (theirs !== null && own.includes(theirs)) return conflict(theirs, proxy.proxyAddress);
    if (replicaAddress === null) continue;
    const isTaken =
      replicaAddress === proxy.proxyAddress ||
      replicaAddress === theirs ||
      proxy.nodeAddresses.includes(replicaAddress);
    if (isTaken) return conflict(replicaAddress, proxy.proxyAddress);
  }
  return null;
}
